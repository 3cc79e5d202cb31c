#include "app/server/restore.h"

#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>

#include "app/process/process.h"
#include "base/hex.h"
#include "base/progress_line.h"
#include "cluster/formats.h"
#include "manage/core/admin_access.h"
#include "manage/core/cluster_access.h"
#include "manage/core/copy_list.h"
#include "manage/local/ask.h"
#include "manage/reports/text.h"
#include "node/metadata_restore.h"
#include "node/node.h"
#include "node/store_claim.h"
#include "node/tier_credentials.h"
#include "node/wrapped_keys.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

void print_restore_report(const node::RestoreReport& report) {
  if (report.damaged_backups != 0)
    fmt::print("Newer backups that were skipped because they lack objects: {}.\n", report.damaged_backups);
  if (report.resumed)
    fmt::print(
        "An interrupted restore of the backup of {} is now finished. Run `claudefs fsck`: it lists "
        "files whose content had not reached the store.\n",
        copy_time(report.at));
  else
    fmt::print("The files are back as they were at {}: {} rows of metadata.\n", copy_time(report.at),
               report.rows);
  if (report.bypassed_at != meta::Hlc{})
    fmt::print(
        "Warning: this backup continues an earlier restore of an older state. For the changes that it "
        "left out, restore with --copy {}.\n",
        copy_time(report.bypassed_at));
  if (report.unmarked)
    fmt::print(
        "Warning: the search for lost content failed, so more may be lost than is stated here: {}\nRun "
        "`claudefs fsck --repair` before anybody writes. It lists the files, and keeps new ones from "
        "referring to lost content.\n",
        report.unmarked->to_string());
  if (report.lost_segments == 0 && !report.unmarked) return;
  if (report.lost_segments != 0)
    fmt::print("{} of content had not got to the store yet, and are lost: `claudefs fsck` says more.\n",
               format_size(report.lost_bytes));
  if (report.complete_at != meta::Hlc{})
    fmt::print("For the newest complete backup, restore again with --copy {}.\n",
               copy_time(report.complete_at));
}

// Replicas of an older release would apply the restore's commands differently.
Task<Result<void>> wait_for_newest_level(runtime::Env& env, cluster::Router& router) {
  for (const runtime::Instant end = env.now() + 1min; env.now() < end;) {
    co_await router.refresh();
    if (cluster::formats_of(router.map()).level >= store::kNewestFormat) co_return Result<void>();
    co_await env.executor().sleep(200ms);
  }
  co_return fail(Errc::unsupported,
                 "a restore needs all new servers up and on this release: `claudefs cluster upgrade` says "
                 "what is missing");
}

Task<Result<void>> restore_from_store(runtime::Env& env, RestoreFlags flags, StoreAccess access,
                                      cluster::ClusterSpec spec) {
  std::optional<meta::Hlc> until;
  if (!flags.copy.empty()) until = co_await parse_copy_time(flags.copy);
  const OpenedStore opened = co_await open_store(env, access);
  const ClusterClient cluster = connect_cluster(env, spec, {}, 30s);
  ProgressLine line(::isatty(2) != 0, monotonic_seconds);
  // A restore takes minutes, so a log also gets a line for each phase, and one every ten seconds.
  const auto show = [&line, &env, phase = std::string(), due = env.now()](const char* what, u64 done,
                                                                          u64 total) mutable {
    const bool is_new = std::exchange(phase, what) != what;
    if ((is_new || env.now() >= due) && ::isatty(2) == 0) {
      fmt::print(stderr, "{}{}\n", what, is_new ? "" : fmt::format(": {} of {}", done, total));
      due = env.now() + 10s;
    }
    line.show(what, done, total);
  };
  node::RestoreParts parts{env, *cluster.router, *opened.store, spec, show, until};
  parts.tier =
      meta::SetTier{node::tier_place(access.options, access.authorities),
                    node::seal_credentials(env.random(), spec.secret, *opened.credentials->current())};
  parts.take_over = flags.take_over;
  Result<node::RestoreReport> report;
  if (const Result<void> ready = co_await wait_for_newest_level(env, *cluster.router).result(); !ready)
    report = fail(ready.error());
  else
    report = co_await node::restore_metadata(std::move(parts)).result();
  line.end();
  co_await cluster.rpc->stop();
  if (!report) co_return fail(report.error());
  print_restore_report(*report);
  co_return Result<void>();
}

Task<Result<void>> restore_in_process(runtime::Env& env, RestoreFlags flags, StoreAccess access,
                                      node::Options options) {
  options.listen_for_others = {};
  node::use_encrypted_rocks(options);
  node::Node node(env, options);
  Result<void> done = co_await node.start().result();
  if (done)
    done = co_await restore_from_store(env, std::move(flags), std::move(access), options.spec).result();
  co_await node.stop();
  co_return done;
}

Result<std::vector<std::filesystem::path>> data_directory_entries(const std::string& data) {
  std::vector<std::filesystem::path> entries;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(data, error))
    if (entry.path().filename() != "lost+found") entries.push_back(entry.path());
  if (error) return fail_errno(error.value(), "list " + data);
  return entries;
}

}  // namespace

Result<void> restore_into_servers(const RestoreFlags& flags, const StoreAccess& access,
                                  const cluster::ClusterSpec& spec) {
  return run_on_reactor(
      [&](runtime::Reactor& reactor) { return restore_from_store(reactor.env(), flags, access, spec); });
}

Result<cluster::ClusterSpec> restore_first_node(const RestoreFlags& flags, const cluster::NodeSpec& self,
                                                const std::string& data, u64 size_bytes) {
  TRY_ASSIGN(const auto before, data_directory_entries(data));
  if (!before.empty())
    return fail(
        Errc::not_empty,
        fmt::format(
            "{} is not empty: choose another --data, or empty it if a restore into it was interrupted",
            data));
  TRY_ASSIGN(const StoreAccess access, find_access(flags.store));
  node::Options options;
  TRY_ASSIGN(options.spec, find_backup_cluster(flags.cluster_file, flags.key_file, access));
  options.spec.nodes = {self};
  options.spec.others.clear();
  options.self = self.id;
  options.directories.data = data;
  options.size_bytes = size_bytes;
  TRY(prepare_process("", "error"));
  const Result<void> done = run_on_reactor(
      [&](runtime::Reactor& reactor) { return restore_in_process(reactor.env(), flags, access, options); });
  if (done) return options.spec;
  TRY_ASSIGN(const auto written, data_directory_entries(data));
  std::error_code ignored;
  for (const std::filesystem::path& path : written) std::filesystem::remove_all(path, ignored);
  return fail(done.error());
}

}  // namespace claudefs::app
