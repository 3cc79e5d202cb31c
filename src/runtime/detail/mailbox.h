// The work that other threads send to an event loop. Only waking a sleeping loop takes a system call.
#pragma once

#include <atomic>
#include <functional>
#include <vector>

#include "base/result.h"
#include "runtime/detail/descriptor.h"
#include "runtime/task.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime::detail {

class alignas(64) Mailbox {  // senders write to no cache line of the loop's own state
 public:
  struct Item {
    std::function<void()> work;
    Task<void> task;  // if there is no work
  };

  Mailbox() = default;
  ~Mailbox();
  Mailbox(const Mailbox&) = delete;
  Mailbox& operator=(const Mailbox&) = delete;

  void post(Item item);  // on any thread

  // The others are for the loop.
  Result<void> open();
  int signal() const { return signal_.get(); }  // an eventfd, which becomes readable to end a sleep
  bool has_items() const { return has_items_; }
  void take(std::vector<Item>& empty);
  // False if there are items, so the loop must not sleep. Call end_sleep() in both cases.
  bool begin_sleep() {
    asleep_ = true;
    return !has_items_;
  }
  void end_sleep() { asleep_.store(false, std::memory_order_relaxed); }

 private:
  ThreadLock lock_;
  std::vector<Item> items_;
  // Each side sets its flag and then reads the other's, so at least one of them sees both.
  std::atomic<bool> has_items_ = false;
  std::atomic<bool> asleep_ = false;
  std::atomic<unsigned> waking_ = 0;  // senders that still use `signal_`, though their item may have run
  Descriptor signal_;
};

}  // namespace claudefs::runtime::detail
