#include "app/server/cluster_metrics.h"

#include "app/process/process.h"

namespace claudefs::app {
namespace {

auto gauge_writer(admin::MetricSet& set) {
  return [&set](const char* name, const char* help, auto value, admin::MetricSet::Labels labels = {}) {
    set.add(admin::MetricKind::gauge, name, help, static_cast<double>(value), std::move(labels));
  };
}

void collect_health(const StatusReport& status, admin::MetricSet& set) {
  const auto gauge = gauge_writer(set);
  gauge("claudefs_cluster_alerts", "Alerts that `claudefs status` shows.", status.alerts.size());
  gauge("claudefs_cluster_nodes", "Nodes in the cluster.", status.map.nodes.size());
  gauge("claudefs_cluster_nodes_up", "Nodes that are up.", status.map.up().size());
  gauge("claudefs_cluster_leaderless_shards", "Metadata shards that do not answer.",
        status.shards_without_leader);
  gauge("claudefs_cluster_raw_total_bytes", "Capacity of the nodes that are up.", status.raw_total);
  gauge("claudefs_cluster_raw_used_bytes", "Space used on them, with redundancy.", status.raw_used);
  const data::Capacity usable = usable_space(status);
  gauge("claudefs_cluster_usable_total_bytes", "Capacity for file data, in the default layout.",
        usable.total_bytes);
  gauge("claudefs_cluster_usable_free_bytes", "How much of that is free.", usable.free_bytes);
  if (const std::optional<double> days = days_until_full(status))
    gauge("claudefs_cluster_until_full_seconds",
          "Time until none is, at last week's rate; absent without growth.", *days * 86'400);
  for (const meta::Expiry& each : status.expiry.earliest_of_each_kind())
    gauge("claudefs_cluster_earliest_expiry_timestamp_seconds",
          "When the first certificate or token of a kind expires; absent if none does.", each.until,
          {{"kind", meta::kCredentialNames.at(std::to_underlying(each.kind))}});
}

void collect_pair(const site::PairStatus& pair, admin::MetricSet& set) {
  const auto gauge = gauge_writer(set);
  admin::MetricSet::Labels labels{{"volume", pair.volume}, {"site", pair.peer}};
  gauge("claudefs_site_up", "1 unless the pair is paused, disconnected or failing.", pair.problem.empty(),
        labels);
  gauge("claudefs_site_conflicts", "Open conflicts in the volume.", pair.conflicts, labels);
  if (!pair.recovery.snapshot.empty())
    gauge("claudefs_site_recovery_point_age_seconds", "Age of the newest recovery point of the other site.",
          static_cast<double>(pair.recovery.age_ms) / 1000, labels);
  gauge("claudefs_site_recovery_point_overdue", "1 if a new recovery point is overdue.",
        pair.recovery.state == "old", labels);
  for (const bool incoming : {true, false}) {
    const site::Progress& progress = incoming ? pair.incoming : pair.outgoing;
    labels["direction"] = incoming ? "in" : "out";
    gauge("claudefs_site_lag_seconds", "Age of the oldest change that has not arrived.",
          static_cast<double>(progress.lag_ms) / 1000, labels);
    gauge("claudefs_site_pending_changes", "At most so many changes have not arrived.", progress.pending,
          labels);
    set.add(admin::MetricKind::counter, "claudefs_site_bytes_total", "Traffic with the other site.",
            static_cast<double>(incoming ? pair.received_bytes : pair.sent_bytes), labels);
  }
}

void collect_shard_sums(const StatusReport& status, admin::MetricSet& set) {
  const auto gauge = gauge_writer(set);
  const data::StorageSummaryReply& storage = status.storage;
  gauge("claudefs_cluster_at_risk_bytes", "Data that one more failure would lose, or that is unreadable now.",
        storage.at_risk);
  gauge("claudefs_cluster_failures_survived", "Nodes that may fail now with all files still readable.",
        static_cast<u64>(std::max<i64>(failures_survived(status).all(), 0)));
  gauge("claudefs_cluster_degraded_bytes", "Data with reduced redundancy that still survives a failure.",
        storage.degraded);
  gauge("claudefs_cluster_unreadable_segments", "Segments with too few good shards.",
        storage.unreadable_segments);
  gauge("claudefs_cluster_inodes", "Files, directories and links.", status.usage.inodes);
  gauge("claudefs_cluster_trash_bytes", "File data in the trash.", status.usage.trashed_bytes);
  gauge("claudefs_cluster_trash_files", "Files in the trash.", status.usage.trashed_inodes);
  for (const auto& [task, bytes] :
       {std::pair("rebuild", storage.repair_bytes), std::pair("balance", storage.balance_bytes),
        std::pair("drain", status.draining.bytes), std::pair("reclaim", storage.reclaimable_bytes),
        std::pair("upload", storage.unstored_bytes), std::pair("restripe", storage.restripe_bytes)})
    gauge("claudefs_cluster_backlog_bytes", "Work that a background task has left.", bytes, {{"task", task}});
}

void collect_tenant(const TenantUsage& usage, meta::TenantSnapshotSpace snapshots, admin::MetricSet& set) {
  const auto gauge = gauge_writer(set);
  const admin::MetricSet::Labels labels{{"tenant", usage.tenant.name}};
  gauge("claudefs_tenant_used_bytes", "File data in the tenant's volumes.", usage.used.bytes, labels);
  gauge("claudefs_tenant_inodes", "Files, directories and links in them.", usage.used.inodes, labels);
  gauge("claudefs_tenant_quota_bytes", "The tenant's limit; 0 if it has none.", usage.limit.bytes, labels);
  gauge("claudefs_tenant_quota_inodes", "Its limit on inodes; 0 if it has none.", usage.limit.inodes, labels);
  gauge("claudefs_tenant_snapshot_bytes", "File data that only its snapshots have.", snapshots.bytes, labels);
  gauge("claudefs_tenant_snapshot_limit_bytes", "The limit on that; 0 if it has none.", snapshots.limit,
        labels);
}

}  // namespace

void collect_cluster(const ClusterView& view, admin::MetricSet& set) {
  const auto gauge = gauge_writer(set);
  admin::add_process_metrics(set, "web", resident_bytes(), cpu_seconds());
  const std::string current = view.status ? view.status->state : "unreachable";
  for (const char* state : {"healthy", "starting", "degraded", "unavailable", "unreachable"})
    gauge("claudefs_cluster_state", "1 for the current state, 0 for the others.", current == state,
          {{"state", state}});
  std::map<std::string, u64> by_kind;
  for (const Problem& problem : diagnose(view.status, view.load)) ++by_kind[problem.kind];
  for (const auto& [kind, count] : by_kind)
    gauge("claudefs_cluster_problems", "Problems that `claudefs why` shows, by kind.", count,
          {{"kind", kind}});
  if (view.status) collect_health(*view.status, set);
  for (const site::PairStatus& pair : view.pairs) collect_pair(pair, set);
  // A sum that lacks shards would look like good news, such as no bytes at risk.
  if (!view.status || view.status->shards_without_leader != 0) return;
  collect_shard_sums(*view.status, set);
  for (const auto& [usage, snapshots] : view.tenants) collect_tenant(usage, snapshots, set);
  for (const auto& [name, usage] : view.largest_volumes) {
    const admin::MetricSet::Labels labels{{"volume", name}};
    gauge("claudefs_volume_used_bytes", "File data in the volume.", usage.used.bytes, labels);
    gauge("claudefs_volume_inodes", "Files, directories and links in the volume.", usage.used.inodes, labels);
    gauge("claudefs_volume_quota_bytes", "The volume's hard limit; 0 if it has none.", usage.limit.bytes,
          labels);
    gauge("claudefs_volume_snapshots", "Snapshots of the volume.", usage.snapshots, labels);
    gauge("claudefs_volume_last_snapshot_timestamp_seconds", "When its last one was taken, or 0.",
          usage.last_snapshot, labels);
    gauge("claudefs_volume_pending_changes", "Changes that its slowest consumer has not read.",
          usage.pending_changes, labels);
    gauge("claudefs_volume_retained_files", "Files with a retention period or a legal hold.",
          usage.retained_files, labels);
    gauge("claudefs_volume_retained_snapshots", "Snapshots with a retention period or a legal hold.",
          usage.retained_snapshots, labels);
  }
}

}  // namespace claudefs::app
