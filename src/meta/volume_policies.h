// Requests that set any of a volume's policies in one transaction: docs/formats/metadata.md. Kinds are on the
// wire: never renumber.
#pragma once

#include "meta/levels.h"
#include "meta/page_cache_policy.h"
#include "meta/redundancy.h"
#include "meta/retention.h"
#include "meta/tier_policy.h"

namespace claudefs::meta {

enum class AuditPolicy : u8 { off, changes, opens };  // `opens` includes changes. Stored: never renumber.

struct PolicySet {  // changes what is set
  PolicyChange change;
  std::optional<u64> cache_bytes, ttl_seconds, feed_seconds;
  std::optional<Schedule> snapshots;
  std::optional<bool> index;
  std::optional<AuditPolicy> audit;
  std::optional<Redundancy> redundancy;
  std::optional<TierPolicy> tier;
  std::optional<RetentionPolicy> retention;
  std::optional<PageCachePolicy> page_cache;  // an older leader ignores it
  static auto fields(auto& self) {
    return field_list(self.change, self.change.dedupe, self.change.encrypt, self.change.names,
                      self.change.cache, self.cache_bytes, self.ttl_seconds, self.feed_seconds,
                      self.snapshots, self.index, self.audit, self.redundancy, self.tier, self.retention,
                      self.page_cache);
  }
};

// These go to shard 0, and have the errors of the commands that set single policies. Below kPolicySetLevel
// they only validate, and then fail with unsupported.
struct CreateVolumeWithPolicies {
  static constexpr u16 kKind = 0x02c0;
  using Reply = Volume;
  std::string name;
  std::optional<std::string> tenant;
  bool shares_key = false;  // with the tenant's other volumes
  PolicySet policies;
  static auto fields(auto& self) {
    return join_fields(field_list(self.name, self.tenant, self.shares_key), PolicySet::fields(self.policies));
  }
};
struct SetVolumePolicies {
  static constexpr u16 kKind = 0x02c1;
  using Reply = Nothing;
  VolumeId volume{};
  PolicySet policies;
  static auto fields(auto& self) {
    return join_fields(field_list(self.volume), PolicySet::fields(self.policies));
  }
};

// The volume in which S3 gateways keep buckets and keys. Only a plain CreateVolume may use its name.
inline constexpr std::string_view kS3CatalogVolume = "claudefs.s3";
Result<void> check_not_reserved(std::string_view volume_name);  // invalid_argument

}  // namespace claudefs::meta
