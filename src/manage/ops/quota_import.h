// What the quota commands in quota.cpp and quota_import.cpp share.
#pragma once

#include "manage/context.h"
#include "meta/quota.h"

namespace claudefs::manage {

// The volume of the working directory, if that is in a mount of the command's cluster.
Result<std::optional<std::string>> volume_of_working_directory(const Console& console);
// Counts what the directory already contains.
runtime::Task<Result<void>> count_quota_directory(Context* context, meta::QuotaSubject subject,
                                                  std::string path);
runtime::Task<void> await_quotas_at_mounts(Context* context);

Result<void> import_quotas(Console& console, const Call& call);

}  // namespace claudefs::manage
