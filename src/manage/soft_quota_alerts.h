// An alert for each user, group, directory or volume over a soft limit, which names its owner.
// docs/decisions/0140-default-quotas.md
#pragma once

#include "events/event.h"
#include "manage/context.h"

namespace claudefs::manage {

// Their Topic::object is JSON with the members `owner` and `quota` of the payload.
inline constexpr const char* kSoftQuotaAlert = "soft_quota";

// Records some of the events that are due. `clock` has the cluster's time. An event may be repeated if this
// fails. Errors: unsupported, below the level.
runtime::Task<Result<void>> record_soft_quota_alerts(Context* context, runtime::Env* clock);

// For `status`: one alert for each volume that has such subjects.
runtime::Task<Result<std::vector<events::Topic>>> summarize_soft_quotas(runtime::Env& env,
                                                                        cluster::Router& router);

}  // namespace claudefs::manage
