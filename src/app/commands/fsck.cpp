// `claudefs fsck`: checks a cluster's file system while it is in use.
#include "data/fsck.h"

#include <unistd.h>

#include <cstdio>
#include <nlohmann/json.hpp>
#include <set>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/manage/admin_access.h"
#include "app/manage/cluster_admin.h"
#include "app/process/process.h"
#include "app/reports/text.h"
#include "base/log.h"
#include "base/progress_line.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

struct FsckFlags {
  std::string address;
  std::string file = kClusterFile;
  std::string memory = "1GiB";
  bool repair = false;
  bool asks_store = false;
  bool json = false;
  bool quiet = false;
};

// Names of files may hold any bytes, also those that a terminal obeys.
std::string harmless(const std::string& text) {
  std::string out;
  for (const char c : text)
    if (const u8 byte = static_cast<u8>(c); byte < 0x20 || byte == 0x7f)
      out += fmt::format("\\x{:02x}", byte);
    else
      out += c;
  return out;
}

void print(const data::FsckReport& report, bool repair) {
  for (const data::FsckFinding& finding : report.findings)
    fmt::print("{}{}: {}\n", finding.repaired ? "repaired: " : "", finding.kind, harmless(finding.text));
  fmt::print("checked {} inodes, {} entries, {} extents, {} chunks, {} segments\n", report.inodes,
             report.entries, report.extents, report.chunks, report.segments);
  if (report.undecided != 0)
    fmt::print("{} things changed each time they were looked at and were not judged\n", report.undecided);
  if (report.found() == 0)
    fmt::print("nothing is wrong\n");
  else if (repair)
    fmt::print("{} things are wrong, {} of them repaired\n", report.found(), report.repaired());
  else
    fmt::print("{} things are wrong; `claudefs fsck --repair` mends what can be mended\n", report.found());
}

// Progress for a file or pipe: a line for each phase, and more during a long one.
class ProgressLog {
 public:
  void show(const data::FsckProgress& progress) {
    const double now = monotonic_seconds();
    if (!phases_.insert(progress.phase).second && now < shown_at_ + kRepeatSeconds) return;
    shown_at_ = now;
    std::string line = progress.phase;
    if (progress.done != 0 || progress.total != 0) line += fmt::format(" {}", progress.done);
    if (progress.total != 0) line += fmt::format(" of {}", progress.total);
    std::fputs((line + "\n").c_str(), stderr);
  }

 private:
  static constexpr double kRepeatSeconds = 10;
  std::set<std::string> phases_;
  double shown_at_ = 0;
};

runtime::Task<Result<void>> run(runtime::Reactor& reactor, cluster::ClusterSpec spec, FsckFlags options,
                                data::FsckReport& out) {
  data::FsckOptions how;
  const u64 memory = co_await parse_capacity("--memory", options.memory, 1_MiB);
  if (memory != 0) how.memory_bytes = memory;
  std::vector<std::string> seeds;
  if (!options.address.empty()) seeds.push_back(options.address);
  ClusterClient cluster = connect_cluster(reactor.env(), spec, std::move(seeds), 30s);
  const bool is_terminal = ::isatty(2) != 0;
  ProgressLine line(is_terminal, monotonic_seconds);
  ProgressLog lines;
  how.repair = options.repair;
  how.asks_store = options.asks_store;
  const auto show = [&](const data::FsckProgress& progress) {
    if (options.quiet || options.json) return;
    if (is_terminal)
      line.show(progress.phase, progress.done, progress.total);
    else
      lines.show(progress);
  };
  Result<data::FsckReport> report =
      co_await check_file_system(admin_of(reactor.env(), cluster), how, show).result();
  line.end();
  co_await cluster.rpc->stop();
  out = co_await std::move(report);
  co_return Result<void>();
}

Result<void> check(FsckFlags options, Cli& cli) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(options.file));
  data::FsckReport report;
  TRY(run_on_reactor([&](runtime::Reactor& reactor) { return run(reactor, spec, options, report); }));
  if (options.json)
    std::fputs(
        (fsck_json(report).dump(2, ' ', false, nlohmann::json::error_handler_t::replace) + "\n").c_str(),
        stdout);
  else
    print(report, options.repair);
  if (report.found() > report.repaired()) cli.exit_code = kLeftWrong;
  return {};
}

}  // namespace

void add_fsck(Cli& cli) {
  auto options = std::make_shared<FsckFlags>();
  CLI::App* command = add_command(cli, "fsck", "check the file system while it is in use",
                                  [options, &cli]() -> Result<void> { return check(*options, cli); });
  command->add_option("address", options->address,
                      "HOST:PORT of any node (default: those of the cluster file)");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
  command->add_flag("--repair", options->repair, "mend what is wrong");
  command->add_flag("--store", options->asks_store,
                    "also check every object in the store, and the newest backup");
  command
      ->add_option("--memory", options->memory, "for its tables; a larger file system is read several times")
      ->capture_default_str();
  command->add_flag("--json", options->json, "for scripts");
  command->add_flag("--quiet", options->quiet, "no progress on standard error");
}

}  // namespace claudefs::app
