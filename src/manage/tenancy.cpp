#include "manage/tenancy.h"

#include <fmt/format.h>

#include "manage/core/tenant_admin.h"
#include "manage/core/volume_admin.h"
#include "manage/operation.h"

namespace claudefs::manage {
namespace {

runtime::Task<Result<void>> check_none_flattening(TenantAdmin admin, std::string tenant) {
  std::map<VolumeId, VolumeOwner> owners = co_await admin.owners();
  const meta::ListClones::Reply flattening = co_await admin.router.call(ShardId{0}, meta::ListClones());
  for (const VolumeId clone : flattening.volumes)
    if (owners[clone].tenant == tenant)
      co_return fail(Errc::conflict,
                     "your last clone is not fully charged to your quota yet: try again later");
  co_return Result<void>();
}

}  // namespace

runtime::Task<Result<u32>> find_tenant_id(Context* context, std::string name) {
  const TenantAdmin admin{context->router};
  co_return (co_await admin.find(std::move(name))).id;
}

runtime::Task<Result<void>> check_tenant_exists(Context* context, web::User user) {
  if (user.tenant.empty()) co_return Result<void>();
  const Result<u32> id = co_await find_tenant_id(context, user.tenant).result();
  if (!id && id.error().code != Errc::not_found) co_return fail(id.error());
  if (!id || *id != user.tenant_id) co_return fail(Errc::access_denied, "your tenant was deleted");
  co_return Result<void>();
}

runtime::Task<Result<void>> check_own_volume(Context* context, web::User user, std::string name) {
  if (user.tenant.empty()) co_return Result<void>();
  const TenantAdmin admin{context->router};
  const Result<meta::Volume> volume = co_await admin.router.call(ShardId{0}, meta::FindVolume(name)).result();
  if (!volume && volume.error().code != Errc::not_found) co_return fail(volume.error());
  std::map<VolumeId, VolumeOwner> owners = co_await admin.owners();
  // An earlier release let a tenant create the reserved volume.
  if (volume && owners[volume->id].tenant == user.tenant && meta::check_not_reserved(name))
    co_return Result<void>();
  co_return fail(Errc::not_found, "your tenant has no volume of this name");
}

runtime::Task<Result<void>> check_quota_left(Context* context, web::User user, bool for_clone) {
  if (user.tenant.empty()) co_return Result<void>();
  const TenantAdmin admin{context->router};
  const meta::Tenant tenant = co_await admin.find(user.tenant);
  const meta::QuotaSubject subject = tenant.quota_subject();
  const meta::QuotaStateReply quota = co_await admin.router.call(
      meta::home_of(subject, admin.router.shard_count()), meta::QuotaState(subject));
  for (const auto figure : {&meta::QuotaUse::bytes, &meta::QuotaUse::inodes})
    if (quota.limits.hard.*figure != 0 && quota.use.*figure >= quota.limits.hard.*figure)
      co_return fail(Errc::conflict, "your tenant has reached its quota: delete files or volumes first");
  if (for_clone && (quota.limits.hard.bytes != 0 || quota.limits.hard.inodes != 0))
    co_await check_none_flattening(admin, tenant.name);
  co_return Result<void>();
}

}  // namespace claudefs::manage
