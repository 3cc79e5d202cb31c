#include "manage/core/volume_stepwise.h"

#include <fmt/format.h>

#include "manage/audit/changes.h"
#include "meta/open_audit.h"
#include "search/service.h"

namespace claudefs::manage {
namespace {

// All but `change` and `retention`. Those that depend on the cluster's state, and so fail most often, are
// first.
runtime::Task<Result<void>> send_single_policies(VolumeAdmin admin, meta::Volume volume,
                                                 meta::PolicySet set) {
  cluster::Router& router = admin.router;
  if (set.redundancy) co_await router.call(ShardId{0}, meta::SetRedundancy{volume.name, *set.redundancy});
  if (set.tier) co_await router.call(ShardId{0}, meta::SetTierPolicy{volume.name, *set.tier});
  if (set.cache_bytes || set.ttl_seconds)
    co_await router.call(ShardId{0}, meta::SetCachePolicy{volume.name, set.cache_bytes, set.ttl_seconds});
  if (set.snapshots) co_await router.call(ShardId{0}, meta::SetSchedule{volume.id, *set.snapshots});
  const feed::Source source{admin.env, router, volume};
  if (set.index == false) co_await search::set_indexed(source, false);
  if (set.audit == AuditPolicy::off) co_await audit::set_audited(source, false);
  if (set.feed_seconds) co_await source.set_retention(*set.feed_seconds);
  if (set.index == true) co_await search::set_indexed(source, true);
  if (set.audit > AuditPolicy::off) {
    co_await audit::set_audited(source, true);
    co_await router.call(ShardId{0}, meta::SetOpenAudit(volume.id, set.audit == AuditPolicy::opens));
  }
  co_return Result<void>();
}

runtime::Task<Result<void>> finish_new_volume(VolumeAdmin admin, meta::Volume volume, meta::PolicySet set) {
  co_await send_single_policies(admin, volume, set);
  // Last, because it keeps the volume from being deleted.
  if (set.retention)
    co_await admin.router.call(ShardId{0}, meta::SetRetentionPolicy(volume.id, *set.retention));
  co_return Result<void>();
}

}  // namespace

runtime::Task<Result<meta::Volume>> create_volume_stepwise(VolumeAdmin admin,
                                                           meta::CreateVolumeWithPolicies request) {
  const std::string& name = request.name;
  const meta::PolicyChange& change = request.policies.change;
  auto creation = request.tenant
                      ? admin.files.create_tenant_volume({name, change}, *request.tenant, request.shares_key)
                      : admin.files.create_volume(name, change);
  const meta::Volume volume = co_await std::move(creation);
  const Result<void> done = co_await finish_new_volume(admin, volume, request.policies).result();
  if (done) co_return volume;
  (void)co_await admin.files.delete_volume(name, false).result();
  co_return fail(done.error().code, fmt::format("volume '{}' is not made: {}", name, done.error().text));
}

runtime::Task<Result<void>> set_policies_stepwise(VolumeAdmin admin, meta::Volume volume,
                                                  meta::PolicySet set) {
  co_await send_single_policies(admin, volume, set);
  if (set.retention)
    co_await admin.router.call(ShardId{0}, meta::SetRetentionPolicy(volume.id, *set.retention));
  // Last, so that a command that fails leaves encryption and the trash as they were.
  co_await admin.files.set_volume(volume.name, set.change);
  co_return Result<void>();
}

}  // namespace claudefs::manage
