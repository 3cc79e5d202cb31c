#include "runtime/detail/uring_loop.h"

#include <fmt/format.h>
#include <pthread.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstring>
#include <thread>

#include "base/log.h"
#include "runtime/cpus.h"
#include "runtime/detail/cpu_mask.h"

namespace claudefs::runtime::detail {
namespace {

// The low bit of user_data marks a companion (a linked poll). 0 marks an operation that nobody waits for.
constexpr u64 kCompanion = 1;
u64 tag_of(const Operation& operation) { return reinterpret_cast<u64>(&operation); }

std::int64_t read_clock(clockid_t clock) {
  timespec at{};
  clock_gettime(clock, &at);
  return at.tv_sec * 1'000'000'000LL + at.tv_nsec;
}

// Device commands need entries of double size. With deferred work, the kernel writes to their buffers only
// while this thread is in io_uring_enter.
constexpr unsigned kForDevices = IORING_SETUP_SQE128 | IORING_SETUP_CQE32 | IORING_SETUP_DEFER_TASKRUN;
// The kernel leaves its work to this thread, and says in the ring's memory that there is some.
constexpr unsigned kTellsOfWork = IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG;

int open_ring(unsigned entries, bool device_commands, io_uring& ring) {
  // If the running kernel does not know a flag, the call fails with EINVAL. So ask for fewer flags each time.
  if (device_commands && io_uring_queue_init(entries, &ring,
                                             kForDevices | kTellsOfWork | IORING_SETUP_SINGLE_ISSUER |
                                                 IORING_SETUP_COOP_TASKRUN | IORING_SETUP_CLAMP) == 0)
    return 0;
  constexpr unsigned kWishes[] = {IORING_SETUP_SINGLE_ISSUER | kTellsOfWork | IORING_SETUP_COOP_TASKRUN,
                                  IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN,
                                  IORING_SETUP_COOP_TASKRUN, 0};
  int status = -EINVAL;
  for (const unsigned wish : kWishes) {
    status = io_uring_queue_init(entries, &ring, wish | IORING_SETUP_CLAMP);
    if (status != -EINVAL) break;
  }
  return status;
}

// Linux counts a thread that sleeps in io_uring as waiting for a disk, so `top` would show an idle process as
// a whole core of iowait. Linux 6.15 has a flag against that, which older versions of liburing cannot pass.
int submit_and_sleep(io_uring& ring, Duration most) {
  constexpr unsigned kKnowsNoIowait = 1u << 17;  // IORING_FEAT_NO_IOWAIT
  constexpr unsigned kNoIowait = 1u << 7;        // IORING_ENTER_NO_IOWAIT
  __kernel_timespec limit{.tv_sec = most.count() / 1'000'000'000, .tv_nsec = most.count() % 1'000'000'000};
  if ((ring.features & kKnowsNoIowait) == 0) {
    io_uring_cqe* first = nullptr;
    return io_uring_submit_and_wait_timeout(&ring, &first, 1, &limit, nullptr);
  }
  ring.sq.sqe_head = ring.sq.sqe_tail;
  std::atomic_ref(*ring.sq.ktail).store(ring.sq.sqe_tail, std::memory_order_release);
  io_uring_getevents_arg how{};
  how.ts = reinterpret_cast<u64>(&limit);
  return io_uring_enter2(static_cast<unsigned>(ring.ring_fd), io_uring_sq_ready(&ring), 1,
                         IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG | kNoIowait,
                         reinterpret_cast<sigset_t*>(&how), sizeof how);
}

}  // namespace

Operation::~Operation() {
  if (in_ != nullptr) in_->abandon(*this);
}

Result<std::unique_ptr<UringLoop>> UringLoop::create(const ReactorOptions& options) {
  std::unique_ptr<UringLoop> loop(new UringLoop);
  if (options.io_uring) {
    const int status = open_ring(options.queue_entries, options.device_queues, loop->ring_);
    loop->ring_open_ = status >= 0;
    if (loop->ring_open_ && cpu_plan().pins()) {  // older kernels let the ring's threads run anywhere
      CpuMask mask(cpu_plan().process());
      (void)io_uring_register_iowq_aff(&loop->ring_, mask.size(), mask.get());
    }
    loop->has_zero_copy_ = loop->ring_open_ && ZeroCopySends::probe(loop->ring_);
    loop->polls_briefly_ = options.polls_briefly && (loop->ring_.flags & kTellsOfWork) == kTellsOfWork &&
                           std::thread::hardware_concurrency() > 1;
    if (status < 0)
      log::info("runtime",
                fmt::format("io_uring is refused ({}), so this process uses epoll; it works, a little "
                            "slower. To allow it: 'sysctl kernel.io_uring_disabled=0', the container's "
                            "seccomp profile, or a larger memlock limit",
                            std::strerror(-status)));
  }
  if (!loop->ring_open_) {
    const auto finished = [at = loop.get()](Operation& done, int result) { at->finish(done, result); };
    TRY_ASSIGN(loop->epoll_, EpollCalls::create(*loop, finished));
  }
  TRY(loop->mailbox_.open());
  (void)::pthread_getcpuclockid(::pthread_self(), &loop->cpu_clock_);
  loop->background_->spawn(loop->watch_mailbox());
  return loop;
}

UringLoop::~UringLoop() {
  background_.reset();  // cancels its read of the eventfd while the ring still exists
  for (Operation* at = in_flight_; at != nullptr;) {
    if (at->device_ends_it_) {
      at = at->next_;
    } else {
      abandon(*at);
      at = in_flight_;
    }
  }
  drain_zero_copy();
  if (std::exchange(ring_open_, false)) io_uring_queue_exit(&ring_);
  epoll_.reset();
  device_tasks_.reset();
}

// A peer that reads nothing must not block the shutdown. The timeout covers a delayed acknowledgement.
void UringLoop::drain_zero_copy() {
  for (const Instant end = now() + 250ms; holds_send_buffers() && now() < end; reap())
    (void)submit_and_sleep(ring_, 10ms);
}

Task<int> UringLoop::send_zero_copy(int socket, msghdr message, unsigned flags, ZeroCopySends::Send send) {
  struct Sender : Operation, std::suspend_always {
    void await_suspend(std::coroutine_handle<> handle) { node.handle = handle; }
  } sender;
  reserve_sqes(1);
  io_uring_sqe* const sqe = next_sqe();
  ZeroCopySends::prepare(sqe, socket, message, flags);
  track(sender, sqe);
  send.sender = &sender;
  sqe->user_data = sender.tag_ = zero_copy_.add(std::move(send));
  co_await sender;
  co_return sender.result;
}

void UringLoop::arm(TimerNode& node) {
  CFS_CHECK(!node.armed_ && !is_sibling_of_running(id_));
  node.armed_ = true;
  node.sequence = ++timer_sequence_;
  timers_.emplace(std::pair(node.due, node.sequence), &node);
}

void UringLoop::disarm(TimerNode& node) {
  if (!node.armed_) return;
  node.armed_ = false;
  timers_.erase({node.due, node.sequence});
}

Instant UringLoop::now() const { return {read_clock(CLOCK_BOOTTIME)}; }
WallTime UringLoop::wall_now() const { return {read_clock(CLOCK_REALTIME)}; }

void UringLoop::post_remote(std::function<void()> work) { mailbox_.post({.work = std::move(work)}); }
void UringLoop::spawn_remote(Task<void> task) { mailbox_.post({.task = std::move(task)}); }

Duration UringLoop::busy_time() {
  return reported_busy_ = std::max(reported_busy_, Duration(read_clock(cpu_clock_) - polled_));
}

// Its read ends a sleep.
Task<void> UringLoop::watch_mailbox() {
  for (;;) {
    u64 count = 0;
    const int got = co_await submit(
        [&](io_uring_sqe* sqe) { io_uring_prep_read(sqe, mailbox_.signal(), &count, sizeof count, -1); });
    CFS_CHECK(got > 0 || got == -EINTR || got == -EAGAIN || got == -ECANCELED);
  }
}

void UringLoop::take_remote() {
  if (!mailbox_.has_items()) return;
  mailbox_.take(taken_);
  for (Mailbox::Item& item : taken_) {
    if (item.work)
      item.work();
    else if (remote_tasks_ != nullptr)
      remote_tasks_->spawn(std::move(item.task));
    current_span = 0;
  }
  taken_.clear();
}

void UringLoop::reserve_sqes(unsigned count) {
  while (io_uring_sq_space_left(&ring_) < count) {
    const int status = io_uring_submit(&ring_);
    CFS_CHECK(status >= 0 || status == -EBUSY || status == -EAGAIN || status == -EINTR);
    if (status < 0) reap();  // there is no room for completions, so take some out first
  }
}

void UringLoop::track(Operation& operation, io_uring_sqe* sqe) {
  CFS_CHECK(!is_sibling_of_running(id_));
  sqe->user_data = operation.tag_ = tag_of(operation);
  operation.in_ = this;
  operation.previous_ = nullptr;
  operation.next_ = in_flight_;
  if (in_flight_ != nullptr) in_flight_->previous_ = &operation;
  in_flight_ = &operation;
}

void UringLoop::tag_companion(Operation& operation, io_uring_sqe* sqe) {
  io_uring_sqe_set_data64(sqe, tag_of(operation) | kCompanion);
}

void UringLoop::forget(Operation& operation) {
  (operation.previous_ != nullptr ? operation.previous_->next_ : in_flight_) = operation.next_;
  if (operation.next_ != nullptr) operation.next_->previous_ = operation.previous_;
  operation.in_ = nullptr;
}

void UringLoop::cancel(Operation& operation) {
  if (!operation.in_flight()) return;
  if (epoll_) return epoll_->cancel(operation);
  reserve_sqes(2);
  io_uring_sqe* sqe = next_sqe();
  io_uring_prep_cancel64(sqe, operation.tag_, 0);
  io_uring_sqe_set_data64(sqe, 0);
  if (!operation.polls_first_) return;
  sqe = next_sqe();
  io_uring_prep_cancel64(sqe, tag_of(operation) | kCompanion, 0);
  io_uring_sqe_set_data64(sqe, 0);
}

bool UringLoop::takes_device_commands() const { return (ring_.flags & kForDevices) == kForDevices; }

void UringLoop::submit_now() {
  const int status = io_uring_submit(&ring_);
  CFS_CHECK(status >= 0 || status == -EBUSY || status == -EAGAIN || status == -EINTR);
  reap();
}

void UringLoop::abandon(Operation& operation) {
  if (epoll_) epoll_->take_back(operation);
  if (!ring_open_) return forget(operation);
  CFS_CHECK(!operation.device_ends_it_);
  cancel(operation);
  while (operation.in_flight()) {
    const int status = io_uring_submit_and_wait(&ring_, 1);
    CFS_CHECK(status >= 0 || status == -EBUSY || status == -EAGAIN || status == -EINTR);
    reap();
  }
}

void UringLoop::fire_due_timers() {
  if (timers_.empty()) return;
  const Instant at = now();
  while (!timers_.empty() && timers_.begin()->first.first <= at) {
    TimerNode& node = *timers_.begin()->second;
    timers_.erase(timers_.begin());
    node.armed_ = false;
    node.fire();
  }
}

void UringLoop::run_ready() {
  // Limit the number of rounds, so that coroutines that keep yielding do not keep the kernel's completions
  // waiting.
  constexpr int kRounds = 16;
  for (int round = 0; round < kRounds && !ready_.empty(); ++round) {
    WaitNode end;
    ready_.push_back(end);
    while (&ready_.front() != &end) {
      WaitNode& node = ready_.front();
      node.unlink();
      node.resume();
    }
  }
}

// To fall asleep and be woken takes longer than many waits: a program that makes one call after the other
// sends the next request some ten microseconds after the last answer. So look for a while first. After looks
// in vain, wait more and more often without one.
//
// That program may need this very core, so others may run between the looks. Where that takes long, all cores
// are busy, and a thread that yields waits far longer than one that sleeps. Then look briefly, and do not
// yield.
bool UringLoop::comes_at_once() {
  constexpr std::int64_t kLookFor = 100'000, kLookBrieflyFor = 30'000;  // nanoseconds
  constexpr std::int64_t kYieldsLong = 500'000, kCrowdedMost = 200'000'000;
  constexpr std::int64_t kCrowdedTimes = 20;  // so at most a twentieth of the time is lost by yielding
  constexpr std::int64_t kRoundMost = 3'000;  // in a longer round, another thread has run
  constexpr unsigned kMissedMost = 64;
  constexpr int kLooksAtOnce = 16;  // without a look at the clock
  if (!polls_briefly_) return false;
  if (sleeps_first_ != 0) {
    --sleeps_first_;
    return false;
  }
  if (io_uring_sq_ready(&ring_) != 0) (void)io_uring_submit(&ring_);
  std::int64_t at = read_clock(CLOCK_MONOTONIC);
  const bool yields = at >= crowded_until_;
  for (const std::int64_t end = at + (yields ? kLookFor : kLookBrieflyFor); at < end;) {
    for (int i = 0; i < kLooksAtOnce; ++i) {
      const unsigned flags = std::atomic_ref(*ring_.sq.kflags).load(std::memory_order_relaxed);
      if (io_uring_cq_ready(&ring_) != 0 || (flags & IORING_SQ_TASKRUN) != 0 || mailbox_.has_items()) {
        missed_ = 1;
        return true;
      }
#ifdef __x86_64__
      __builtin_ia32_pause();
#endif
    }
    if (yields) std::this_thread::yield();
    const std::int64_t before = std::exchange(at, read_clock(CLOCK_MONOTONIC));
    polled_.fetch_add(std::min(at - before, kRoundMost), std::memory_order_relaxed);
    if (at - before > kYieldsLong)
      crowded_until_ = at + std::min(kCrowdedTimes * (at - before), kCrowdedMost);
  }
  sleeps_first_ = missed_;
  missed_ = std::min(2 * missed_, kMissedMost);
  return false;
}

void UringLoop::enter() {
  // The kernel measures the wait on a clock that stops during suspend. So a long wait is split into shorter
  // ones.
  constexpr Duration kLongest = 60s;
  Duration wait = ready_.empty() && !mailbox_.has_items() ? kLongest : 0s;
  if (wait > 0s && !timers_.empty())
    wait = std::clamp<Duration>(timers_.begin()->first.first - now(), 0s, wait);
  const bool sleeps = wait > 0s && !comes_at_once() && mailbox_.begin_sleep();
  if (epoll_) {
    epoll_->wait(sleeps ? wait : 0s);
    return mailbox_.end_sleep();
  }
  const int status = sleeps ? submit_and_sleep(ring_, wait) : io_uring_submit_and_get_events(&ring_);
  mailbox_.end_sleep();
  CFS_CHECK(status >= 0 || status == -ETIME || status == -EINTR || status == -EBUSY || status == -EAGAIN);
  reap();
}

void UringLoop::finish(Operation& operation, int result) {
  operation.result = result;
  forget(operation);
  post(operation.node);
}

void UringLoop::reap() {
  unsigned head = 0, count = 0;
  io_uring_cqe* cqe = nullptr;
  io_uring_for_each_cqe(&ring_, head, cqe) {
    ++count;
    const u64 tag = io_uring_cqe_get_data64(cqe);
    if (tag == 0 || (tag & kCompanion) != 0) continue;
    if (ZeroCopySends::owns(tag)) {
      if (Operation* const sender = zero_copy_.complete(*cqe)) finish(*sender, cqe->res);
      continue;
    }
    Operation& operation = *reinterpret_cast<Operation*>(tag);
    if (takes_device_commands()) operation.device_result = cqe->big_cqe[0];
    finish(operation, cqe->res);
  }
  io_uring_cq_advance(&ring_, count);
}

void UringLoop::run_until(const bool& done) {
  const RunningAs running(id_);
  while (!done) {
    fire_due_timers();
    take_remote();
    run_ready();
    if (done) return;
    enter();
  }
}

}  // namespace claudefs::runtime::detail
