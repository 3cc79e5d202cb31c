#include "manage/reports/event_kinds.h"

#include <fmt/format.h>

#include "base/edit_distance.h"

namespace claudefs::manage {
namespace {

// tools/check-docs compares this with the places that raise alerts.
// clang-format off
constexpr std::string_view kEventKinds[] = {
    "backup_damaged", "backup_failing", "backup_incomplete", "backup_keys_missing", "backup_stale",
    "begun_twice", "cache_over_size", "client_path_off", "clock_skew",
    "cluster_full", "credential_expired", "credential_expiring",
    "data_at_risk", "data_degraded", "data_loss", "data_unreadable", "delivery_failing", "disk_failed",
    "disk_full", "drain_ended", "drain_started",
    "feed_consumer", "filling_up", "history_started", "index_stale", "journal_data_lost",
    "latency_target_missed", "level_raised",
    "maintenance_ended", "maintenance_started", "metadata_device_full", "metadata_device_short",
    "metadata_replicas", "metadata_replicas_pending", "metadata_store_stalled", "mount_ended",
    "mount_restarted",
    "nfs_unreserved_ports", "no_quorum", "node_awaited", "node_behind", "node_blocked", "node_cannot_rejoin",
    "node_checking", "node_down", "node_joined", "node_keys", "node_locked", "node_maintenance",
    "node_removed", "node_restarted", "node_up", "node_upgraded",
    "object_lost", "outage", "over_soft_limits",
    "rack_risk", "rdma_fallback", "rdma_off", "replay_conflict", "replicas_moving",
    "secret_replacement", "site_conflicts", "site_lag", "site_point_space", "site_recovery_point",
    "snapshot_schedule", "soft_quota", "store_failing", "store_taken_over", "strip_index_check",
    "strips_missing",
    "tenant_quota", "tenant_snapshots", "test", "tls_optional"};
// clang-format on

}  // namespace

std::string unknown_kind_warning(std::string_view kind) {
  constexpr std::size_t kMaxKindBytes = 64, kMaxTypos = 3;
  if (kind.empty() || std::ranges::count(kEventKinds, kind) != 0) return "";
  kind = kind.substr(0, kMaxKindBytes);
  const auto distance = [kind](std::string_view known) { return edit_distance(kind, known); };
  const std::string_view closest = std::ranges::min(kEventKinds, {}, distance);
  return fmt::format("no alert or event has the kind {}, so this matches nothing: {}", kind,
                     distance(closest) <= kMaxTypos ? fmt::format("did you mean {}?", closest)
                                                    : "`claudefs alert list` shows the raised ones");
}

}  // namespace claudefs::manage
