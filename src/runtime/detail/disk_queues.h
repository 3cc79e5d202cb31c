// Spreads large disk transfers over the rings of the I/O reactors: docs/architecture/reactors.md.
// Use it on the main reactor.
#pragma once

#include <array>

#include "runtime/detail/io_thread.h"

namespace claudefs::runtime::detail {

class DiskQueues {
 public:
  static constexpr u64 kMinBytes = 64_KiB;  // for less, waking two threads costs more than the submission
  using Entry = std::array<std::byte, 2 * sizeof(io_uring_sqe)>;  // NVMe commands have double size
  struct Completion {
    int result = -ECANCELED;  // a count, or -errno
    u64 device_result = 0;
  };
  using StartReactor = std::function<IoThread*(unsigned index)>;  // null: it cannot start

  DiskQueues(UringLoop& main, unsigned io_reactors, StartReactor start)
      : main_(main), start_(std::move(start)), reactors_(main.on_io_uring() ? io_reactors : 0) {}
  UringLoop& main() const { return main_; }
  u64 io_reactor_bytes() const { return io_reactor_bytes_; }

  // Like UringLoop::submit(), for a transfer of `bytes`. Destroying the task withdraws the transfer, or waits
  // for it if it has begun, so the awaiting frame may own its buffers and descriptor.
  Task<Completion> submit(u64 bytes, const auto& prepare) {
    alignas(io_uring_sqe) Entry entry{};
    prepare(new (entry.data()) io_uring_sqe{});
    return run(bytes, entry);
  }

 private:
  Task<Completion> run(u64 bytes, Entry entry);
  IoThread* next_reactor();  // null: use the main reactor

  UringLoop& main_;
  StartReactor start_;
  std::vector<std::optional<IoThread*>> reactors_;  // nothing: not needed so far
  unsigned next_ = 0;
  u64 io_reactor_bytes_ = 0;
};

}  // namespace claudefs::runtime::detail
