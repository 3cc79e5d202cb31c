#include "runtime/detail/disk_queues.h"

#include <condition_variable>

namespace claudefs::runtime::detail {
namespace {

auto submit_entry(UringLoop& loop, const DiskQueues::Entry& entry) {
  return loop.submit([&loop, &entry](io_uring_sqe* sqe) {
    std::memcpy(sqe, entry.data(), loop.takes_device_commands() ? entry.size() : sizeof *sqe);
  });
}

// What the main reactor and an I/O reactor share.
struct DiskTransfer {
  std::mutex lock;
  std::condition_variable released;
  bool in_kernel = false;
  WaitNode* waiter = nullptr;  // null: withdrawn. Only the main reactor writes it, under the lock.
  DiskQueues::Completion completion;
};

// Keeps the waiter's frame from being destroyed, unless that has already happened.
class TransferClaim {
 public:
  explicit TransferClaim(DiskTransfer& transfer) : transfer_(transfer) {
    const std::lock_guard lock(transfer_.lock);
    transfer_.in_kernel = transfer_.waiter != nullptr;
  }
  TransferClaim(const TransferClaim&) = delete;
  TransferClaim& operator=(const TransferClaim&) = delete;
  ~TransferClaim() {
    const std::lock_guard lock(transfer_.lock);
    transfer_.in_kernel = false;
    transfer_.released.notify_one();
  }
  bool holds() const { return transfer_.in_kernel; }

 private:
  DiskTransfer& transfer_;
};

// Runs on the I/O reactor. If that stops first, the operation's destructor waits for the kernel.
Task<void> serve_transfer(IoThread* reactor, std::shared_ptr<DiskTransfer> transfer,
                          DiskQueues::Entry entry) {
  {
    const TransferClaim claim(*transfer);
    if (!claim.holds()) co_return;
    auto operation = submit_entry(reactor->executor(), entry);
    co_await operation;
    transfer->completion = {operation.result, operation.device_result};
  }
  reactor->main().post_remote([main = &reactor->main(), transfer] {
    if (transfer->waiter != nullptr) main->post(*transfer->waiter);
  });
}

class TransferAwaiter {
 public:
  TransferAwaiter(UringLoop& main, IoThread& reactor, const DiskQueues::Entry& entry) : main_(main) {
    transfer_->waiter = &node_;
    reactor.spawn(serve_transfer(&reactor, transfer_, entry));
  }
  ~TransferAwaiter() {
    std::unique_lock lock(transfer_->lock);
    transfer_->waiter = nullptr;
    // The transfer may wait for a lock or tag that the main ring frees only when this thread enters it.
    while (!transfer_->released.wait_for(lock, 1ms, [this] { return !transfer_->in_kernel; }))
      main_.submit_now();
  }
  bool await_ready() const noexcept { return false; }
  void await_suspend(std::coroutine_handle<> handle) { node_.handle = handle; }
  DiskQueues::Completion await_resume() const { return transfer_->completion; }

 private:
  UringLoop& main_;
  WaitNode node_;
  std::shared_ptr<DiskTransfer> transfer_ = std::make_shared<DiskTransfer>();
};

}  // namespace

IoThread* DiskQueues::next_reactor() {
  if (reactors_.empty()) return nullptr;
  const auto index = static_cast<unsigned>(next_++ % reactors_.size());
  std::optional<IoThread*>& known = reactors_[index];
  if (!known) {
    // A low memlock limit can leave a reactor with a smaller ring, or none.
    IoThread* const reactor = start_(index);
    const bool usable = reactor != nullptr && reactor->executor().on_io_uring() &&
                        reactor->executor().takes_device_commands() == main_.takes_device_commands();
    known = usable ? reactor : nullptr;
  }
  return *known;
}

Task<DiskQueues::Completion> DiskQueues::run(u64 bytes, Entry entry) {
  if (IoThread* const reactor = bytes >= kMinBytes ? next_reactor() : nullptr) {
    io_reactor_bytes_ += bytes;
    co_return co_await TransferAwaiter(main_, *reactor, entry);
  }
  auto operation = submit_entry(main_, entry);
  co_await operation;
  co_return Completion{operation.result, operation.device_result};
}

}  // namespace claudefs::runtime::detail
