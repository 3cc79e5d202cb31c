#include "client/detail/files/shares.h"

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
  co_return fail(Errc::access_denied, "an NFS or SMB client has the file open and denies this access");
}

bool holds_share(State& state, HandleId handle) {
  const Result<Handle*> found = state.files.find_handle(handle);
  return found && (*found)->lock_owners.contains(share_owner(handle));
}

Task<Result<void>> check_write_share(State& state, InodeId inode, HandleId handle) {
  const FilePtr file = state.files.find(inode);
  if (file != nullptr && needs_share_check(state, file->attributes, meta::kShareWrite) &&
      !holds_share(state, handle))
    co_await check_share(state, inode, meta::kShareWrite);
  co_return Result<void>();
}

Task<void> release_share(State& state, HandleId handle) {
  const Result<Handle*> found = state.files.find_handle(handle);
  if (!found || (*found)->lock_owners.erase(share_owner(handle)) == 0) co_return;
  (*found)->unlocking.insert(share_owner(handle));
  const meta::ReserveShare none{.inode = (*found)->file->id(), .owner = share_owner(handle).first};
  while (!state.stopping.is_set()) {
    const Result<meta::ShareReply> done = co_await send_share_command(state, none);
    if (done || !is_retryable(done.error().code)) break;
  }
  if (const Result<Handle*> still = state.files.find_handle(handle))
    (*still)->unlocking.erase(share_owner(handle));
  state.recorder.handle_changed(handle);
}

Task<Result<bool>> FileSystem::set_share_mode(HandleId handle, u8 access, u8 deny) {
  State& state = *state_;
  co_await release_share(state, handle);
  Handle* const found = co_await state.files.find_handle(handle);
  const InodeId inode = found->file->id();
  state.files.note_lock(*found->file);
  if (deny != 0) {
    found->lock_owners.insert(share_owner(handle));  // first, because the reply may be lost
    state.recorder.handle_changed(handle);
    const ShareReservation wanted{.owner = share_owner(handle).first, .access = access, .deny = deny};
    const Result<bool> granted = co_await reserve_share(inode, wanted).result();
    if (granted.value_or(false)) co_return true;
    co_await release_share(state, handle);
    if (granted || (granted.error().code != Errc::unsupported && granted.error().code != Errc::read_only))
      co_return granted;
  }
  if (access == 0 || !meta::may_deny(co_await get_attributes(inode), access)) co_return true;
  const meta::CheckShare check{inode, access};
  co_return (co_await send_share_command(state, check)).granted;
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
