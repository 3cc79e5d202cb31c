#include "client/detail/shares.h"

namespace claudefs::client {
namespace {

template <class Op>
Task<Result<meta::ShareReply>> send_share_command(State& state, Op op) {
  meta::ShareReply reply;
  {
    const LeaseCache::OwnChange change(state.leases, op.inode);
    reply = co_await state.session.command(op.inode.shard(), op);
  }
  (void)state.files.present(reply.inode);
  co_return reply;
}

}  // namespace

Task<Result<void>> check_share(State& state, InodeId inode, u8 access) {
  const meta::CheckShare check{inode, access};
  const meta::ShareReply reply = co_await send_share_command(state, check);
  if (reply.granted) co_return Result<void>();
  co_return fail(Errc::access_denied, "an NFS client has the file open and denies this access");
}

Task<Result<bool>> FileSystem::reserve_share(InodeId inode, ShareReservation wanted) {
  State& state = *state_;
  const meta::ReserveShare reserve{inode,         wanted.owner, wanted.identity,
                                   wanted.access, wanted.deny,  wanted.reclaim};
  const runtime::Instant deadline = state.env.now() + meta::kReclaimTimeout;
  for (;;) {
    const meta::ShareReply reply = co_await send_share_command(state, reserve);
    if (!reply.retry || state.env.now() >= deadline) co_return reply.granted;
    if (co_await state.stopping.wait_until(state.env.now() + std::chrono::milliseconds(500))) co_return false;
  }
}

Task<Result<void>> FileSystem::detach_locks(InodeId inode, u64 owner, bool expired) {
  State& state = *state_;
  const meta::DetachLocks detach{inode, owner, expired};
  co_await state.session.command(inode.shard(), detach);
  const FilePtr file = state.files.find(inode);
  if (file == nullptr) co_return Result<void>();
  // Closing the handles must not release them.
  auto& through = file->locks.taken_through;
  for (auto at = through.lower_bound({owner, HandleId{}}); at != through.end() && at->first == owner;) {
    if (const Result<Handle*> handle = state.files.find_handle(at->second))
      (*handle)->lock_owners.erase({owner, false});
    at = through.erase(at);
  }
  co_return Result<void>();
}

}  // namespace claudefs::client
