#include "manage/core/retention_admin.h"

namespace claudefs::manage {

runtime::Task<Result<RetentionOfVolumes>> read_retention_policies(cluster::Router& router) {
  co_return (co_await router.call(ShardId{0}, meta::ListRetention())).volumes;
}

runtime::Task<Result<RetentionOfVolumes>> count_retained(cluster::Router& router) {
  RetentionOfVolumes all = co_await read_retention_policies(router);
  for (ShardId shard{1}; !all.empty() && shard.value < router.shard_count(); ++shard.value) {
    const meta::ListRetention::Reply listed = co_await router.call(shard, meta::ListRetention());
    for (const auto& [volume, row] : listed.volumes)
      if (all.contains(volume)) all[volume].files += row.files;
  }
  co_return all;
}

runtime::Task<Result<nlohmann::json>> retention_status_json(cluster::Router& router) {
  const RetentionOfVolumes counted = co_await count_retained(router);
  const meta::ListVolumesReply listed = co_await router.call(ShardId{0}, meta::ListVolumes());
  nlohmann::json items = nlohmann::json::array();
  for (const meta::Volume& volume : listed.volumes) {
    const auto row = counted.find(volume.id);
    if (row == counted.end()) continue;
    nlohmann::json item{
        {"volume", volume.name}, {"files", row->second.files}, {"snapshots", row->second.snapshots}};
    for (const auto& [key, value] : retention_policy_text(row->second.policy))
      if (!value.empty()) item[key] = value;
    items.push_back(std::move(item));
  }
  co_return items;
}

nlohmann::json protection_json(const meta::RetentionStatus& status) {
  nlohmann::json out{{"mode", meta::name_of(status.retention.mode)},
                     {"legal_hold", status.retention.legal_hold},
                     {"immutable", (status.flags & meta::kImmutable) != 0},
                     {"append_only", (status.flags & meta::kAppendOnly) != 0}};
  if (status.retention.mode != meta::RetentionMode::none) out["until"] = status.retention.until;
  return out;
}

runtime::Task<Result<nlohmann::json>> protect_snapshot(cluster::Router& router, std::string volume,
                                                       std::string name,
                                                       std::optional<meta::RetentionChange> change) {
  if (name.empty()) co_return fail(Errc::invalid_argument, "a snapshot is written VOLUME@NAME");
  const VolumeId id = (co_await router.call(ShardId{0}, meta::FindVolume(volume))).id;
  const meta::FindSnapshot find{{id, {}}, name};
  const meta::SnapshotRef ref = (co_await router.call(ShardId{0}, find)).ref;
  if (change) {
    const meta::SetRetention set{.snapshot = ref, .change = *change};
    co_await router.call(ShardId{0}, set);
  }
  meta::ListRetention::Reply listed = co_await router.call(ShardId{0}, meta::ListRetention(id));
  co_return protection_json({.retention = listed.snapshots[ref.id]});
}

}  // namespace claudefs::manage
