#include "data/detail/segments/transfer_window.h"

#include <algorithm>

namespace claudefs::data {

using namespace std::chrono_literals;

constexpr u64 kWindowLeast = 2_MiB;
constexpr u64 kBypassesWindow = 16_KiB;

runtime::Task<TransferWindow::Slot> TransferWindow::enter(std::shared_ptr<TransferWindow> window, u64 bytes) {
  if (bytes <= kBypassesWindow) co_return Slot();
  runtime::Event admitted(window->executor_);
  const u64 number = window->next_number_++;
  Slot slot(window, number);
  window->waiters_[number] = {bytes, &admitted};
  window->admit();
  while (!admitted.is_set()) {
    const auto [oldest, transfer] = *window->transfers_.begin();
    if (!co_await admitted.wait_until(transfer.counts_until)) window->leave(oldest);
  }
  co_return std::move(slot);
}

// All that fit wake together, so that reads of neighbours can still share a call.
void TransferWindow::admit() {
  while (!waiters_.empty() && under_way_ < std::max(kWindowLeast, arrived_lately())) {
    const auto [number, waiter] = *waiters_.begin();
    waiters_.erase(number);
    transfers_[number] = {waiter.bytes, executor_.now() + times_.hung};
    under_way_ += waiter.bytes;
    waiter.admitted->set();
  }
}

void TransferWindow::leave(u64 number) {
  waiters_.erase(number);
  if (const auto transfer = transfers_.extract(number)) under_way_ -= transfer.mapped().bytes;
  admit();
}

void TransferWindow::note_arrived(u64 bytes) {
  arrived_ = arrived_lately() + bytes;
  arrived_at_ = executor_.now();
}

// The sum fades so that, at a steady rate, it equals what arrives in times_.queue.
u64 TransferWindow::arrived_lately() const {
  const runtime::Duration since =
      std::clamp(executor_.now() - arrived_at_, runtime::Duration{0}, times_.queue);
  return arrived_ - arrived_ * static_cast<u64>(since / 1us) / static_cast<u64>(times_.queue / 1us);
}

}  // namespace claudefs::data
