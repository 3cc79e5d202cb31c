// Administration of volumes, for `claudefs volume` and the REST API. docs/volumes.md
#pragma once

#include <map>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "client/file_system.h"
#include "client/snapshots.h"
#include "manage/core/tenant_admin.h"
#include "manage/volume_policy.h"

namespace claudefs::manage {

nlohmann::json volume_json(const VolumeInfo& info);

struct VolumeUsage {
  meta::QuotaUse used, limit;  // a limit of 0 is none
  u64 snapshots = 0;
  i64 last_snapshot = 0;    // seconds since 1970
  u64 pending_changes = 0;  // of the consumer that is furthest behind
  u64 retained_files = 0, retained_snapshots = 0;
};

struct VolumeAdmin {
  runtime::Env& env;
  cluster::Router& router;
  client::FileSystem& files;
};

runtime::Task<Result<std::vector<VolumeInfo>>> describe_volumes(cluster::Router& router);
// Unlike client::read_quotas, this does not read the usage of every user.
runtime::Task<Result<std::map<VolumeId, VolumeUsage>>> read_volume_usage(cluster::Router& router);
Result<void> check_soft_limits(const meta::QuotaLimits& limits);
// These two apply all policies or none. Until an upgrade to meta::kPolicySetLevel is finalized, an
// interruption can leave some applied.
runtime::Task<Result<VolumeInfo>> create_volume(VolumeAdmin admin, std::string name, PolicyWords policy);
runtime::Task<Result<VolumeInfo>> change_volume(VolumeAdmin admin, std::string name, PolicyWords policy);
// Returns when the changes of a clone that has inherited auditing are recorded.
runtime::Task<Result<meta::Volume>> clone_volume(client::SnapshotAdmin admin, std::string snapshot,
                                                 std::string name);
// An audited volume stays if its pending changes cannot be recorded.
runtime::Task<Result<meta::Volume>> remove_volume(VolumeAdmin admin, std::string name, bool purge);

}  // namespace claudefs::manage
