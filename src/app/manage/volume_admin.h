// Administration of volumes, for `claudefs volume` and the REST API. docs/volumes.md
#pragma once

#include <map>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "app/manage/tenant_admin.h"
#include "app/manage/volume_policy.h"
#include "client/file_system.h"

namespace claudefs::app {

struct VolumeInfo {
  meta::Volume volume;
  meta::Redundancy redundancy;
  meta::TierPolicy tier;
  meta::CachePolicy cache;
  meta::Schedule snapshots;
  u64 feed_seconds = 0;
  bool indexed = false;
  AuditPolicy audited = AuditPolicy::off;
  meta::RetentionPolicy retention;
  VolumeOwner owner;
  auto policy() const {
    auto all = policy_text(volume.policy, redundancy, tier, cache, snapshots, feed_seconds);
    all.emplace_back("index", indexed ? "on" : "");
    all.emplace_back("audit", std::array{"", "on", "opens"}.at(std::to_underlying(audited)));
    for (auto& word : retention_policy_text(retention)) all.push_back(std::move(word));
    for (auto& [key, value] : all)
      if (key == "dedupe" && owner.shares_key) value = "tenant";
    all.emplace_back("tenant", owner.tenant);
    return all;
  }
};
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
// Creates the volume with its whole policy, or not at all.
runtime::Task<Result<VolumeInfo>> create_volume(VolumeAdmin admin, std::string name, PolicyWords policy);
runtime::Task<Result<VolumeInfo>> change_volume(VolumeAdmin admin, std::string name, PolicyWords policy);
// An audited volume stays if its pending changes cannot be recorded.
runtime::Task<Result<meta::Volume>> remove_volume(VolumeAdmin admin, std::string name, bool purge);

}  // namespace claudefs::app
