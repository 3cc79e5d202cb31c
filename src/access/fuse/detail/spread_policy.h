// Decides whether the further reactors read /dev/fuse, or the main one. They pay off for large transfers, and
// for concurrent requests that loans answer. Any other request would only take a detour.
#pragma once

#include <linux/fuse.h>

#include "base/buffer.h"
#include "base/ids.h"

namespace claudefs::access::fuse::detail {

// True for a READ or WRITE whose copy costs far more than a message between reactors.
bool is_large_transfer(ByteSpan packet);

class SpreadPolicy {
 public:
  bool spreads() const { return spreads_; }
  void gather();  // for a while, which grows if it is needed again soon

  // Notes a request that the main reactor serves. True: call decide().
  bool note(ByteSpan packet);
  // `lent`: how many requests the further reactors have answered so far. `may_lend`: they could answer some.
  void decide(u64 lent, bool may_lend);

 private:
  struct Window {
    u64 large = 0, lendable = 0, other = 0;  // in units of a small request
    u64 thread_changes = 0;
  };
  Window window_;
  u32 last_thread_ = 0;
  u64 lent_ = 0;
  unsigned windows_to_skip_ = 0, backoff_ = 0;
  bool spreads_ = false;
};

}  // namespace claudefs::access::fuse::detail
