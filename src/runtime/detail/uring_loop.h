// The event loop: one io_uring, one ready queue, one set of timers, one mailbox for other threads. Where the
// kernel refuses io_uring, EpollCalls does what the entries say, and everything above stays the same.
//
// Create, run and destroy it on one thread. All that an iteration submits goes to the kernel in one system
// call, which is also the one that waits. An idle loop sleeps in that call until the next timer.
//
// An Operation lives in the frame that awaits it. If that frame is destroyed while the kernel still has the
// operation, the destructor cancels the operation and waits for the kernel to release it. After that, the
// buffers, iovecs and paths of the frame may be freed. Operations on sockets and pipes are cancelled at once;
// a disk operation that has begun is waited for. Only a DeviceCommand may not be destroyed before its time.
#pragma once

#include <liburing.h>

#include <atomic>
#include <cstring>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "runtime/detail/epoll_calls.h"
#include "runtime/detail/mailbox.h"
#include "runtime/detail/zero_copy_sends.h"
#include "runtime/reactor.h"
#include "runtime/running_reactor.h"
#include "runtime/scope.h"

namespace claudefs::runtime::detail {

class UringLoop;

// One request in the kernel. `result` is what the system call would return: a count, or -errno.
class Operation {
 public:
  Operation() = default;
  Operation(const Operation&) = delete;
  Operation& operator=(const Operation&) = delete;
  ~Operation();
  bool in_flight() const { return in_ != nullptr; }

  int result = 0;
  u64 device_result = 0;  // of an NVMe command
  WaitNode node;

 protected:
  bool polls_first_ = false;  // a linked poll, tagged as the companion, comes before it
  bool device_ends_it_ = false;

 private:
  friend class UringLoop;
  UringLoop* in_ = nullptr;  // while in flight
  u64 tag_ = 0;              // the user_data of its entry
  Operation* previous_ = nullptr;
  Operation* next_ = nullptr;
};

// A command that a device keeps until it has something to say. No cancel ends it: only the device does, or
// the end of the loop. So it belongs to a task of UringLoop::device_tasks(), which the loop destroys last.
class DeviceCommand : public Operation {
 public:
  DeviceCommand() { device_ends_it_ = true; }
};

class UringLoop final : public Executor {
 public:
  // With `device_queues`, the ring has room for the commands of devices, if the kernel knows such rings.
  static Result<std::unique_ptr<UringLoop>> create(const ReactorOptions& options);
  // Cancels what is still in flight and waits for it. No coroutine is resumed any more.
  ~UringLoop() override;

  void post(WaitNode& node) override {
    CFS_CHECK(!is_sibling_of_running(id_));
    ready_.push_back(node);
  }
  void arm(TimerNode& node) override;
  void disarm(TimerNode& node) override;
  Instant now() const override;
  WallTime wall_now() const override;
  void post_remote(std::function<void()> work) override;
  // Like post_remote(). The task runs in the scope of spawn_into(), or is destroyed if there is none.
  void spawn_remote(Task<void> task);
  void spawn_into(Scope* scope) { remote_tasks_ = scope; }
  // The thread's CPU time without polling. Only one thread may ask, while the loop's thread lives.
  Duration busy_time();

  void belongs_to(UringLoop& main) { id_.main = &main; }  // makes it a further reactor of that process
  void run_until(const bool& done);

  // const int result = co_await loop.submit([&](io_uring_sqe* sqe) { io_uring_prep_...(sqe, ...); });
  // `prepare` is called once, within submit(). What the sqe points to must live in the awaiting frame.
  // submit(...).when(fd, POLLIN) starts only when the descriptor is ready.
  template <class Prepare>
  auto submit(Prepare prepare);
  // Asks the kernel to end `operation` early. It then completes with -ECANCELED, or with its normal result.
  void cancel(Operation& operation);

  bool has_zero_copy() const { return has_zero_copy_; }
  // Like sendmsg(). `message` points into the pieces of `send`, which the loop keeps while the kernel needs
  // them.
  Task<int> send_zero_copy(int socket, msghdr message, unsigned flags, ZeroCopySends::Send send);
  bool holds_send_buffers() const { return !zero_copy_.empty(); }

  bool on_io_uring() const { return epoll_ == nullptr; }
  bool takes_device_commands() const;
  // Submits `command`; `prepare` gets an empty entry. The task that owns the command sets the handle of
  // command.node before it lets the loop go on.
  template <class Prepare>
  void start(DeviceCommand& command, Prepare prepare);
  // For tasks that own device commands. They may outlive whoever uses the device.
  Scope& device_tasks() { return *device_tasks_; }
  // Passes on what is submitted, without waiting for the end of the turn. What the kernel says to it at once
  // has been dealt with after a yield().
  void submit_now();

 private:
  friend class Operation;
  template <class Prepare>
  friend class Submission;

  UringLoop() {
    background_.emplace(*this);
    device_tasks_.emplace(*this);
  }
  io_uring_sqe* next_sqe() { return io_uring_get_sqe(&ring_); }
  void reserve_sqes(unsigned count);  // in one batch, so that links stay together
  void track(Operation& operation, io_uring_sqe* sqe);
  void tag_companion(Operation& operation, io_uring_sqe* sqe);
  void forget(Operation& operation);
  void finish(Operation& operation, int result);
  void abandon(Operation& operation);
  void drain_zero_copy();
  void fire_due_timers();
  void run_ready();
  void enter();
  bool comes_at_once();
  void reap();
  void take_remote();
  Task<void> watch_mailbox();

  ReactorId id_{this, this};
  io_uring ring_{};
  bool ring_open_ = false;
  std::unique_ptr<EpollCalls> epoll_;  // in place of the ring, where there is none
  bool has_zero_copy_ = false;
  ZeroCopySends zero_copy_;
  bool polls_briefly_ = false;
  unsigned sleeps_first_ = 0;       // so many waits will not begin with a poll
  unsigned missed_ = 1;             // grows with each poll in vain
  std::int64_t crowded_until_ = 0;  // on CLOCK_MONOTONIC: polls do not yield before
  clockid_t cpu_clock_ = CLOCK_THREAD_CPUTIME_ID;
  std::atomic<std::int64_t> polled_ = 0;  // nanoseconds
  Duration reported_busy_{};
  Mailbox mailbox_;
  std::vector<Mailbox::Item> taken_;  // a member only to keep its capacity
  Scope* remote_tasks_ = nullptr;

  WaitList ready_;
  std::map<std::pair<Instant, u64>, TimerNode*> timers_;
  u64 timer_sequence_ = 0;
  Operation* in_flight_ = nullptr;
  std::optional<Scope> background_;
  std::optional<Scope> device_tasks_;
};

template <class Prepare>
class Submission : public Operation {
 public:
  Submission(UringLoop& loop, Prepare prepare) : loop_(loop), prepare_(std::move(prepare)) {}
  Submission& when(int descriptor, unsigned events) {
    poll_descriptor_ = descriptor;
    poll_events_ = events;
    return *this;
  }
  bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<> h) {
    node.handle = h;
    if (!loop_.on_io_uring()) {
      io_uring_sqe entry{};
      prepare_(&entry);
      loop_.track(*this, &entry);
      loop_.epoll_->begin(*this, entry);
      return;
    }
    loop_.reserve_sqes(2);
    if (poll_descriptor_ >= 0) {
      io_uring_sqe* poll = loop_.next_sqe();
      io_uring_prep_poll_add(poll, poll_descriptor_, poll_events_);
      poll->flags |= IOSQE_IO_LINK;
      loop_.tag_companion(*this, poll);
      polls_first_ = true;
    }
    io_uring_sqe* sqe = loop_.next_sqe();
    prepare_(sqe);
    loop_.track(*this, sqe);
  }
  int await_resume() const noexcept { return result; }

 private:
  UringLoop& loop_;
  Prepare prepare_;
  int poll_descriptor_ = -1;
  unsigned poll_events_ = 0;
};

template <class Prepare>
void UringLoop::start(DeviceCommand& command, Prepare prepare) {
  reserve_sqes(1);
  io_uring_sqe* sqe = next_sqe();
  std::memset(sqe, 0, 2 * sizeof(io_uring_sqe));  // the ring has entries of double size
  prepare(sqe);
  track(command, sqe);
}

template <class Prepare>
auto UringLoop::submit(Prepare prepare) {
  return Submission<Prepare>(*this, std::move(prepare));
}

}  // namespace claudefs::runtime::detail
