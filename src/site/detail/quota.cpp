#include "site/detail/quota.h"

#include "meta/quota.h"
#include "meta/service/trash_eviction.h"

namespace claudefs::site {
namespace {

i64 charged_bytes(u64 bytes) {
  constexpr u64 kStatBlock = 512;
  return static_cast<i64>((bytes + kStatBlock - 1) / kStatBlock * kStatBlock);
}

// A lower bound of what the trash gives back when the subject needs it.
Task<Result<meta::QuotaUse>> evictable_use(Replica* replica, meta::QuotaSubject subject) {
  meta::QuotaUse use;
  for (ShardId shard{}; shard.value < replica->shard_count; ++shard) {
    const meta::EvictableTrash trash =
        co_await replica->router.call(shard, meta::FindEvictableTrash(subject));
    for (const auto& file : trash.files) use += file.use;
  }
  co_return use;
}

bool exceeds(const meta::QuotaStateReply& quota, meta::QuotaUse use) {
  const auto is_over = [](i64 used, i64 hard, i64 soft, Hlc over_since) {
    return (hard != 0 && used > hard) || (soft != 0 && over_since != Hlc{} && used > soft);
  };
  const meta::QuotaLimits& limits = quota.limits;
  return is_over(use.bytes, limits.hard.bytes, limits.soft.bytes, quota.bytes_over_since) ||
         is_over(use.inodes, limits.hard.inodes, limits.soft.inodes, quota.inodes_over_since);
}

}  // namespace

Task<Result<bool>> fits_only_in_place_of(Replica* replica, meta::Inode old, Payer payer, u64 size) {
  using enum meta::QuotaKind;
  if (old.nlink != 1 || Payer(old.uid, old.gid, old.quota_directory) != payer) co_return false;
  const VolumeId id = replica->volume.id;
  std::vector<meta::QuotaSubject> subjects{{volume, id}, {user, id, payer.uid}, {group, id, payer.gid}};
  if (payer.directory != InodeId{}) subjects.push_back({directory, id, payer.directory.value});
  const meta::QuotaUse added{charged_bytes(size), 1}, freed{charged_bytes(old.allocated_bytes), 1};
  bool is_refused = false;
  while (!subjects.empty()) {
    const meta::QuotaSubject subject = subjects.back();
    subjects.pop_back();
    const meta::QuotaStateReply quota = co_await replica->router.call(
        meta::home_of(subject, replica->shard_count), meta::QuotaState(subject));
    if (quota.within != InodeId{}) subjects.push_back({directory, id, quota.within.value});
    if (!exceeds(quota, quota.use + added)) continue;
    const meta::QuotaUse evictable = co_await evictable_use(replica, subject);
    if (exceeds(quota, quota.use + added + -freed + -evictable)) co_return false;
    is_refused = true;
  }
  co_return is_refused;
}

}  // namespace claudefs::site
