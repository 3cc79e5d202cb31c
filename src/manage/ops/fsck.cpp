// Checks the file system while it is in use. A command waits; a gateway runs it as a job. docs/fsck.md
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <set>

#include <fmt/format.h>

#include "base/log.h"
#include "base/progress_line.h"
#include "data/fsck.h"
#include "data/scrub.h"
#include "manage/core/admin_access.h"
#include "manage/core/cluster_admin.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "manage/reports/upgrade_report.h"

namespace claudefs::manage {
namespace {

using namespace std::chrono_literals;

struct FsckFlags {
  std::string address;
  std::string file = kClusterFile;
  std::string memory;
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

Result<void> fsck_here(Console& console, const Call& call) {
  const FsckFlags options{.address = text_of(call, "address"),
                          .file = console.cluster_file,
                          .memory = text_of(call, "memory"),
                          .repair = call.flag("repair"),
                          .asks_store = call.flag("store"),
                          .json = console.json,
                          .quiet = call.flag("quiet")};
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(options.file));
  data::FsckReport report;
  TRY(run_on_reactor([&](runtime::Reactor& reactor) { return run(reactor, spec, options, report); }));
  if (options.json)
    console.print(fsck_json(report));
  else
    print(report, options.repair);
  if (report.found() > report.repaired()) console.exit_code = kLeftWrong;
  return {};
}

constexpr std::size_t kMaxFindings = 1000;

runtime::Task<void> run_fsck_job(admin::Cluster cluster, data::FsckOptions options, Json* state) {
  const auto on_progress = [state](const data::FsckProgress& progress) {
    state->update({{"phase", progress.phase}, {"done", progress.done}, {"total", progress.total}});
  };
  const Result<data::FsckReport> report = co_await check_file_system(cluster, options, on_progress);
  (*state)["state"] = report ? "done" : "failed";
  if (!report) {
    (*state)["error"] = report.error().text;
    co_return;
  }
  Json& stored = (*state)["report"] = fsck_json(*report);
  stored["findings"].get_ref<Json::array_t&>().resize(std::min(report->findings.size(), kMaxFindings));
}

Reply get_fsck(Context* context, Call) { co_return context->gateway->latest("fsck"); }

Reply post_fsck(Context* context, Call call) {
  Json* const state = &context->gateway->latest("fsck");
  const admin::Cluster cluster = co_await with_fresh_map(context);
  if ((*state)["state"] == "running") co_return fail(Errc::busy, "a check is running: wait until it ends");
  const data::FsckOptions options{.repair = call.flag("repair"), .asks_store = call.flag("store")};
  *state = {{"state", "running"},
            {"started", context->env.wall_now().ns / 1'000'000'000},
            {"repair", options.repair}};
  context->gateway->jobs.spawn(run_fsck_job(cluster, options, state));
  co_return *state;
}

}  // namespace

void add_fsck_operations(Table& table) {
  table.add(
      {.command = "fsck",
       .route = {"POST /fsck", "startFsck", "Fsck", "start a consistency check"},
       .summary = "check the file system while it is in use",
       .access = {Role::admin, Tenants::refused, Audit::with("repair")},
       .arguments =
           {arg::text("address", "HOST:PORT of any node (default: those of the cluster file)").command_only(),
            arg::flag("--repair", "repair what is wrong"),
            arg::flag("--store", "also check every object in the store, and the newest backup"),
            arg::text("--memory", "for its tables; a larger file system is read several times")
                .by_default("1GiB")
                .command_only(),
            arg::flag("--quiet", "no progress on standard error").command_only()},
       .run = post_fsck,
       .local = fsck_here,
       .has_config_option = true});
  // Findings name everybody's files.
  table.add({.route = {"GET /fsck", "getFsck", "Fsck"},
             .summary = "this gateway's latest consistency check",
             .access = {Role::admin, Tenants::refused, Audit::never},
             .run = get_fsck});
}

}  // namespace claudefs::manage
