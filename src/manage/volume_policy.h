// The policies of volumes in the form KEY=VALUE, which users write and read. docs/volumes.md.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "manage/core/tenant_admin.h"
#include "manage/reports/retention_text.h"
#include "meta/cache.h"
#include "meta/volume_policies.h"

namespace claudefs::manage {

using meta::AuditPolicy;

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
  meta::PageCachePolicy page_cache = meta::PageCachePolicy::readers;
  // All keys with their values, in display order. An empty value: it does not apply.
  std::vector<std::pair<std::string, std::string>> policy() const;
};

struct PolicyWords {    // only the given keys are set
  meta::PolicySet set;  // without its `tier` and `retention`, which depend on the present ones
  std::optional<meta::TierUse> tier;
  std::optional<u64> tier_after_seconds;
  RetentionWords retention;
  std::optional<std::string> tenant;
  bool dedupe_in_tenant = false;
  Result<meta::PolicySet> applied_to(const VolumeInfo& now) const;  // errors: invalid_argument
};

// Parsing, help, listings, the REST API's fields and tenants' rights all follow from these rows.
struct PolicyKey {
  enum Who : u8 { administrators, tenants_too };
  enum Clones : u8 { not_inherited, inherited };  // describes meta/history/catalog.cpp; a test compares them
  std::string_view key, syntax, help;
  Who who;
  Clones clones;
  // Errors: invalid_argument, perhaps without a text. The servers check the limits of the cluster.
  Result<void> (*parse)(std::string_view value, PolicyWords& out);
  std::string (*print)(const VolumeInfo& info);
  bool fixed_at_creation = false;
};
std::span<const PolicyKey> policy_keys();
const PolicyKey* find_policy_key(std::string_view key);  // nullptr if there is none

// Each word is KEY=VALUE. Errors: invalid_argument, which names the valid keys, or the key's values.
Result<PolicyWords> parse_policy(const std::vector<std::string>& words);

std::optional<meta::NameSync> name_sync_of(std::string_view text);  // "sync" or "fast"
std::optional<meta::PageCachePolicy> page_cache_named(std::string_view text);
std::string page_cache_name(meta::PageCachePolicy policy);

// The text for `create --help` and `set --help`.
std::string policy_help(bool of_a_new_volume);

}  // namespace claudefs::manage
