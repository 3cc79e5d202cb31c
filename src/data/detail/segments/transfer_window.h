// Limits the bytes that one reader or writer has under way. More than its share of the network carries would
// only queue there: healthy nodes would look slow, and the calls that renew a session would come too late.
#pragma once

#include <map>
#include <memory>

#include "base/ids.h"
#include "runtime/sync.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {

struct WindowTimes {
  runtime::Duration queue;  // on a full line, a transfer takes about this long
  runtime::Duration hung;   // after this a transfer stops counting, so that it cannot block all others
};
inline constexpr WindowTimes kReadWindow{std::chrono::milliseconds(400), std::chrono::seconds(5)};
// A write is larger, and waits for a flush too.
inline constexpr WindowTimes kWriteWindow{std::chrono::seconds(1), std::chrono::seconds(10)};

// One reactor's access to a window.
class TransferWindow {
 public:
  // The window itself. The reactors of a client share one, as they share the network.
  class Line {
   public:
    explicit Line(WindowTimes times) : times_(times) {}

   private:
    friend TransferWindow;
    struct Transfer {
      u64 bytes = 0;
      runtime::Instant counts_until;
    };
    struct Waiter {
      u64 bytes = 0;
      runtime::Executor* executor = nullptr;
      std::shared_ptr<runtime::Event> admitted;
    };
    u64 arrived_lately(runtime::Instant now) const;

    const WindowTimes times_;
    runtime::ThreadLock lock_;
    std::map<u64, Waiter> waiters_;  // there are none without transfers
    std::map<u64, Transfer> transfers_;
    u64 next_number_ = 0;
    u64 under_way_ = 0;  // the bytes of `transfers_`
    u64 arrived_ = 0;    // arrived_lately() at `arrived_at_`
    runtime::Instant arrived_at_;
  };

  // The room of one transfer in the window. It is free again when this is destroyed.
  class [[nodiscard]] Slot {
   public:
    Slot() = default;
    Slot(std::shared_ptr<TransferWindow> window, u64 number) : window_(std::move(window)), number_(number) {}
    Slot(Slot&&) = default;
    ~Slot() {
      if (window_ != nullptr) window_->leave(number_);
    }

   private:
    std::shared_ptr<TransferWindow> window_;
    u64 number_ = 0;
  };

  TransferWindow(runtime::Executor& executor, WindowTimes times)
      : TransferWindow(executor, std::make_shared<Line>(times)) {}
  TransferWindow(runtime::Executor& executor, std::shared_ptr<Line> line)
      : executor_(executor), line_(std::move(line)) {}
  // Transfers enter in the order of their calls. Small ones do not wait.
  static runtime::Task<Slot> enter(std::shared_ptr<TransferWindow> window, u64 bytes);
  // The window is as large as what has arrived lately, so it does not hold a fast network back.
  void note_arrived(u64 bytes);

 private:
  u64 join(u64 bytes, std::shared_ptr<runtime::Event> admitted);
  std::optional<std::pair<u64, Line::Transfer>> oldest_before(u64 number);
  void admit(std::unique_lock<runtime::ThreadLock> lock);
  void leave(u64 number);

  runtime::Executor& executor_;
  std::shared_ptr<Line> line_;
};

}  // namespace claudefs::data
