#include "runtime/detail/packet_channel.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <poll.h>
#include <sys/uio.h>

#include <atomic>
#include <cerrno>
#include <cstring>

#include "base/log.h"
#include "runtime/backoff.h"
#include "runtime/detail/iovecs.h"

namespace claudefs::runtime::detail {

// The right to poll. It passes to the next reader when its owner ends or is destroyed.
class PacketChannel::Turn {
 public:
  explicit Turn(State& state) : state_(state) { state_.turn_taken = true; }
  ~Turn() {
    state_.turn_taken = false;
    state_.polling = nullptr;
    if (state_.closed)
      state_.turn_free.notify_all();
    else
      state_.turn_free.notify_one();
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

 private:
  State& state_;
};

namespace {
// Of the request that a packet answers. 0: the packet is a notice.
u64 request_of(const std::vector<Buffer>& pieces) {
  fuse_out_header header{};
  if (!pieces.empty() && pieces[0].size() >= sizeof header)
    std::memcpy(&header, pieces[0].data(), sizeof header);
  return header.unique;
}
}  // namespace

PacketChannel::PacketChannel(UringLoop& loop, OffloadPool& pool, Descriptor device)
    : state_(new State{loop, std::move(device), Condition(loop)}), pool_(pool) {
  // A packet that was ready can be withdrawn before it is read (if its request was interrupted). The read
  // must return then, and not block the whole loop.
  const int flags = ::fcntl(state_->device.get(), F_GETFL);
  if (flags >= 0) (void)::fcntl(state_->device.get(), F_SETFL, flags | O_NONBLOCK);
}

Result<void> PacketChannel::prepare_queues(std::size_t bytes_max) {
  TRY_ASSIGN(state_->queues,
             FuseQueues::prepare(state_->loop, pool_, state_->device.get(), bytes_max, share_));
  return {};
}

void PacketChannel::choose_queues(std::vector<unsigned> reactors, unsigned count) {
  state_->queues = nullptr;
  share_ = {std::move(reactors), count};
}

void PacketChannel::submit_answers() {
  if (state_->queues) state_->queues->submit_answers();
}

// Duplicates, not clones: the kernel can resend unanswered requests only if one open file has them all.
SharedDevice::Opener PacketChannel::opener() {
  const auto device = std::make_shared<const Descriptor>(::fcntl(state_->device.get(), F_DUPFD_CLOEXEC, 0));
  return [device](Env& env) -> std::unique_ptr<PacketDevice> {
    Descriptor own(::fcntl(device->get(), F_DUPFD_CLOEXEC, 0));
    if (!own) return nullptr;
    return std::make_unique<PacketChannel>(static_cast<UringLoop&>(env.executor()),
                                           static_cast<OffloadPool&>(env.offload()), std::move(own));
  };
}

std::size_t PacketChannel::read_now(MutableByteSpan into) {
  if (state_->closed || state_->paused) return 0;
  return static_cast<std::size_t>(
      std::max<ssize_t>(::read(state_->device.get(), into.data(), into.size()), 0));
}

void PacketChannel::pause() {
  state_->paused = true;
  if (state_->polling != nullptr) state_->loop.cancel(*state_->polling);
  state_->turn_free.notify_all();
}

void PacketChannel::close() {
  if (std::exchange(state_->closed, true)) return;
  if (state_->queues) state_->queues->close();
  if (state_->polling != nullptr) state_->loop.cancel(*state_->polling);
  state_->turn_free.notify_all();
}

Task<Result<std::size_t>> PacketChannel::do_read(Shared state, MutableByteSpan into) {
  while (state->turn_taken && !state->closed && !state->paused) co_await state->turn_free.wait();
  if (state->closed) co_return fail(Errc::connection_lost, "the packet device is closed");
  if (state->paused) co_return fail(Errc::cancelled, "the packet device is left to another process");
  Turn turn(*state);
  for (;;) {
    const int device = state->device.get();
    auto reading = state->loop.submit([&](io_uring_sqe* sqe) {
      io_uring_prep_read(sqe, device, into.data(), static_cast<unsigned>(into.size()), -1);
    });
    reading.when(device, POLLIN);
    state->polling = &reading;
    const int got = co_await reading;
    state->polling = nullptr;
    if (got >= 0) co_return static_cast<std::size_t>(got);
    if (state->closed) co_return fail(Errc::connection_lost, "the packet device is closed");
    if (state->paused) co_return fail(Errc::cancelled, "the packet device is left to another process");
    if (got == -ENODEV) co_return fail(Errc::connection_lost, "the file system is unmounted");
    // ENOENT: the request was aborted while it was copied.
    if (got != -EINTR && got != -EAGAIN && got != -ENOENT && got != -ECANCELED)
      co_return fail_errno(-got, "read from the packet device");
  }
}

Task<Result<void>> PacketChannel::do_write(Shared state, std::vector<Buffer> pieces) {
  if (state->queues) {
    if (state->queues->answer(request_of(pieces), pieces)) co_return Result<void>();
    // A notice voids what earlier answers said, so they must arrive first.
    state->queues->submit_answers();
  }
  PendingPieces pending(pieces);
  const int device = state->device.get();
  for (;;) {
    if (state->closed) co_return fail(Errc::connection_lost, "the packet device is closed");
    // One call writes one packet, which is never split or written in part.
    if (::writev(device, pending.data(), static_cast<int>(pending.count())) >= 0) co_return Result<void>();
    const int error = errno;
    if (error == ENODEV) co_return fail(Errc::connection_lost, "the file system is unmounted");
    if (error == EAGAIN) {
      (void)co_await state->loop.submit(
          [&](io_uring_sqe* sqe) { io_uring_prep_poll_add(sqe, device, POLLOUT); });
    } else if (error != EINTR) {
      co_return fail_errno(error, "write to the packet device");
    }
  }
}

// Runs on a thread of its own, which may sleep in the kernel.
Task<Result<void>> PacketChannel::do_write_patiently(Shared state, std::vector<Buffer> pieces) {
  if (state->queues && state->queues->answer(request_of(pieces), pieces)) co_return Result<void>();
  PendingPieces pending(pieces);
  for (Backoff backoff{std::chrono::milliseconds(1), std::chrono::milliseconds(100)};;) {
    if (state->closed) co_return fail(Errc::connection_lost, "the packet device is closed");
    const int device = state->device.get();
    const int wrote = co_await state->loop.submit([&](io_uring_sqe* sqe) {
      io_uring_prep_writev(sqe, device, pending.data(), static_cast<unsigned>(pending.count()), -1);
      sqe->flags |= IOSQE_ASYNC;
    });
    if (wrote >= 0) co_return Result<void>();
    if (wrote == -ENODEV) co_return fail(Errc::connection_lost, "the file system is unmounted");
    // io_uring cancels a request for which it cannot start a thread.
    if (wrote != -ECANCELED) co_return fail_errno(-wrote, "write to the packet device");
    static std::atomic_flag has_warned;
    if (!state->closed && !has_warned.test_and_set())
      log::warn("fuse", "cannot start a thread to notify the kernel: raise the limit on processes");
    co_await state->loop.sleep(backoff.next());
  }
}

}  // namespace claudefs::runtime::detail
