#include "client/detail/leases/range_leases.h"

#include "meta/nfs_locks.h"

namespace claudefs::client {
namespace {

constexpr int kRangeAttempts = 8;
constexpr runtime::Duration kRangeBackoff = std::chrono::milliseconds(200);
constexpr runtime::Duration kKeepAliveWait = std::chrono::milliseconds(5);

}  // namespace

// A lock, a share check and the attributes in each reply of an NFS gateway would all recall the lease at
// once.
bool RangeLeases::should_use(const OpenFile& file) const {
  if (!file.range_lease.held && !write_leases_.is_shared(file.id())) return false;
  const Common& common = session_.common();
  return session_.level() >= meta::kRangeLeaseLevel && session_.may_buffer() && file.writers != 0 &&
         file.range_lease.useful && !file.locks.taken && !common.options.leaves_locks &&
         !meta::may_deny(file.attributes, meta::kShareWrite) &&
         leases_.granted(file.id()) != LeaseMode::write && common.env.now() >= file.range_lease.not_before;
}

const ShardLeaders::Leader* RangeLeases::trusted_leader(const OpenFile& file) const {
  const ShardLeaders::Leader* leader = leaders_.find(file.id().shard());
  const bool trusted =
      leader != nullptr && !leader->reclaiming && session_.common().env.now() < leader->trusted_until;
  return trusted ? leader : nullptr;
}

bool RangeLeases::covers(const OpenFile& file, meta::ByteRange range) const {
  const OpenFile::RangeLease& lease = file.range_lease;
  return lease.held && !lease.is_blocked() && lease.held->covers(range) && trusted_leader(file) != nullptr;
}

Task<bool> RangeLeases::acquire(FilePtr file, meta::ByteRange range, WritePattern pattern) {
  if (covers(*file, range)) co_return true;
  if (!should_use(*file)) co_return false;
  for (int attempt = 0; attempt < kRangeAttempts && should_use(*file); ++attempt) {
    while (file->range_lease.is_blocked()) co_await file->write_back.moved.wait();
    meta::AcquireRanges op{file->id(), range, pattern.predict()};
    if (!co_await request(file, std::move(op))) {
      file->range_lease.not_before = session_.common().env.now() + kRangeBackoff;
      break;
    }
    if (covers(*file, range)) co_return true;
  }
  co_return false;
}

// Returns false if another attempt is useless.
Task<bool> RangeLeases::request(FilePtr file, meta::AcquireRanges op) {
  OpenFile::RangeLease& lease = file->range_lease;
  const u64 recalls = lease.recalls;
  const Result<meta::AcquireRanges::Reply> reply = co_await session_.ask(file->id().shard(), std::move(op));
  if (!reply || reply->term == Term{}) co_return false;
  if (reply->shared) write_leases_.written_elsewhere(file->id());
  if (lease.recalls != recalls) co_return true;  // the leader may have taken the grant back
  // A closed file hears of no recall. Bytes of a write lease are not within these ranges.
  if (file->handles == 0 || (!lease.held && file->is_buffered())) co_return false;
  // A grant of any other leader would be missing in the next reclaim.
  const ShardLeaders::Leader* leader = trusted_leader(*file);
  if (leader == nullptr || leader->term != reply->term) {
    leaders_.hurry();
    co_await session_.common().env.executor().sleep(kKeepAliveWait);
    co_return true;
  }
  if (!lease.held) lease.held.emplace();
  for (const meta::ByteRange range : reply->ranges) lease.held->add(range);
  lease.shared = reply->shared;
  file->learn(reply->inode);
  session_.server_clock().saw(reply->inode.changed);
  co_return true;
}

}  // namespace claudefs::client
