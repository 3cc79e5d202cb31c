#include "data/detail/segments/transfer_window.h"

#include <algorithm>

namespace claudefs::data {

using namespace std::chrono_literals;

constexpr u64 kWindowLeast = 2_MiB;
constexpr u64 kBypassesWindow = 16_KiB;

runtime::Task<TransferWindow::Slot> TransferWindow::enter(std::shared_ptr<TransferWindow> window, u64 bytes) {
  if (bytes <= kBypassesWindow) co_return Slot();
  const auto admitted = std::make_shared<runtime::Event>(window->executor_);
  const u64 number = window->join(bytes, admitted);
  Slot slot(window, number);
  while (!admitted->is_set()) {
    const auto oldest = window->oldest_before(number);
    if (!oldest) break;
    if (!co_await admitted->wait_until(oldest->second.counts_until)) window->leave(oldest->first);
  }
  co_return std::move(slot);
}

u64 TransferWindow::join(u64 bytes, std::shared_ptr<runtime::Event> admitted) {
  std::unique_lock lock(line_->lock_);
  const u64 number = line_->next_number_++;
  line_->waiters_[number] = {bytes, &executor_, std::move(admitted)};
  admit(std::move(lock));
  return number;
}

// Nothing if `number` no longer waits.
auto TransferWindow::oldest_before(u64 number) -> std::optional<std::pair<u64, Line::Transfer>> {
  const std::lock_guard lock(line_->lock_);
  if (!line_->waiters_.contains(number)) return std::nullopt;
  return *line_->transfers_.begin();
}

// All that fit wake together, so that reads of neighbours can still share a call.
void TransferWindow::admit(std::unique_lock<runtime::ThreadLock> lock) {
  Line& line = *line_;
  if (line.waiters_.empty()) return;
  const runtime::Instant now = executor_.now();
  std::vector<Line::Waiter> elsewhere;
  while (!line.waiters_.empty() && line.under_way_ < std::max(kWindowLeast, line.arrived_lately(now))) {
    auto next = line.waiters_.extract(line.waiters_.begin());
    Line::Waiter& waiter = next.mapped();
    line.transfers_[next.key()] = {waiter.bytes, now + line.times_.hung};
    line.under_way_ += waiter.bytes;
    if (waiter.executor == &executor_)
      waiter.admitted->set();
    else
      elsewhere.push_back(std::move(waiter));
  }
  lock.unlock();
  for (Line::Waiter& waiter : elsewhere)
    waiter.executor->post_remote([admitted = std::move(waiter.admitted)] { admitted->set(); });
}

void TransferWindow::leave(u64 number) {
  std::unique_lock lock(line_->lock_);
  line_->waiters_.erase(number);
  if (const auto transfer = line_->transfers_.extract(number)) line_->under_way_ -= transfer.mapped().bytes;
  admit(std::move(lock));
}

void TransferWindow::note_arrived(u64 bytes) {
  const runtime::Instant now = executor_.now();
  const std::lock_guard lock(line_->lock_);
  line_->arrived_ = line_->arrived_lately(now) + bytes;
  line_->arrived_at_ = std::max(line_->arrived_at_, now);
}

// The sum fades so that, at a steady rate, it equals what arrives in times_.queue.
u64 TransferWindow::Line::arrived_lately(runtime::Instant now) const {
  const runtime::Duration since = std::clamp(now - arrived_at_, runtime::Duration{0}, times_.queue);
  return arrived_ - arrived_ * static_cast<u64>(since / 1us) / static_cast<u64>(times_.queue / 1us);
}

}  // namespace claudefs::data
