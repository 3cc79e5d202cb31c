#include "meta/lock_holder.h"
#include "meta/service/lease_keeper.h"
#include "meta/session_volume.h"

namespace claudefs::meta {

runtime::Task<Result<Buffer>> LeaseKeeper::name_lock_holder(cluster::ShardRequest request) {
  const NameLockHolder op = co_await wire::decode<NameLockHolder>(request.body);
  if (led(request.shard) == nullptr) co_return fail(Errc::not_leader);
  const Buffer tested = co_await service_.machine(request.shard)
                            ->query(TestLock::kKind, wire::encode(TestLock{op.inode, op.lock}));
  const SetLockReply conflicts = co_await wire::decode<SetLockReply>(tested);
  const SessionId asking = request.id.session;
  for (const FileLock& other : conflicts.in_the_way) {
    const auto heard = heard_.find(other.session);
    if (heard != heard_.end() && other.session != asking && volume_of(other.session) == volume_of(asking))
      co_return wire::encode(NameLockHolder::Reply{heard->second.about.name});
  }
  co_return wire::encode(NameLockHolder::Reply{});
}

}  // namespace claudefs::meta
