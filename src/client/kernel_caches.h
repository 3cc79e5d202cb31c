// What a kernel caches of this file system, and how to make it forget that. An access protocol implements
// this interface; the client library calls it when it gives back a lease.
#pragma once

#include <string>

#include "base/ids.h"
#include "runtime/env.h"
#include "runtime/task.h"

namespace claudefs::client {

inline constexpr runtime::Duration kNameTrusted = std::chrono::seconds(1);  // the max timeout of a name

class KernelCaches {
 public:
  virtual ~KernelCaches() = default;
  // Takes effect at once: the kernel's next use of the attributes asks us.
  virtual void forget_attributes(InodeId inode) = 0;
  // Drops the pages. Dirty ones come as writes before this ends. May wait for requests under way for this
  // inode.
  virtual runtime::Task<void> forget_content(InodeId inode) = 0;
  // The same for the pages from the one with the byte `from` on. More may be dropped.
  virtual runtime::Task<void> forget_end(InodeId inode, u64) { return forget_content(inode); }
  // After this the kernel's next use of the name asks us. May wait for requests under way in the directory.
  virtual runtime::Task<void> forget_name(InodeId parent, std::string name) = 0;
  // Drops the pages that a write has filled, before its reply. Returns false if this kernel cannot do that.
  virtual runtime::Task<bool> forget_written(InodeId /*inode*/, u64 /*offset*/, u64 /*length*/) {
    co_return false;
  }
};

}  // namespace claudefs::client
