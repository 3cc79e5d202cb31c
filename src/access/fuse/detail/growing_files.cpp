#include "access/fuse/detail/growing_files.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

// A thread that does not ask again counts as finished after this time. It is a few time slices of Linux.
constexpr runtime::Duration kThreadFinishes = std::chrono::milliseconds(10);
// A notice may wait for a page whose write waits for the reader's question.
constexpr runtime::Duration kDroppedWithin = std::chrono::milliseconds(100);
// Linux does not say when it ignores an answer. Of that many it has believed one, and has dropped the page.
constexpr u32 kLargerSizesMax = 8;

}  // namespace

void GrowingFiles::read(InodeId file, u32 thread, u64 end, bool is_short) {
  note(thread, {.file = file, .reads = true});
  if (is_short)
    pages_[file] = {.zeros_from = end};
  else if (const auto page = pages_.find(file); page != pages_.end() && end > page->second.zeros_from)
    pages_.erase(page);
  changed_.notify_all();
}

void GrowingFiles::written(InodeId file, u64 end) {
  if (const auto page = pages_.find(file); page != pages_.end())
    page->second.zeros_from = std::max(page->second.zeros_from, end);
  if (const auto size = sizes_.find(file); size != sizes_.end()) size->second = std::max(size->second, end);
}

void GrowingFiles::forget(InodeId file) {
  pages_.erase(file);
  sizes_.erase(file);
}

void GrowingFiles::begin_drop(InodeId file) {
  if (const auto page = pages_.find(file); page != pages_.end()) page->second.leaving = true;
}

// A page that was read meanwhile may still be there.
void GrowingFiles::end_drop(InodeId file) {
  if (const auto page = pages_.find(file); page != pages_.end() && page->second.leaving) pages_.erase(page);
}

bool GrowingFiles::has_zeros_before(InodeId file, u64 size) const {
  const auto page = pages_.find(file);
  return page != pages_.end() && page->second.zeros_from < size;
}

bool GrowingFiles::uncovers_zeros(const client::Inode& file) const {
  return file.type == client::FileType::regular && has_zeros_before(file.id, file.size) &&
         !CFS_MUTANT(fuse_size_overtakes_page,
                     "fuse: one thread gets a larger size while another reads the old last page");
}

void GrowingFiles::asks(u32 thread) {
  if (threads_.erase(thread) != 0) changed_.notify_all();
}

runtime::Instant GrowingFiles::hindered_until(InodeId file, Asker asker) const {
  runtime::Instant until{};
  for (const auto& [thread, work] : threads_) {
    if (thread == asker.thread || work.file != file) continue;
    if (work.reads) until = std::max(until, work.since + kThreadFinishes);
    if (work.drops && asker.reads) until = std::max(until, work.since + kDroppedWithin);
  }
  return until;
}

bool GrowingFiles::must_wait(const client::Inode& file, Asker asker) const {
  if (!uncovers_zeros(file)) return false;
  const auto queue = queues_.find(file.id);
  return (queue != queues_.end() && !queue->second.expired()) || hindered_until(file.id, asker) > env_.now();
}

runtime::Task<GrowingFiles::Turn> GrowingFiles::turn(InodeId file, u64 size, Asker asker) {
  std::shared_ptr<runtime::Mutex> queue = queues_[file].lock();
  if (queue == nullptr) queues_[file] = queue = std::make_shared<runtime::Mutex>(env_.executor());
  runtime::Mutex::Guard first = co_await queue->lock();
  // One long read brings new work all the time, so the end of this wait is fixed now.
  const runtime::Instant latest = env_.now() + kDroppedWithin;
  for (;;) {
    const runtime::Instant until = std::min(latest, hindered_until(file, asker));
    const bool is_alone = until <= env_.now();
    if (is_alone || !has_zeros_before(file, size))
      co_return Turn{std::move(queue), std::move(first), is_alone};
    co_await changed_.wait_until(until);
  }
}

void GrowingFiles::answered(const client::Inode& file, Asker asker) {
  const bool drops = uncovers_zeros(file);
  if (drops || asker.reads) note(asker.thread, {.file = file.id, .reads = asker.reads, .drops = drops});
  if (drops && ++pages_.at(file.id).larger_sizes == kLargerSizesMax) pages_.erase(file.id);
}

bool GrowingFiles::is_news(const client::Inode& file) {
  return (std::exchange(sizes_[file.id], file.size) != file.size || uncovers_zeros(file)) &&
         !CFS_MUTANT(fuse_notice_voids_size, "fuse: a notice comes before a reader has taken a new size");
}

bool GrowingFiles::lags_behind(InodeId file, u64 end) const {
  const auto size = sizes_.find(file);
  return size != sizes_.end() && size->second < end;
}

bool GrowingFiles::is_at_work(u32 thread, runtime::Instant answered) const {
  const auto work = threads_.find(thread);
  return work != threads_.end() && work->second.since <= answered;
}

runtime::Task<void> GrowingFiles::finishes(u32 thread, runtime::Instant answered) {
  const runtime::Instant until = answered + kThreadFinishes;
  while (is_at_work(thread, answered) && env_.now() < until) co_await changed_.wait_until(until);
}

runtime::Task<void> GrowingFiles::keep_until_taken(u32 thread, std::shared_ptr<void> question) {
  co_await finishes(thread, env_.now());
  question.reset();
}

bool GrowingFiles::drops(u32 thread) const {
  const auto work = threads_.find(thread);
  return work != threads_.end() && work->second.drops;
}

// The thread may stand still between the size and the pages. Or it has ended long ago.
runtime::Task<void> GrowingFiles::drop_if_late(u32 thread, client::KernelCaches* kernel) {
  const runtime::Instant answered = env_.now();
  co_await finishes(thread, answered);
  if (!is_at_work(thread, answered)) co_return;
  co_await kernel->forget_content(threads_.at(thread).file);
  if (is_at_work(thread, answered)) asks(thread);
}

void GrowingFiles::note(u32 thread, Work work) {
  const runtime::Instant now = env_.now();
  work.since = now;
  threads_[thread] = work;
  if (now < next_tidy_) return;
  next_tidy_ = now + kDroppedWithin;
  std::erase_if(threads_, [&](const auto& other) { return other.second.since + kDroppedWithin <= now; });
  std::erase_if(queues_, [](const auto& queue) { return queue.second.expired(); });
}

}  // namespace claudefs::access::fuse::detail
