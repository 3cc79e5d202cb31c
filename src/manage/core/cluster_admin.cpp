#include "manage/core/cluster_admin.h"

#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "meta/level.h"
#include "node/backup_guard.h"
#include "store/superblock.h"

namespace claudefs::manage {
using namespace std::chrono_literals;
namespace {

// Nodes hear of each other twice a second, and each step of the switch takes such a round.
constexpr runtime::Duration kSwitchWithin = 30s;

runtime::Task<void> verify_newest_backup(cluster::Router& router, data::FsckReport& report) {
  std::set<std::string> problems;
  for (node::VerifyBackup request;;) {
    const auto reply = co_await router.call(ShardId{0}, request).result();
    if (reply) problems.insert(reply->problems.begin(), reply->problems.end());
    if (!reply && reply.error().code != Errc::unsupported)  // which nodes of an older release answer
      problems.insert("the newest backup cannot be verified: " + reply.error().text);
    if (!reply || !reply->next) break;
    request.from = *reply->next;
  }
  for (const std::string& problem : problems) report.findings.push_back({"backup", problem});
}

Result<void> check_ready(const cluster::Formats& formats) {
  if (!formats.older.empty())
    return fail(Errc::unavailable,
                fmt::format("these nodes run an older release: {}. Upgrade them, then try again",
                            fmt::join(formats.older, ", ")));
  if (!formats.away.empty())
    return fail(Errc::unavailable,
                fmt::format("these nodes have a failed disk or do not answer: {}. Start them with the new "
                            "release, then try again; or "
                            "wait: a day after the upgrade the cluster goes on without them",
                            fmt::join(formats.away, ", ")));
  return {};
}

}  // namespace

runtime::Task<Result<data::FsckReport>> check_file_system(
    admin::Cluster cluster, data::FsckOptions options,
    std::function<void(const data::FsckProgress&)> on_progress) {
  Result<data::FsckReport> report =
      co_await data::fsck(cluster.env, cluster.rpc, cluster.router, options, std::move(on_progress)).result();
  if (!report)
    co_return fail(report.error().code, "fsck needs every shard of the cluster: " + report.error().text);
  if (options.asks_store) co_await verify_newest_backup(cluster.router, *report);
  co_return report;
}

nlohmann::json fsck_json(const data::FsckReport& report) {
  nlohmann::json findings = nlohmann::json::array();
  for (const data::FsckFinding& finding : report.findings)
    findings.push_back({{"kind", finding.kind}, {"text", finding.text}, {"repaired", finding.repaired}});
  return {{"inodes", report.inodes},
          {"entries", report.entries},
          {"extents", report.extents},
          {"chunks", report.chunks},
          {"segments", report.segments},
          {"undecided", report.undecided},
          {"split_directories", report.split_directories},
          {"fragments", report.fragments},
          {"found", report.found()},
          {"repaired", report.repaired()},
          {"findings", findings}};
}

runtime::Task<Result<cluster::Formats>> ask_level(admin::Cluster cluster) {
  co_await cluster.router.refresh();
  co_return cluster::formats_of(cluster.router.map(), store::kNewestFormat);
}

runtime::Task<Result<void>> finish_upgrade(admin::Cluster cluster, cluster::Formats& formats) {
  // The request needs a leader, so name missing nodes first.
  co_await check_ready(formats);
  for (const runtime::Instant until = cluster.env.now() + kSwitchWithin;;) {
    // Another node may have taken the lead without knowing that the operator asked.
    const auto asked = co_await cluster.router.call(ShardId{0}, meta::FinishUpgrade());
    co_await check_ready({.older = asked.older, .away = asked.away});
    formats = co_await ask_level(cluster);
    if (formats.level >= asked.level) co_return Result<void>();
    if (cluster.env.now() >= until)
      co_return fail(
          Errc::timed_out,
          "the switch has begun and is not over yet: `claudefs status` says which nodes are missing");
    co_await cluster.env.executor().sleep(500ms);
  }
}

Result<void> check_tls_change(const cluster::ClusterSpec& spec, bool required, const std::string& file) {
  if (!required && spec.tls_only)
    return fail(Errc::invalid_argument, fmt::format("{} has the line `tls = \"required\"`: first remove it "
                                                    "on every node, and restart the nodes one at a time",
                                                    file));
  return {};
}

}  // namespace claudefs::manage
