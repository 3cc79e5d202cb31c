// The threads whose last direct write has failed, and the handles whose writes can fail without a request.
// Linux may follow such a write with a truncation to its cached size, which looks like ftruncate(2):
// docs/architecture/kernel.md#failed-writes.
#pragma once

#include <map>

#include "access/fuse/detail/request.h"
#include "access/fuse/kernel_state.h"
#include "client/file_system.h"
#include "client/record_store.h"

namespace claudefs::access::fuse::detail {

class FailedWrites {
 public:
  FailedWrites(client::FileSystem& fs, client::RecordStore* records) : fs_(fs), records_(records) {}

  void begin(const Request& request);
  void answer(u64 unique, bool has_failed);               // before the kernel gets the reply
  void note_flags(InodeId inode, u64 handle, u32 flags);  // of open(2)
  bool is_direct(const Request& setattr) const;
  // Set if this SETATTR may be such a truncation.
  std::optional<client::KernelSize> before(const Request& setattr) const;

  std::vector<KernelState::Writer> writers() const;
  void restore(const KernelState::Writer& writer) { add(writer, {}); }

 private:
  struct Failure {
    client::KernelSize size;
    client::Record record;
  };
  struct UnderWay {
    KernelState::Writer writer;
    bool is_write = false;  // or else a request that ends the writer's failure
  };
  void add(const KernelState::Writer& writer, client::KernelSize size);
  void forget(const Request& request);

  client::FileSystem& fs_;
  client::RecordStore* records_;
  std::map<KernelState::Writer, Failure> failures_;
  std::map<u64, UnderWay> under_way_;  // by the number of the request
};

}  // namespace claudefs::access::fuse::detail
