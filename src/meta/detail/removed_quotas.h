// The limits of removed directories, at their home shard.
#pragma once

#include <optional>

#include "meta/detail/keys.h"
#include "meta/removed_quotas.h"
#include "meta/shard_service.h"
#include "meta/trash.h"

namespace claudefs::meta {

struct RemovedQuotaRecord {
  QuotaSubject subject;
  Time born;     // 0: not known; then it is of any directory with this id that was born before `removed`
  Time removed;  // or later, if `born` is not known
  QuotaLimits limits;
  static auto fields(auto& self) { return field_list(self.subject, self.born, self.removed, self.limits); }
};

inline std::string removed_quotas_key() { return Key(Table::machine).text("L").take(); }
inline std::string removed_quota_key(const QuotaSubject& subject, Time born) {
  Key key(Table::machine);
  key.text("L").be64(subject.volume.value).be64(subject.id);
  return key.be64(static_cast<u64>(born.seconds)).be64(born.nanoseconds).take();
}

inline bool has_limits(const QuotaLimits& limits) { return limits.limits_bytes() || limits.limits_inodes(); }

// Retires what a removed directory has left under the subject's id, if no message has done that yet.
// `within`: a new directory with this id is about to get a quota, inside that quota directory.
runtime::Task<Result<void>> retire_stale_quota(ShardService* service, ShardId home, QuotaSubject subject,
                                               std::optional<InodeId> within = {});
runtime::Task<Result<Buffer>> restore_quota(NamespaceService& leader, Asked<RestoreQuota> asked);
// Leader task.
runtime::Task<void> clean_up_removed_quotas(ShardService* service, ShardId shard, TrashPolicy trash);

}  // namespace claudefs::meta
