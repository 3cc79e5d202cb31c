// Administration of tenants, for `claudefs tenant` and the REST API. docs/tenants.md
#pragma once

#include <map>

#include <nlohmann/json_fwd.hpp>

#include "cluster/shard_call.h"
#include "meta/snapshot_space.h"
#include "meta/tenants.h"

namespace claudefs::manage {

struct VolumeOwner {
  std::string tenant;  // empty: none
  bool shares_key = false;
};
struct TenantQuota {  // changes what is set; 0 removes a limit
  std::optional<i64> bytes, inodes, snapshot_bytes;
};
struct TenantUsage {
  meta::Tenant tenant;
  meta::QuotaUse used, limit;
};

using SnapshotSpaceOfTenants = std::map<u32, meta::TenantSnapshotSpace>;  // by id

struct TenantAdmin {
  cluster::Router& router;

  runtime::Task<Result<meta::Tenant>> find(std::string name) const;
  runtime::Task<Result<std::map<VolumeId, VolumeOwner>>> owners() const;
  runtime::Task<Result<void>> create(std::string name, TenantQuota quota) const;
  runtime::Task<Result<void>> set_quota(std::string name, TenantQuota quota) const;
  runtime::Task<Result<void>> erase(std::string name) const;
  runtime::Task<Result<std::vector<TenantUsage>>> totals() const;
  runtime::Task<Result<SnapshotSpaceOfTenants>> snapshot_space() const;
  runtime::Task<Result<nlohmann::json>> usage() const;  // an array of tenants, each with its volumes
};

}  // namespace claudefs::manage
