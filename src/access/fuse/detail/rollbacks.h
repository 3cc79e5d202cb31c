// Linux undoes a failed direct write with a truncation to its cached size, whose request is that of
// ftruncate(2). This tells which truncations are certainly a program's:
// docs/architecture/kernel.md#failed-writes.
#pragma once

#include <map>
#include <set>

#include "access/fuse/detail/request.h"
#include "access/fuse/kernel/cache.h"
#include "access/fuse/kernel_state.h"
#include "client/record_store.h"

namespace claudefs::access::fuse::detail {

class Rollbacks {
 public:
  Rollbacks(client::CacheAccess& client, KernelCache& kernel, client::RecordStore* records)
      : client_(client), kernel_(kernel), records_(records) {}

  void begin(const Request& request);
  void answer(u64 unique, bool has_failed);               // before the kernel gets the reply
  void note_flags(InodeId inode, u64 handle, u32 flags);  // of open(2)
  void note_lent_request(InodeId inode, u32 thread) { hints_.erase({inode, 0, thread}); }
  bool may_be_rollback(const Request& setattr) const;

  void add(const KernelState::RollbackHint& hint);

 private:
  struct UnderWay {
    InodeId inode{};
    u32 thread = 0;
    bool is_write = false;  // or else a SETATTR
  };
  void announce(const Request& request);
  void forget(const Request& release);

  client::CacheAccess& client_;
  KernelCache& kernel_;
  client::RecordStore* records_;
  std::map<KernelState::RollbackHint, client::Record> hints_;
  std::map<u64, UnderWay> under_way_;  // by the number of the request
};

}  // namespace claudefs::access::fuse::detail
