#include "meta/detail/owner_quotas.h"

#include "meta/commands.h"
#include "meta/detail/quota.h"

namespace claudefs::meta {

QuotaLimits limits_in_force(const ReadContext& home, const QuotaSubject& subject, const QuotaLimits& own) {
  if (metering_for(own).any() || !may_follow_default(subject)) return own;
  const QuotaLimits defaults = load_owners(home, subject).defaults;
  return metering_for(defaults).any() && !home.get(owner_table_key(OwnerTable::exempt, subject)) ? defaults
                                                                                                 : own;
}

void store_own_limits(ApplyContext& home, const QuotaSubject& subject, const QuotaLimits& limits,
                      bool exempts) {
  std::string exempt = owner_table_key(OwnerTable::exempt, subject);
  if (exempts && !metering_for(limits).any() && may_follow_default(subject))
    home.put(std::move(exempt), "");
  else if (home.get(exempt))
    home.remove(std::move(exempt));
  QuotaLimitRecord record = load_limit(home, subject);
  record.limits = limits;
  record.version = home.hlc();
  const QuotaUse soft = limits_in_force(home, subject, record.limits).soft;
  if (soft.bytes == 0) record.bytes_over_since = {};
  if (soft.inodes == 0) record.inodes_over_since = {};
  store_limit(home, subject, record);
}

void announce_limits(ApplyContext& home, const QuotaSubject& subject, const QuotaLimits& limits,
                     InodeId within) {
  store_own_limits(home, subject, limits, false);
  // `within` may have been found to be another directory meanwhile. Take the nearer of the two.
  const InodeId known = load_quota(home, subject).within;
  const bool is_nearer = is_within(home, subject.volume, known, within);
  const Metering own = metering_for(limits);
  const LimitSubject message{subject, own.bytes, own.inodes, home.hlc(), is_nearer ? known : within};
  for (u16 shard = 0; shard < home.shard_count(); ++shard) home.emit(ShardId{shard}, message);
}

}  // namespace claudefs::meta
