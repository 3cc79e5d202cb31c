// The notifications that change the kernel's caches. Each makes Linux ignore the attributes in all replies to
// earlier requests about that inode.
#pragma once

#include <string>

#include "access/fuse/kernel/revoked_names.h"
#include "base/ids.h"
#include "runtime/task.h"

namespace claudefs::access::fuse {

inline constexpr u16 kMaxBackgroundRequests = 128;  // that the kernel sends at a time

class Notifier {
 public:
  virtual ~Notifier() = default;
  // Takes effect before later replies and catch_up().
  virtual void invalidate_attributes(InodeId inode) = 0;
  // The same for all that a dead process has given to the kernel.
  virtual runtime::Task<void> invalidate_all_attributes() { co_return; }
  virtual runtime::Task<void> invalidate_directories() { co_return; }  // those that the first has left out
  // A `length` of 0 means up to the end. It waits for locked pages, and writes dirty ones back.
  virtual runtime::Task<void> invalidate_pages(InodeId inode, u64 offset, u64 length) = 0;
  // Raises the file's size if it is smaller, and changes no page. It may wait for the last one.
  virtual runtime::Task<void> raise_size(InodeId inode, u64 size) = 0;
  // A raise_size() that the kernel has not read yet then has no effect. It still has to be awaited.
  virtual void withdraw_raise(InodeId) {}
  // It waits for the directory's lock.
  virtual runtime::Task<void> invalidate_name(InodeId parent, std::string name) = 0;
  // While a request holds the directory's lock, takes the names back without it, as far as that is possible.
  virtual void revalidate_names(RevokedNamesPtr /*names*/) {}
  // Where several reactors reply, a notification waits for their replies, and later replies wait for it. This
  // waits until the kernel has all that came before.
  virtual runtime::Task<void> catch_up() { co_return; }
};

}  // namespace claudefs::access::fuse
