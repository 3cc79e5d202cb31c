#include "manage/reports/status_report.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "data/capacity.h"
#include "data/space_outlook.h"
#include "events/operations.h"
#include "manage/core/tenant_admin.h"
#include "manage/local/passthrough_status.h"
#include "manage/local/process.h"
#include "manage/reports/feature_report.h"
#include "manage/reports/status_alerts.h"
#include "manage/reports/text.h"
#include "manage/soft_quota_alerts.h"
#include "meta/quota.h"
#include "meta/redundancy.h"
#include "meta/volumes.h"
#include "node/key_messages.h"
#include "runtime/scope.h"

namespace claudefs::manage {
using namespace std::chrono_literals;
namespace {

struct ShardFigures {
  data::StorageSummaryReply storage;
  meta::ShardUsageReply usage;
  u64 arriving_bytes = 0;
};

// Sums the bytes for which volumes are charged: the data of files without holes. Volumes come first among the
// subjects.
runtime::Task<Result<u64>> ask_data_bytes(cluster::Router& router, ShardId shard) {
  u64 sum = 0;
  meta::ListQuota ask;
  for (;;) {
    const meta::ListQuotaReply reply = co_await router.call(shard, ask);
    for (const meta::ListQuotaReply::Row& row : reply.rows) {
      if (row.subject.kind != meta::QuotaKind::volume) co_return sum;
      sum += static_cast<u64>(std::max<i64>(row.use.bytes, 0));
    }
    if (reply.end || reply.rows.empty()) co_return sum;
    ask.after = reply.rows.back().subject;
  }
}

runtime::Task<Result<ShardFigures>> ask_shard(cluster::Router& router, ShardId shard,
                                              data::StorageSummary ask) {
  ShardFigures out;
  out.usage = co_await router.call(shard, meta::ShardUsage());
  // File sizes include holes, and charges count whole blocks, so take the smaller sum.
  // An enrolled client may not see the charges.
  const Result<u64> charged = co_await ask_data_bytes(router, shard).result();
  if (!charged && charged.error().code != Errc::access_denied) co_return fail(charged.error());
  if (charged) out.usage.logical_bytes = std::min(out.usage.logical_bytes, *charged);
  // In the order in which new data is counted. An older release has no outlook.
  if (const auto outlook = co_await router.call(shard, data::SpaceOutlook(false)).result())
    out.arriving_bytes = outlook->arriving_bytes;
  out.storage = co_await router.call(shard, ask);
  co_return out;
}

void add_figures(StatusReport& report, const ShardFigures& more) {
  auto& s = report.storage;
  s.live_bytes += more.storage.live_bytes;
  s.segment_bytes += more.storage.segment_bytes;
  s.raw_bytes += more.storage.raw_bytes;
  s.full += more.storage.full;
  s.degraded += more.storage.degraded;
  s.at_risk += more.storage.at_risk;
  if (const std::optional<i64> survived = more.storage.failures_survived)
    s.failures_survived = std::min(s.failures_survived.value_or(*survived), *survived);
  s.segments += more.storage.segments;
  s.chunks += more.storage.chunks;
  s.missing_shards += more.storage.missing_shards;
  s.missing_bytes += more.storage.missing_bytes;
  for (const NodeId node : more.storage.unchecked)
    if (std::ranges::find(s.unchecked, node) == s.unchecked.end()) s.unchecked.push_back(node);
  for (const NodeId node : more.storage.behind)
    if (std::ranges::find(s.behind, node) == s.behind.end()) s.behind.push_back(node);
  s.repair_bytes += more.storage.repair_bytes;
  s.restripe_bytes += more.storage.restripe_bytes;
  s.restripe_frees += more.storage.restripe_frees;
  s.restripe_rate += more.storage.restripe_rate;
  s.repaired_bytes += more.storage.repaired_bytes;
  s.repair_rate += more.storage.repair_rate;
  s.reclaimable_bytes += more.storage.reclaimable_bytes;
  s.compaction_debt += more.storage.compaction_debt;
  s.reclaimed_bytes += more.storage.reclaimed_bytes;
  s.reclaim_rate += more.storage.reclaim_rate;
  s.unreadable_segments += more.storage.unreadable_segments;
  s.moved_bytes += more.storage.moved_bytes;
  s.saved_bytes += more.storage.saved_bytes;
  s.unreduced_bytes += more.storage.unreduced_bytes;
  s.balance_bytes += more.storage.balance_bytes;
  s.balanced_bytes += more.storage.balanced_bytes;
  s.balance_rate += more.storage.balance_rate;
  s.held_bytes += more.storage.held_bytes;
  s.stored_bytes += more.storage.stored_bytes;
  s.away_bytes += more.storage.away_bytes;
  s.unstored_bytes += more.storage.unstored_bytes;
  s.blobs += more.storage.blobs;
  s.lost_with_racks.resize(std::max(s.lost_with_racks.size(), more.storage.lost_with_racks.size()));
  for (std::size_t i = 0; i < more.storage.lost_with_racks.size(); ++i)
    s.lost_with_racks[i] += more.storage.lost_with_racks[i];
  report.arriving_bytes += more.arriving_bytes;
  report.usage.inodes += more.usage.inodes;
  report.usage.logical_bytes += more.usage.logical_bytes;
  report.usage.inline_bytes += more.usage.inline_bytes;
  report.usage.trashed_inodes += more.usage.trashed_inodes;
  report.usage.trashed_bytes += more.usage.trashed_bytes;
}

runtime::Task<Result<data::ScrubReply>> ask_scrub(net::Client& rpc, std::string address) {
  co_return (co_await net::call(rpc, std::move(address), data::Scrub(), 2s)).message;
}

runtime::Task<Result<admin::NodeDescription>> ask_description(net::Client& rpc, cluster::NodeView node) {
  if (node.state != cluster::NodeState::up) co_return fail(Errc::unavailable, node.address);
  co_return (co_await net::call(rpc, std::move(node.address), admin::DescribeNode(), 2s)).message;
}

runtime::Task<void> note_if_locked(net::Client& rpc, cluster::NodeView view, StatusReport& report) {
  const auto keys = co_await net::call(rpc, view.address, node::GetNodeKeys(), 300ms).result();
  if (keys && keys->message.locked) report.locked.push_back(view.id);
}

void add_scrub_state(data::ScrubReply& sum, const data::ScrubReply& more, bool first) {
  sum.running = sum.running || more.running;
  sum.pass_bytes += more.running ? more.pass_bytes : 0;
  sum.pass_total += more.running ? more.pass_total : 0;
  sum.verified_bytes += more.verified_bytes;
  sum.found += more.found;
  sum.repaired += more.repaired;
  sum.last_complete = first ? more.last_complete : std::min(sum.last_complete, more.last_complete);
}

// Fails for an enrolled client, and until an upgrade is finished.
runtime::Task<Result<void>> ask_growth(runtime::Env& env, cluster::Router& router, StatusReport& report) {
  const i64 now = events::seconds_now(env);
  const events::ReadSamples ask{events::Series::hours, now - events::kGrowthWindow, now + 3600};
  report.growth_per_day = events::growth_per_day((co_await router.call(events::kEventsShard, ask)).samples);
  co_return Result<void>();
}

// Fails for an enrolled client, and with a leader of an older release.
runtime::Task<Result<void>> ask_expiries(runtime::Env& env, cluster::Router& router, ExpiryReport& report) {
  report.now = static_cast<u64>(events::seconds_now(env));
  report.expiries = (co_await router.call(ShardId{0}, meta::ListExpiries{report.now})).expiries;
  std::erase_if(report.expiries, [](const meta::Expiry& each) {  // a newer release may have more kinds
    return std::to_underlying(each.kind) >= meta::kCredentialNames.size();
  });
  co_return Result<void>();
}

const char* tls_of_node(const admin::NodeDescription& node) {
  if (node.requires_tls) return *node.requires_tls ? "required" : "offered";
  const auto feature = std::ranges::find(node.features, "tls", &admin::Feature::name);
  return feature != node.features.end() && feature->on ? "unknown" : "off";
}

void find_roles(StatusReport& report) {
  report.roles.resize(report.map.nodes.size());
  for (std::size_t i = 0; i < report.map.nodes.size(); ++i) {
    auto& roles = report.roles[i];
    roles = {"data"};
    u32 led = 0, held = 0;
    for (const cluster::ShardView& shard : report.map.shards) {
      const NodeId id = report.map.nodes[i].id;
      led += shard.leader == id;
      held += std::count(shard.replicas.begin(), shard.replicas.end(), id);
      if (shard.shard.value == 0 && shard.leader == id) roles.push_back("coordinator");
    }
    if (held != 0) roles.push_back(fmt::format("metadata:{}/{}", led, held));
  }
}

std::string tenant_alert(const std::string& name, const std::string& use, const char* option) {
  return fmt::format(
      "tenant '{0}' uses {1}, and gets EDQUOT at the limit: delete files and empty the trash, "
      "or run `claudefs tenant set {0} {2}`",
      name, use, option);
}

std::string snapshot_space_alert(const std::string& name, u64 bytes, u64 limit) {
  return fmt::format(
      "tenant '{0}' keeps {1} in snapshots, which its quota of {2} does not count: delete "
      "snapshots, or run `claudefs tenant set {0} --snapshot-bytes SIZE`",
      name, format_size(bytes), format_size(limit));
}

// Without a limit of their own, nothing else keeps a tenant's snapshots from filling the cluster.
void warn_of_snapshots(StatusReport& report, const TenantUsage& usage, meta::TenantSnapshotSpace snapshots) {
  const auto limit = static_cast<u64>(usage.limit.bytes);
  const u64 used = std::min(static_cast<u64>(std::max<i64>(usage.used.bytes, 0)), limit);
  if (limit == 0 || snapshots.limit != 0 || used + snapshots.bytes <= limit + limit / 2) return;
  report.node_alerts.push_back(
      {"tenant_snapshots", snapshot_space_alert(usage.tenant.name, snapshots.bytes, limit), false});
}

runtime::Task<Result<void>> warn_of_full_tenants(TenantAdmin admin, StatusReport& report) {
  const auto is_nearly_full = [](i64 used, i64 limit) { return limit != 0 && used >= limit - limit / 10; };
  const auto warn = [&report](const std::string& name, const std::string& use, const char* option) {
    report.node_alerts.push_back({"tenant_quota", tenant_alert(name, use, option), false});
  };
  const std::vector<TenantUsage> tenants = co_await admin.totals();
  for (const auto& [tenant, used, limit] : tenants) {
    if (is_nearly_full(used.bytes, limit.bytes))
      warn(tenant.name,
           format_size(static_cast<u64>(used.bytes)) + " of " + format_size(static_cast<u64>(limit.bytes)),
           "--bytes SIZE");
    if (is_nearly_full(used.inodes, limit.inodes))
      warn(tenant.name, fmt::format("{} of {} inodes", used.inodes, limit.inodes), "--inodes COUNT");
  }
  if (tenants.empty()) co_return Result<void>();
  SnapshotSpaceOfTenants snapshots = co_await admin.snapshot_space();
  for (const TenantUsage& usage : tenants) warn_of_snapshots(report, usage, snapshots[usage.tenant.id]);
  co_return Result<void>();
}

}  // namespace

// Errors are ignored, because other alerts report shards that do not answer.
static runtime::Task<Result<void>> ask_redundancy(cluster::Router& router, StatusReport& report) {
  const meta::ReadRedundancyReply asked = co_await router.call(ShardId{0}, meta::ReadRedundancy());
  const meta::ListVolumesReply all = co_await router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : all.volumes)
    for (const meta::ReadRedundancyReply::Row& row : asked.rows)
      if (row.volume == volume.id && row.redundancy.is_set() && volume.state == meta::VolumeState::active)
        report.redundancy[volume.name] = to_string(row.redundancy);
  co_return Result<void>();
}

// Asks each node itself, because the cluster map may not yet know that a node has restarted. A check of a
// node's data counts only for the start in which it was done.
static runtime::Task<void> ask_descriptions(runtime::Env& env, net::Client& rpc, StatusReport& report) {
  std::vector<runtime::Task<Result<admin::NodeDescription>>> asks;
  for (const cluster::NodeView& node : report.map.nodes) asks.push_back(ask_description(rpc, node));
  const std::vector<Result<admin::NodeDescription>> all =
      co_await runtime::join_all(env.executor(), std::move(asks));
  for (std::size_t i = 0; i < all.size(); ++i) {
    report.devices.push_back(all[i] ? all[i]->devices : std::vector<admin::Device>());
    report.map.nodes[i].stats.incarnation = all[i] ? all[i]->incarnation : 0;  // 0: not checked
    if (all[i]) report.longest_up = std::max(report.longest_up, all[i]->up_seconds);
    if (all[i]) report.tls[report.map.nodes[i].id] = tls_of_node(*all[i]);
    if (all[i]) report.node_features[report.map.nodes[i].id] = all[i]->features;
    if (all[i] && all[i]->refills) report.storage.behind.push_back(report.map.nodes[i].id);
    if (all[i]) std::ranges::copy(all[i]->alerts, std::back_inserter(report.node_alerts));
  }
  report.features = merge_features(report.node_features);
  std::vector<runtime::Task<void>> silent;
  for (std::size_t i = 0; i < all.size(); ++i)
    if (!all[i]) silent.push_back(note_if_locked(rpc, report.map.nodes[i], report));
  co_await runtime::join_all(env.executor(), std::move(silent));
}

runtime::Task<Result<StatusReport>> ask_status(runtime::Env& env, net::Client& rpc, cluster::Router& router) {
  co_await router.refresh();
  StatusReport report;
  report.map = router.map();
  for (cluster::NodeView& node : report.map.nodes)  // the disk is sound
    if (node.stats.disk_fault == cluster::kDrains) node.stats.disk_fault.clear();
  const std::vector<NodeId> up = report.map.up();
  co_await ask_descriptions(env, rpc, report);
  std::vector<runtime::Task<Result<ShardFigures>>> asks;
  data::StorageSummary ask;
  ask.nodes_total = static_cast<u16>(report.map.nodes.size() - report.map.draining.size());
  for (const cluster::NodeView& node : report.map.nodes) {
    if (node.state != cluster::NodeState::up || !node.stats.disk_fault.empty()) continue;
    ask.up.push_back(node.id);
    ask.incarnations.push_back(node.stats.incarnation);
  }
  ask.held_by = report.map.draining;
  report.racks = find_racks(report.map);
  for (const RackReport& rack : report.racks) ask.racks.push_back(rack.nodes);
  for (const cluster::ShardView& shard : report.map.shards)
    asks.push_back(ask_shard(router, shard.shard, ask));
  const std::vector<Result<ShardFigures>> answers =
      co_await runtime::join_all(env.executor(), std::move(asks));
  for (const Result<ShardFigures>& answer : answers) {
    if (answer)
      add_figures(report, *answer);
    else
      ++report.shards_without_leader;
  }
  (void)co_await ask_redundancy(router, report).result();
  if (report.shards_without_leader == 0) (void)co_await warn_of_full_tenants({router}, report).result();
  if (report.shards_without_leader == 0) (void)co_await ask_growth(env, router, report).result();
  if (report.shards_without_leader == 0) (void)co_await ask_expiries(env, router, report.expiry).result();
  // An older release does not know the question.
  report.tier = (co_await router.call(ShardId{0}, meta::FindTier()).result()).value_or(meta::Tier());
  std::vector<runtime::Task<Result<data::ScrubReply>>> scrubs;
  for (const NodeId node : up) scrubs.push_back(ask_scrub(rpc, router.address_of(node)));
  bool first = true;
  for (const Result<data::ScrubReply>& scrub : co_await runtime::join_all(env.executor(), std::move(scrubs)))
    if (scrub) add_scrub_state(report.scrub, *scrub, std::exchange(first, false));
  report.features.push_back(PassthroughStatus::read(report.map.id));
  const Result<std::string> uring = read_file("/sys/module/fuse/parameters/enable_uring");
  for (admin::Feature& feature : admin::client_features(uring && uring->starts_with('Y')))
    report.features.push_back(std::move(feature));
  find_roles(report);
  report.draining = {report.storage.held_bytes, members_on(report.map, report.map.draining), 0};
  for (std::size_t i = 0; i < std::min(report.racks.size(), report.storage.lost_with_racks.size()); ++i)
    report.racks[i].lost_bytes = report.storage.lost_with_racks[i];
  judge(report);
  if (report.shards_without_leader != 0) co_return report;
  for (const events::Topic& alert :
       (co_await summarize_soft_quotas(env, router).result()).value_or(std::vector<events::Topic>()))
    report.alerts.push_back(report.topics.emplace_back(alert).text);
  co_return report;
}

FailuresSurvived failures_survived(const StatusReport& report) {
  const data::StorageSummaryReply& storage = report.storage;
  const auto counts = [&](NodeId id) {
    const cluster::NodeView* node = report.map.find(id);
    return node != nullptr && node->state == cluster::NodeState::up && node->stats.disk_fault.empty() &&
           std::ranges::count(storage.behind, id) == 0;
  };
  FailuresSurvived out{static_cast<i64>(report.map.nodes.size()), storage.failures_survived};
  for (const cluster::ShardView& shard : report.map.shards) {
    const auto majority = static_cast<i64>(shard.replicas.size() / 2 + 1);
    out.metadata =
        std::min(out.metadata, static_cast<i64>(std::ranges::count_if(shard.replicas, counts)) - majority);
  }
  // A replica that does not count may still vote, so only a missing leader proves an outage.
  out.metadata =
      report.shards_without_leader != 0 ? std::min<i64>(out.metadata, -1) : std::max<i64>(out.metadata, 0);
  // Leaders of earlier releases report only bytes.
  if (storage.at_risk != 0) out.data = std::min<i64>(out.data.value_or(0), 0);
  return out;
}

data::Capacity usable_space(const StatusReport& report) {
  cluster::ClusterMap up = report.map;
  std::erase_if(up.nodes, [](const cluster::NodeView& node) { return node.state != cluster::NodeState::up; });
  return up.nodes.empty() ? data::Capacity() : data::capacity_of(up);
}

std::optional<double> days_until_full(const StatusReport& report) {
  const double growth = report.growth_per_day.value_or(0);
  if (growth < 1) return std::nullopt;
  return static_cast<double>(data::capacity_of(report.map).free_bytes) / growth;
}

std::string tls_setting(const StatusReport& report) {
  for (const char* setting : {"off", "offered", "unknown", "required"})
    if (std::ranges::any_of(report.tls, [setting](const auto& node) { return node.second == setting; }))
      return setting;
  return "unknown";
}

}  // namespace claudefs::manage
