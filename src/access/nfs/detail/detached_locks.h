// Locks and share reservations whose client this gateway no longer serves. The cluster keeps them for a
// reclaim. docs/architecture/nfs.md
#pragma once

#include <deque>
#include <string_view>

#include "client/file_system.h"

namespace claudefs::access::nfs::detail {

// What happens to the locks of a client whose state ends.
enum class LockFate : u8 {
  release,  // it has closed the file or rebooted
  detach,   // it is about to reclaim them, so they still exclude others
  expire,   // it is unresponsive, so they stay only until somebody needs them
};

// The same at every gateway and in every release, and never 0.
u64 owner_identity(u64 client_identity, std::string_view owner);

class DetachedLocks {
 public:
  explicit DetachedLocks(runtime::Env& env) : env_(env) {}
  // Returns false if the caller must release the owner's locks.
  runtime::Task<bool> keep(client::FileSystem* files, InodeId inode, u64 owner, LockFate fate);
  runtime::Task<void> expire_due();  // call it every second

 private:
  struct Entry {
    client::FileSystem* files = nullptr;
    InodeId inode{};
    u64 owner = 0;
    runtime::Instant expires{};
  };
  runtime::Env& env_;
  std::deque<Entry> detached_;
};

}  // namespace claudefs::access::nfs::detail
