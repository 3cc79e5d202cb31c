#include "runtime/detail/mailbox.h"

#include <sys/eventfd.h>

#include <cerrno>
#include <thread>

namespace claudefs::runtime::detail {

Result<void> Mailbox::open() {
  signal_ = Descriptor(::eventfd(0, EFD_CLOEXEC));
  if (!signal_) return fail_errno(errno, "create an eventfd for the event loop");
  return {};
}

Mailbox::~Mailbox() {
  while (waking_ != 0) std::this_thread::yield();
}

void Mailbox::post(Item item) {
  {
    const std::lock_guard lock(lock_);
    items_.push_back(std::move(item));
    if (items_.size() > 1) return;
    has_items_ = true;
    if (!asleep_) return;
    ++waking_;
  }
  CFS_CHECK(::eventfd_write(signal_.get(), 1) == 0);
  --waking_;
}

void Mailbox::take(std::vector<Item>& empty) {
  const std::lock_guard lock(lock_);
  empty.swap(items_);
  has_items_.store(false, std::memory_order_relaxed);
}

}  // namespace claudefs::runtime::detail
