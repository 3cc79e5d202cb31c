#include "access/nfs/detail/detached_locks.h"

#include <fmt/format.h>

#include "codec/chunk_hash.h"

namespace claudefs::access::nfs::detail {

u64 owner_identity(u64 client_identity, std::string_view owner) {
  const std::string text = fmt::format("{:x} {}", client_identity, owner);
  return codec::hash_chunk(codec::DomainKey(), as_bytes(text)).prefix() | 1;
}

runtime::Task<bool> DetachedLocks::keep(client::FileSystem* files, InodeId inode, u64 owner, LockFate fate) {
  if (fate == LockFate::release) co_return false;
  if (!co_await files->detach_locks(inode, owner, fate == LockFate::expire).result()) co_return false;
  if (fate == LockFate::detach) detached_.push_back({files, inode, owner, env_.now() + meta::kLocksLeft});
  co_return true;
}

runtime::Task<void> DetachedLocks::expire_due() {
  while (!detached_.empty() && detached_.front().expires <= env_.now()) {
    const Entry due = detached_.front();
    const Result<void> done = co_await due.files->detach_locks(due.inode, due.owner, true).result();
    if (!done && is_retryable(done.error().code)) co_return;
    detached_.pop_front();
  }
}

}  // namespace claudefs::access::nfs::detail
