#include "access/fuse/detail/growing_files.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

using Work = ThreadsAtWork::Work;

// A notice may wait for a page whose write waits for the reader's question.
constexpr runtime::Duration kDroppedWithin = std::chrono::milliseconds(100);
// Linux does not say when it ignores an answer. Of that many it has believed one, and has dropped the page.
constexpr u32 kAnswersUntilBelieved = 8;

}  // namespace

GrowingFiles::File* GrowingFiles::find(InodeId file) {
  const auto found = files_.find(file);
  return found == files_.end() ? nullptr : &found->second;
}

const GrowingFiles::File* GrowingFiles::find(InodeId file) const {
  const auto found = files_.find(file);
  return found == files_.end() ? nullptr : &found->second;
}

ThreadsAtWork::Read GrowingFiles::begin_read(InodeId file, u32 thread) {
  if (is_read(file)) threads_.begin({.thread = thread, .file = file, .fetches = true});
  return {threads_, file};
}

void GrowingFiles::read(InodeId file, u32 thread, u64 end, bool is_short) {
  File* known = find(file);
  if (known == nullptr && is_short) known = &(files_[file] = {.size = end});
  if (known == nullptr) return;
  if (is_short)
    known->last_page = {.zeros_from = end};
  else if (known->last_page && end > known->last_page->zeros_from)
    known->last_page.reset();
  // The kernel reads ahead, so the thread may have got a size since it sent this request.
  if (const Work* const work = threads_.of(thread); work == nullptr || !work->resizes || work->is_late)
    threads_.begin({.thread = thread, .file = file, .size = known->size, .reads = true});
  if (known->last_page) threads_.reach_end(file);
}

runtime::Task<void> GrowingFiles::may_grow(InodeId file) {
  if (CFS_MUTANT(fuse_append_overtakes_size)) co_return;
  // Whoever gets an answer from now on gets a size and pages that contain the write.
  const ThreadsAtWork::Which older = [file, now = env_.now()](const Work& work) {
    return work.file == file && work.since <= now && !work.is_late && (work.resizes || work.at_end);
  };
  co_await threads_.wait_for(older);
}

void GrowingFiles::written(InodeId file, u64 end) {
  File* const known = find(file);
  if (known == nullptr) return;
  known->size = std::max(known->size, end);
  if (known->last_page) known->last_page->zeros_from = std::max(known->last_page->zeros_from, end);
  if (known->readers_size) known->readers_size = std::max(*known->readers_size, end);
}

void GrowingFiles::begin_drop(InodeId file) {
  if (File* const known = find(file); known != nullptr && known->last_page) known->last_page->leaving = true;
}

// A page that was read meanwhile may still be there.
void GrowingFiles::end_drop(InodeId file) {
  File* const known = find(file);
  if (known != nullptr && known->last_page && known->last_page->leaving) known->last_page.reset();
}

bool GrowingFiles::has_zeros_before(InodeId file, u64 size) const {
  const File* const known = find(file);
  return known != nullptr && known->last_page && known->last_page->zeros_from < size &&
         !CFS_MUTANT(fuse_size_overtakes_page);
}

bool GrowingFiles::may_resize(InodeId file, u64 size) const {
  const File* const known = find(file);
  return known != nullptr && (known->size != size || known->doubts != 0 || has_zeros_before(file, size));
}

// Linux takes a larger size in the answer to a change for a hole at the end.
bool GrowingFiles::may_clear(InodeId file, u64 size, Asker asker) const {
  return asker.changes && may_resize(file, size);
}

bool GrowingFiles::readers_must_ask(const client::Inode& file) const {
  const auto clears = [&](const Work& work) { return work.file == file.id && work.clears && !work.is_late; };
  return is_read(file.id) && (uncovers_zeros(file) || threads_.any(clears));
}

bool GrowingFiles::uncovers_zeros(const client::Inode& file) const {
  return has_zeros_before(file.id, file.size);
}

bool GrowingFiles::is_harmless(const client::Inode& file) const {
  const File* const known = find(file.id);
  return known == nullptr || (known->size == file.size && !uncovers_zeros(file));
}

ThreadsAtWork::Which GrowingFiles::hinders(const client::Inode& file, Asker asker) const {
  return [this, id = file.id, size = file.size, asker](const Work& work) {
    if (work.file != id || work.thread == asker.thread) return false;
    if (work.drops && asker.reads && has_zeros_before(id, size))
      return !work.is_late || env_.now() < work.since + kDroppedWithin;
    if (work.is_late) return false;
    if (work.reads && has_zeros_before(id, size)) return true;
    if (((work.clears && asker.reads) || ((work.reads || work.fetches) && may_clear(id, size, asker))) &&
        !CFS_MUTANT(fuse_change_clears_page))
      return true;
    return work.size != size && (work.resizes || (work.at_end && may_resize(id, size))) &&
           !CFS_MUTANT(fuse_two_sizes_at_once);
  };
}

bool GrowingFiles::must_wait(const client::Inode& file, Asker asker) const {
  const File* const known = find(file.id);
  if (known == nullptr) return false;
  if (asker.changes && file.size < known->size) return true;
  return (!known->queue.expired() && !is_harmless(file)) || threads_.any(hinders(file, asker));
}

runtime::Task<GrowingFiles::Turn> GrowingFiles::turn(InodeId file) {
  std::shared_ptr<runtime::Mutex> queue = files_.at(file).queue.lock();
  if (queue == nullptr) files_.at(file).queue = queue = std::make_shared<runtime::Mutex>(env_.executor());
  runtime::Mutex::Guard first = co_await queue->lock();
  co_return Turn{std::move(queue), std::move(first)};
}

void GrowingFiles::answered(const client::Inode& file, Asker asker) {
  if (file.type != client::FileType::regular || (!asker.reads && !is_read(file.id))) return;
  File& known = files_[file.id];
  const Work work{.thread = asker.thread,
                  .file = file.id,
                  .size = file.size,
                  .reads = asker.reads,
                  .at_end = asker.reads && known.last_page,
                  .resizes = asker.changes || may_resize(file.id, file.size),
                  .drops = uncovers_zeros(file),
                  .clears = may_clear(file.id, file.size, asker)};
  if (work.reads || work.resizes) threads_.begin(work);
  if (std::exchange(known.size, file.size) != file.size) known.doubts = kAnswersUntilBelieved;
  if (known.doubts != 0) --known.doubts;
  if (!work.drops || ++known.last_page->larger_sizes < kAnswersUntilBelieved) return;
  const auto still_drops = [&](const Work& other) {
    return other.file == file.id && other.drops && other.thread != asker.thread;
  };
  if (!threads_.any(still_drops)) known.last_page.reset();
}

bool GrowingFiles::is_news(const client::Inode& file) {
  File* const known = find(file.id);
  return known != nullptr &&
         (std::exchange(known->readers_size, file.size) != file.size || uncovers_zeros(file)) &&
         !CFS_MUTANT(fuse_notice_voids_size);
}

bool GrowingFiles::lags_behind(InodeId file, u64 end) const {
  const File* const known = find(file);
  return known != nullptr && known->readers_size.value_or(end) < end;
}

runtime::Task<void> GrowingFiles::finishes(u32 thread, runtime::Instant answered) {
  return threads_.wait_for(
      [=](const Work& work) { return work.thread == thread && work.since <= answered && !work.is_late; });
}

runtime::Task<void> GrowingFiles::keep_until_taken(u32 thread, std::shared_ptr<void> question) {
  co_await finishes(thread, env_.now());
  question.reset();
}

bool GrowingFiles::drops(u32 thread) const {
  const Work* const work = threads_.of(thread);
  return work != nullptr && work->drops;
}

// The thread may still be between the size and the last page, since a large file has many pages to drop.
runtime::Task<void> GrowingFiles::drop_if_late(u32 thread, client::KernelCaches* kernel) {
  const runtime::Instant answered = env_.now();
  const auto is_at_work = [&] { return drops(thread) && threads_.of(thread)->since <= answered; };
  co_await finishes(thread, answered);
  if (!is_at_work()) co_return;
  co_await kernel->forget_content(threads_.of(thread)->file);
  if (is_at_work()) threads_.end(thread);
}

}  // namespace claudefs::access::fuse::detail
