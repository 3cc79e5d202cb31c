// A zero-copy send completes twice. Its result resumes the sender. Its notification follows when TCP no
// longer needs the bytes, which can be long after the sender and its socket are gone. So the loop owns the
// buffers.
#pragma once

#include <liburing.h>

#include <atomic>
#include <map>
#include <memory>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"

namespace claudefs::runtime::detail {

class Operation;

// One per connection. Atomic, because a notification can arrive after the connection has changed reactors.
class ZeroCopyPolicy {
 public:
  bool applies_to(const msghdr& message) const;
  void fall_back();

 private:
  std::atomic<bool> enabled_ = true;
};

class ZeroCopySends {
 public:
  struct Send {
    std::vector<Buffer> pieces;
    std::shared_ptr<ZeroCopyPolicy> policy;
    Operation* sender = nullptr;  // until the result
    int result = 0;
  };

  // `ring` must be idle. This can leave a completion with the tag 0.
  static bool probe(io_uring& ring);
  static void prepare(io_uring_sqe* sqe, int socket, const msghdr& message, unsigned flags);
  static bool owns(u64 tag) { return (tag & kTagBit) != 0; }

  ZeroCopySends() = default;
  ZeroCopySends(const ZeroCopySends&) = delete;
  ZeroCopySends& operator=(const ZeroCopySends&) = delete;
  ~ZeroCopySends();

  u64 add(Send send);  // returns the tag for its entry
  // Returns the sender for a result, and null for a notification.
  Operation* complete(const io_uring_cqe& cqe);
  bool empty() const { return sends_.empty(); }

 private:
  static constexpr u64 kTagBit = 2;  // not set in the address of an Operation
  std::map<u64, Send> sends_;
  u64 last_tag_ = kTagBit;
};

}  // namespace claudefs::runtime::detail
