// The policies of volumes in the form KEY=VALUE, which users write and read. docs/volumes.md.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "app/reports/retention_text.h"
#include "meta/cache.h"
#include "meta/redundancy.h"
#include "meta/snapshots.h"
#include "meta/tier_policy.h"
#include "meta/volumes.h"

namespace claudefs::app {

enum class AuditPolicy : u8 { off, changes, opens };  // `opens` includes changes

struct PolicyWords {  // only the given keys are set
  meta::PolicyChange change;
  std::optional<meta::Redundancy> redundancy;
  std::optional<meta::TierUse> tier;
  std::optional<bool> index;
  std::optional<AuditPolicy> audit;
  std::optional<u64> tier_after_seconds;
  std::optional<u64> cache_bytes, ttl_seconds, feed_seconds;
  std::optional<meta::Schedule> snapshots;
  RetentionWords retention;
  std::optional<std::string> tenant;
  bool dedupe_in_tenant = false;
  // What the volume is to have, if anything of it is to change. Errors: invalid_argument.
  Result<std::optional<meta::TierPolicy>> tier_policy(const meta::TierPolicy& now) const;
};
// Each word is KEY=VALUE. Does not check the limits of the cluster; its servers do. Errors: invalid_argument,
// which lists the valid keys and values.
Result<PolicyWords> parse_policy(const std::vector<std::string>& words);

std::optional<meta::NameSync> name_sync_of(std::string_view text);  // "sync" or "fast"

// The text for `create --help` and `set --help`.
std::string policy_help(bool of_a_new_volume);

// All keys with their values, in display order. An empty value: it does not apply.
std::vector<std::pair<std::string, std::string>> policy_text(
    const meta::VolumePolicy& policy, meta::Redundancy redundancy, const meta::TierPolicy& tier,
    const meta::CachePolicy& cache = {}, const meta::Schedule& snapshots = {}, u64 feed_seconds = 0);

}  // namespace claudefs::app
