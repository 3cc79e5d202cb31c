// Reads quotas together with the defaults, and changes many at once: docs/quotas.md.
#pragma once

#include <functional>
#include <map>

#include "client/quota.h"
#include "meta/quota_changes.h"
#include "meta/soft_quotas.h"

namespace claudefs::manage {

inline constexpr u64 kMaxGraceSeconds = u64{3650} * 86'400;

// The kinds as users name them, such as "user" and "default-user". The id is 0, or that of a default.
std::optional<meta::QuotaSubject> subject_of_kind(std::string_view name);
std::string_view kind_name_of(const meta::QuotaSubject& subject);

inline bool is_limited(const meta::QuotaLimits& limits) {
  return limits.limits_bytes() || limits.limits_inodes();
}

struct QuotaBook {
  std::optional<meta::QuotaLimits> own_limits(const meta::QuotaSubject& subject) const;

  client::QuotaTable table;  // with the limits in force; each default has a line too
  std::map<meta::QuotaSubject, meta::QuotaLimits> own;
};
runtime::Task<Result<QuotaBook>> read_quota_book(cluster::Router& router);
// Its table has only this subject. `own` also has the default of its kind.
runtime::Task<Result<QuotaBook>> read_one_quota(cluster::Router& router, meta::QuotaSubject subject);

// Returns when all changes are in force. Errors: those of meta::ChangeQuotas; unavailable, if they are
// recorded but some shards have not applied them.
runtime::Task<Result<void>> change_quotas(runtime::Env& env, cluster::Router& router,
                                          std::vector<meta::QuotaChange> changes);

runtime::Task<Result<std::vector<meta::ListSoftQuotas::Row>>> read_soft_quotas(runtime::Env& env,
                                                                               cluster::Router& router);

}  // namespace claudefs::manage
