// Retention, for `claudefs retention`, volumes' policies, metrics and the REST API: docs/retention.md.
#pragma once

#include <nlohmann/json.hpp>

#include "cluster/shard_call.h"
#include "manage/reports/retention_text.h"

namespace claudefs::manage {

using RetentionOfVolumes = std::map<VolumeId, meta::VolumeRetention>;

// The volumes whose policy is on. Their counts are only shard 0's.
runtime::Task<Result<RetentionOfVolumes>> read_retention_policies(cluster::Router& router);
// The same with the counts of all shards.
runtime::Task<Result<RetentionOfVolumes>> count_retained(cluster::Router& router);
runtime::Task<Result<nlohmann::json>> retention_status_json(cluster::Router& router);

nlohmann::json protection_json(const meta::RetentionStatus& status);
// Applies `change`, if there is one, and returns protection_json().
runtime::Task<Result<nlohmann::json>> protect_snapshot(cluster::Router& router, std::string volume,
                                                       std::string name,
                                                       std::optional<meta::RetentionChange> change);

}  // namespace claudefs::manage
