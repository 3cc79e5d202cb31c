#include "manage/core/tenant_admin.h"

#include <nlohmann/json.hpp>

#include "client/quota.h"
#include "manage/core/volume_admin.h"

namespace claudefs::manage {
namespace {

runtime::Task<Result<meta::ListTenants::Reply>> read_tenant_list(cluster::Router& router) {
  const auto listed = co_await router.call(ShardId{0}, meta::ListTenants()).result();
  if (!listed && listed.error().code != Errc::unsupported) co_return fail(listed.error());
  co_return listed.value_or(meta::ListTenants::Reply());
}

runtime::Task<Result<std::map<u64, meta::QuotaLimits>>> read_tenant_limits(cluster::Router& router) {
  std::map<u64, meta::QuotaLimits> limits;
  for (ShardId shard{0}; shard.value < router.shard_count(); ++shard.value) {
    const meta::ListLimitsReply listed = co_await router.call(shard, meta::ListLimits());
    for (const auto& row : listed.rows)
      if (row.subject.kind == meta::QuotaKind::tenant) limits[row.subject.id] = row.limits;
  }
  co_return limits;
}

nlohmann::json tenant_usage_json(const std::string& name, meta::QuotaUse used, meta::QuotaUse limit) {
  return {{"name", name},
          {"bytes", used.bytes},
          {"inodes", used.inodes},
          {"limit_bytes", limit.bytes},
          {"limit_inodes", limit.inodes}};
}

}  // namespace

runtime::Task<Result<meta::Tenant>> TenantAdmin::find(std::string name) const {
  const meta::ListTenants::Reply listed = co_await read_tenant_list(router);
  const auto found = std::ranges::find(listed.tenants, name, &meta::Tenant::name);
  if (found == listed.tenants.end()) co_return meta::no_such_tenant(name);
  co_return *found;
}

runtime::Task<Result<std::map<VolumeId, VolumeOwner>>> TenantAdmin::owners() const {
  const meta::ListTenants::Reply listed = co_await read_tenant_list(router);
  std::map<u32, std::string> names;
  for (const meta::Tenant& tenant : listed.tenants) names[tenant.id] = tenant.name;
  std::map<VolumeId, VolumeOwner> all;
  for (const meta::TenantVolume& row : listed.volumes) all[row.volume] = {names[row.tenant], row.shares_key};
  co_return all;
}

runtime::Task<Result<void>> TenantAdmin::create(std::string name, TenantQuota quota) const {
  co_await router.call(ShardId{0}, meta::CreateTenant(name));
  const Result<void> limited = co_await set_quota(name, quota).result();
  if (!limited) (void)co_await router.call(ShardId{0}, meta::DeleteTenant(name)).result();
  co_return limited;
}

runtime::Task<Result<void>> TenantAdmin::set_quota(std::string name, TenantQuota quota) const {
  const meta::Tenant tenant = co_await find(std::move(name));
  if (quota.snapshot_bytes)  // first, because an unfinished upgrade refuses it
    co_await router.call(ShardId{0},
                         meta::SetSnapshotLimit(tenant.name, static_cast<u64>(*quota.snapshot_bytes)));
  if (!quota.bytes && !quota.inodes) co_return Result<void>();
  meta::QuotaLimits limits = (co_await read_tenant_limits(router))[tenant.id];
  limits.hard = {quota.bytes.value_or(limits.hard.bytes), quota.inodes.value_or(limits.hard.inodes)};
  co_return co_await client::set_quota(router, tenant.quota_subject(), limits).result();
}

runtime::Task<Result<void>> TenantAdmin::erase(std::string name) const {
  const meta::Tenant tenant = co_await router.call(ShardId{0}, meta::DeleteTenant(std::move(name)));
  co_return co_await client::set_quota(router, tenant.quota_subject(), meta::QuotaLimits()).result();
}

runtime::Task<Result<std::vector<TenantUsage>>> TenantAdmin::totals() const {
  const meta::ListTenants::Reply listed = co_await read_tenant_list(router);
  std::vector<TenantUsage> all;
  if (listed.tenants.empty()) co_return all;
  std::map<VolumeId, VolumeUsage> by_volume = co_await read_volume_usage(router);
  std::map<u64, meta::QuotaLimits> limits = co_await read_tenant_limits(router);
  std::map<u32, meta::QuotaUse> sums;
  for (const meta::TenantVolume& row : listed.volumes) sums[row.tenant] += by_volume[row.volume].used;
  all.reserve(listed.tenants.size());
  for (const meta::Tenant& tenant : listed.tenants)
    all.push_back({tenant, sums[tenant.id], limits[tenant.id].hard});
  co_return all;
}

runtime::Task<Result<SnapshotSpaceOfTenants>> TenantAdmin::snapshot_space() const {
  const auto listed = co_await router.call(ShardId{0}, meta::ListSnapshotSpace()).result();
  if (!listed && listed.error().code != Errc::unsupported) co_return fail(listed.error());
  co_return listed.value_or(meta::ListSnapshotSpace::Reply()).tenants;
}

runtime::Task<Result<nlohmann::json>> TenantAdmin::usage() const {
  const meta::ListTenants::Reply listed = co_await read_tenant_list(router);
  const meta::ListVolumesReply volumes = co_await router.call(ShardId{0}, meta::ListVolumes());
  std::map<VolumeId, VolumeUsage> by_volume = co_await read_volume_usage(router);
  std::map<u64, meta::QuotaLimits> limits = co_await read_tenant_limits(router);
  std::map<VolumeId, std::string> names;
  for (const meta::Volume& volume : volumes.volumes) names[volume.id] = volume.name;
  std::map<u32, meta::QuotaUse> sums;
  std::map<u32, nlohmann::json::array_t> parts;
  for (const meta::TenantVolume& row : listed.volumes) {
    const VolumeUsage& volume = by_volume[row.volume];
    sums[row.tenant] += volume.used;
    parts[row.tenant].push_back(tenant_usage_json(names[row.volume], volume.used, volume.limit));
  }
  nlohmann::json all = nlohmann::json::array();
  SnapshotSpaceOfTenants snapshots = co_await snapshot_space();
  for (const auto& [id, name] : listed.tenants) {
    nlohmann::json& item = all.emplace_back(tenant_usage_json(name, sums[id], limits[id].hard));
    item["snapshot_bytes"] = snapshots[id].bytes;
    item["limit_snapshot_bytes"] = snapshots[id].limit;
    item["volumes"] = std::move(parts[id]);
  }
  co_return all;
}

}  // namespace claudefs::manage
