// `claudefs repair --from-s3`: a lost cluster comes back from its object store. docs/recovery.md
#include <unistd.h>

#include <fmt/format.h>

#include "app/ask.h"
#include "app/cli.h"
#include "app/cluster_access.h"
#include "app/copy_list.h"
#include "app/object_access.h"
#include "app/process.h"
#include "app/store_claim.h"
#include "app/text.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/progress_line.h"
#include "node/metadata_restore.h"
#include "node/wrapped_keys.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

struct RepairFlags {
  std::string file = kClusterFile;
  std::string copy;
  StoreFlags store;
  std::string key_file;
  bool from_s3 = false;
};

runtime::Task<Result<void>> restore(runtime::Reactor& reactor, const cluster::ClusterSpec& spec,
                                    StoreAccess access, std::optional<meta::Hlc> until,
                                    node::RestoreReport& out) {
  const OpenedStore opened = co_await open_store(reactor.env(), access);
  ClusterClient cluster = connect_cluster(reactor.env(), spec, {}, 30s);
  ProgressLine line(::isatty(2) != 0, monotonic_seconds);
  Result<void> ready = co_await cluster.router->refresh().result();
  Result<node::RestoreReport> report =
      ready ? co_await node::restore_metadata(
                  {reactor.env(), *cluster.router, *opened.store, spec,
                   [&line](const char* what, u64 done, u64 total) { line.show(what, done, total); }, until})
                  .result()
            : fail(ready.error());
  line.end();
  co_await cluster.rpc->stop();
  if (!report) co_return fail(report.error());
  out = *report;
  co_return Result<void>();
}

struct FoundKeys {
  Buffer object;
  std::optional<Claim> claim;
};

runtime::Task<Result<void>> find_keys(runtime::Reactor& reactor, StoreAccess access, FoundKeys& out) {
  const OpenedStore opened = co_await open_store(reactor.env(), access);
  const Result<Buffer> found =
      co_await opened.store->get(node::kWrappedKeysName, 0, node::kWrappedKeysMost).result();
  if (!found) co_return fail(found.error());
  out.object = *found;
  out.claim = co_await find_claim(opened.store.get());
  co_return Result<void>();
}

// The keys of a cluster may have been copied to the place of another one.
Result<void> check_owner(const cluster::ClusterSpec& spec, const std::optional<Claim>& claim) {
  if (!claim || claim->cluster == hex_text(spec.id)) return {};
  return fail(
      Errc::wrong_cluster,
      fmt::format("the keys there are those of the cluster \"{}\" ({}), and the data those of \"{}\" ({}): "
                  "bring back the right object {}, or take the lost cluster's file",
                  spec.name, hex_text(spec.id), claim->name, claim->cluster, node::kWrappedKeysName));
}

// Where the lost cluster's file is lost, too, the passphrase brings it back. The new servers need it before
// anything can be restored.
Result<void> bring_back_file(const RepairFlags& options, const StoreAccess& access) {
  FoundKeys keys;
  const Result<void> found =
      run_on_reactor([&](runtime::Reactor& reactor) { return find_keys(reactor, access, keys); });
  if (!found && found.error().code == Errc::not_found)
    return fail(
        Errc::not_configured,
        fmt::format("there is no cluster file {}, and the store has no keys under a passphrase: check the "
                    "bucket and the prefix, or bring the lost cluster's file",
                    options.file));
  TRY(found);
  TRY(node::owner_of_wrapped_keys(keys.object));  // before somebody types for nothing
  TRY_ASSIGN(const std::string passphrase,
             find_passphrase(options.key_file, "Passphrase of the cluster's keys"));
  if (passphrase.empty())
    return fail(Errc::not_configured,
                fmt::format("there is no cluster file {}; to bring it back, give the passphrase: --key-file, "
                            "CLAUDEFS_PASSPHRASE, or at a terminal",
                            options.file));
  TRY_ASSIGN(cluster::ClusterSpec spec, node::unwrap_cluster_file(keys.object, passphrase));
  spec.others.clear();  // these nodes are lost, and new servers would wait for them
  TRY(check_owner(spec, keys.claim));
  const std::size_t slash = options.file.rfind('/');
  if (slash != std::string::npos && slash != 0) TRY(make_directory(options.file.substr(0, slash)));
  TRY(write_file(options.file, cluster::format_spec(spec), 0600));
  fmt::print("{} is back, the file of the cluster \"{}\". Its nodes:\n", options.file, spec.name);
  for (const cluster::NodeSpec& node : spec.nodes) fmt::print("  {} at {}\n", node.id, node.address);
  fmt::print(
      "Correct the addresses in it if they changed. Copy it to all these machines, and start their servers "
      "with empty data directories. Then run this command again.\n");
  return {};
}

Result<void> run_repair(const RepairFlags& options) {
  if (!options.from_s3)
    return fail(Errc::invalid_argument,
                "say from what: --from-s3. To check and mend a cluster that runs: `claudefs fsck --repair`");
  log::set_level(log::Level::error);
  TRY_ASSIGN(const StoreAccess access, find_access(options.store));
  const Result<std::string> file = read_file(options.file);
  if (!file && file.error().code == Errc::not_found) return bring_back_file(options, access);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(options.file));
  std::optional<meta::Hlc> until;
  if (!options.copy.empty()) {
    TRY_ASSIGN(until, parse_copy_time(options.copy));
  }
  node::RestoreReport report;
  const Result<void> done = run_on_reactor(
      [&](runtime::Reactor& reactor) { return restore(reactor, spec, access, until, report); });
  if (!done) return fail(explained(done.error(), options.file));
  fmt::print("The files are back as they were at {}: {} rows of metadata.\n", copy_time(report.at),
             report.rows);
  if (report.lost_segments != 0)
    fmt::print("{} of content had not got to the store yet, and are lost: `claudefs fsck` says more.\n",
               format_size(report.lost_bytes));
  fmt::print("Now restart all servers. Then mount, and everything is there.\n");
  return {};
}

}  // namespace

void add_repair(Cli& cli) {
  const auto options = std::make_shared<RepairFlags>();
  CLI::App* command = add_command(cli, "repair", "bring a lost cluster back from its object store",
                                  [options]() -> Result<void> { return run_repair(*options); });
  command->add_flag("--from-s3", options->from_s3, "into this new cluster, which has the lost one's file");
  command->add_option("--copy", options->copy,
                      "not the newest copy, but the newest one up to this time: 2026-12-21T16:40");
  add_option(command, "cluster", options->file, "the lost cluster's file")->capture_default_str();
  add_store_options(command, options->store);
  add_option(command, "key-file", options->key_file,
             "its first line is the passphrase that brings the cluster's file back");
}

}  // namespace claudefs::app
