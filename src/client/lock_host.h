// The machine whose programs take locks through this client. A protocol with a kernel in front implements it.
#pragma once

#include "meta/lock_messages.h"
#include "runtime/task.h"

namespace claudefs::client {

class LockHost {
 public:
  virtual ~LockHost() = default;
  // Linux returns from close(2) before the file system hears that the descriptor was the last one. This waits
  // until FileSystem::release() has been called for all earlier closes of `file`. False: it cannot tell now.
  virtual runtime::Task<bool> await_closes(InodeId file) = 0;
  // Leaves out what it does not know, as after the process has ended.
  virtual runtime::Task<meta::LockUser> describe_process(u32 pid) = 0;
};

}  // namespace claudefs::client
