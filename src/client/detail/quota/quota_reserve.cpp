// Reserves quota for buffered bytes: docs/architecture/quotas.md.
#include "client/detail/quota/quota_reserve.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/quota.h"

namespace claudefs::client {
namespace {

constexpr u64 kRounding = 512;  // charges are in blocks of this size
constexpr u64 kAheadFirst = 64_KiB;
constexpr u64 kAheadMost = 16_MiB;

i64 blocks(u64 bytes) { return static_cast<i64>((bytes + kRounding - 1) / kRounding * kRounding); }

}  // namespace

bool QuotaReserve::is_enough(const OpenFile& file, u64 bytes) {
  if (CFS_MUTANT(client_buffers_beyond_quota)) return true;
  const ShardId shard = file.id().shard();
  if (leaders_.limited_at(shard) == meta::Hlc{}) return true;
  // The attributes may be older than a quota of a directory above, so check when they were charged.
  if (file.quota.charged_as_of == leaders_.limited_at(shard) &&
      allowances_.has_any_bytes(shard, meta::payers_of(file.attributes)))
    return true;
  if (file.quota.as_of != leaders_.limited_at(shard) && !CFS_MUTANT(client_reserve_outlives_limits))
    return false;
  return file.buffered_bytes() + bytes + kRounding <= file.quota.bytes;
}

Task<Result<bool>> QuotaReserve::reserve(FilePtr file, u64 bytes, CommitAll commit_all) {
  auto lock = co_await file->quota.lock.lock();
  const runtime::Instant began = session_.common().env.now();
  bool flushed = false;
  while (!is_enough(*file, bytes)) {
    // Bytes that were buffered before anybody had a limit: commit them.
    if (file->buffered_bytes() > file->quota.bytes) {
      co_await commit_all();
      continue;
    }
    const ShardId shard = file->id().shard();
    if (file->quota.bytes != 0 && file->quota.as_of != leaders_.limited_at(shard)) {
      // Bytes that were buffered under older limits: commit them, then reserve anew.
      co_await commit_all();
      co_await give_back(file);
      continue;
    }
    if (co_await set_aside(file, bytes)) continue;
    if (file->quota.taken) {  // there is no more of that kind
      if (file->has_dirty_bytes()) co_await commit_all();
      file->quota.taken.end();
      file->quota.bytes = 0;
    }
    meta::ReserveQuota op;
    op.inode = file->id();
    op.least = file->buffered_bytes() + bytes + kRounding - file->quota.bytes;
    op.most = op.least + file->quota.ahead;
    const SessionId used = session_.id();
    const meta::Hlc as_of = leaders_.limited_at(shard);
    const meta::Payers payers = meta::payers_of(file->attributes);
    Recorder& recorder = session_.common().recorder;
    if (recorder && !file->quota.record && !CFS_MUTANT(recovery_keeps_quota))
      file->quota.record = recorder.store().put(RecordKind::quota_reserve, file->id().value);
    const Result<meta::ReserveQuotaReply> reply = co_await session_.command(shard, std::move(op)).result();
    if (!reply && reply.error().code == Errc::quota_exceeded) {
      file->quota.may_be_there = true;
      if (flushed || !file->has_dirty_bytes()) co_return false;
      // Commit everything else, so that the next write is alone in its commit and the shard can decide about
      // it.
      flushed = true;
      co_await commit_all();
      continue;
    }
    if (!reply) {
      const bool again = co_await session_.may_try_again(began, reply.error());
      if (!again) co_return fail(reply.error());
      continue;
    }
    file->quota.may_be_there |= reply->limited;
    // Either session may hold these bytes, so do not count them. If the new one does, release() gives
    // them back.
    if (!session_.is_current(used)) continue;
    if (!reply->limited && as_of == leaders_.limited_at(shard)) {
      allowances_.note_any_bytes(shard, payers);
      file->quota.charged_as_of = as_of;
    }
    file->quota.bytes += reply->bytes;
    file->quota.as_of = as_of;
    file->quota.ahead = std::min(kAheadMost, std::max(kAheadFirst, 2 * file->quota.ahead));
  }
  co_return true;
}

// Of what is set aside for many files, if this client may do so. Then the shard need not be asked for each.
Task<bool> QuotaReserve::set_aside(FilePtr file, u64 bytes) {
  const ShardId shard = file->id().shard();
  const bool may_use = session_.names() == NameSync::fast && (file->quota.taken || file->quota.bytes == 0) &&
                       file->quota.charged_as_of == leaders_.limited_at(shard);
  if (!may_use) co_return false;
  const meta::Payers payers = meta::payers_of(file->attributes);
  if (!file->has_dirty_bytes()) {
    file->quota.taken = Allowances::Taken(allowances_, shard, payers);
    file->quota.bytes = 0;
  }
  const u64 lacks = file->buffered_bytes() + bytes + kRounding - file->quota.bytes;
  const i64 wanted = static_cast<i64>(lacks);
  if (!file->quota.taken.add(wanted)) {
    if (!co_await allowances_.get(shard, payers, {wanted, 0})) co_return false;
    if (!file->quota.taken.add(wanted)) co_return false;
  }
  file->quota.bytes += lacks;
  file->quota.as_of = leaders_.limited_at(shard);
  co_return true;
}

void QuotaReserve::use(OpenFile& file, u64 bytes, const Inode& after) {
  if (file.quota.taken) {
    const bool others_pay = meta::payers_of(after) != meta::payers_of(file.attributes);
    const i64 grown = blocks(after.allocated_bytes) - blocks(file.attributes.allocated_bytes);
    if (!others_pay)
      file.quota.taken.spend(std::clamp<i64>(grown, 0, blocks(bytes)));  // others may write too
    file.quota.bytes -= std::min(file.quota.bytes, bytes);
    if (file.buffered_bytes() > bytes) return;
    file.quota.taken.end();
    file.quota.bytes = 0;
    return;
  }
  if (!file.quota.may_be_there) return;
  file.quota.is_exact &= after.allocated_bytes == file.attributes.allocated_bytes + bytes;
  file.quota.bytes -= std::min(file.quota.bytes, bytes);
  // The shard drops a rest that is smaller than a block, and `reserved` may be a block more than the shard
  // has.
  if (file.quota.bytes >= 2 * kRounding) return;
  file.quota.bytes = 0;
  if (file.quota.is_exact) file.quota.may_be_there = false;
}

Task<void> QuotaReserve::release(FilePtr file) {
  auto lock = co_await file->quota.lock.lock();
  if (file->quota.may_be_there && !file->has_dirty_bytes()) co_await give_back(file);
}

bool QuotaReserve::is_set_aside(const OpenFile& file) const {
  return file.quota.taken || leaders_.limited_at(file.id().shard()) == meta::Hlc{};
}

Task<void> QuotaReserve::give_back(FilePtr file) {
  file->quota.bytes = 0;
  file->quota.taken.end();
  if (!file->quota.may_be_there) co_return;
  file->quota.may_be_there = false;
  file->quota.is_exact = true;
  meta::ReserveQuota op;
  op.inode = file->id();
  op.release = true;
  // If this fails, the shard learns of it when the session ends.
  (void)co_await session_.command(file->id().shard(), std::move(op)).result();
}

}  // namespace claudefs::client
