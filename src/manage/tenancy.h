// What confines the users of a tenant. All checks pass for a user of the whole cluster. docs/tenants.md
#pragma once

#include "manage/context.h"

namespace claudefs::manage {

runtime::Task<Result<u32>> find_tenant_id(Context* context, std::string name);
// A later tenant of the same name does not count.
runtime::Task<Result<void>> check_tenant_exists(Context* context, web::User user);
// Another tenant's volume looks like one that does not exist.
runtime::Task<Result<void>> check_own_volume(Context* context, web::User user, std::string name);
// A clone is exempt from quotas while it is filled, so clones could multiply a tenant's usage.
runtime::Task<Result<void>> check_quota_left(Context* context, web::User user, bool for_clone);

}  // namespace claudefs::manage
