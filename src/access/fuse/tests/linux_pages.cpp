// The page cache of LinuxModel.
#include <fmt/format.h>

#include "access/fuse/tests/linux_model.h"

namespace claudefs::access::fuse::testing {

using runtime::Task;

bool LinuxModel::is_cached(const PagePtr& page) const {
  const auto found = pages_.find(page->index);
  return found != pages_.end() && found->second == page;
}

// Without `creates`, it is null if the page has gone during the wait.
Task<LinuxModel::PagePtr> LinuxModel::lock_page(u64 index, bool creates) {
  for (;;) {
    if (!pages_.contains(index) && !creates) co_return nullptr;
    if (!pages_.contains(index)) pages_[index] = std::make_shared<Page>(index);
    const PagePtr page = pages_[index];
    while (page->is_locked) co_await changed_.wait();
    if (!is_cached(page) && !creates) co_return nullptr;
    if (!is_cached(page)) continue;
    page->is_locked = true;
    co_return page;
  }
}

void LinuxModel::unlock(const PagePtr& page) {
  page->is_locked = false;
  changed_.notify_all();
}

// Returns the page, locked and up to date. It reads the absent pages behind it too.
Task<Result<LinuxModel::PagePtr>> LinuxModel::fault(File file, u64 index) {
  std::vector<PagePtr> filled{co_await lock_page(index, true)};
  if (filled[0]->is_up_to_date) co_return filled[0];
  for (u64 next = index + 1; next * kPage < size_ && !pages_.contains(next); ++next)
    filled.push_back(co_await lock_page(next, true));
  co_await wait_for_writeback(index, index + filled.size());
  const u64 version = attribute_version_;
  const fuse_read_in in{
      .fh = file.handle, .offset = index * kPage, .size = static_cast<u32>(filled.size() * kPage)};
  std::string got = (co_await request(FUSE_READ, file.thread, bytes_of(in))).body;
  schedule_.note(fmt::format("{}: pages from {} get {}", name_, in.offset, printable(got)));
  const u64 end = in.offset + got.size();
  if (got.size() < in.size && end < size_ && version == attribute_version_ && !is_size_unstable_) {
    size_ = end;
    ++attribute_version_;
  }
  got.resize(in.size);
  for (const PagePtr& page : filled) {
    page->bytes = got.substr((page->index - index) * kPage, kPage);
    page->is_up_to_date = true;
    if (page != filled[0]) unlock(page);
  }
  co_return filled[0];
}

Task<Result<std::string>> LinuxModel::load(File file) {
  std::string out;
  for (u64 index = 0; out.size() == index * kPage && out.size() < size_; ++index) {
    PagePtr page = pages_.contains(index) ? pages_[index] : nullptr;
    if (!page || !page->is_up_to_date) unlock(page = co_await fault(file, index));
    out += page->bytes.substr(0, size_ - std::min<u64>(size_, out.size()));
  }
  co_return out;
}

Task<Result<void>> LinuxModel::store(File file, u64 offset, char value) {
  if (offset >= size_) co_return fail(Errc::out_of_range, "a store beyond the kernel's size");
  const PagePtr page = co_await fault(file, offset / kPage);
  co_await wait_for_writeback(page->index, page->index + 1);
  page->is_dirty = true;
  page->bytes[offset % kPage] = value;
  unlock(page);
  co_return Result<void>();
}

// With a temporary page, a clean page goes although its writeback is still under way.
Task<void> LinuxModel::invalidate(u64 first, u64 end) {
  for (auto at = pages_.lower_bound(first); at != pages_.end() && at->first < end;
       at = pages_.lower_bound(first)) {
    first = at->first + 1;
    const PagePtr page = co_await lock_page(first - 1, false);
    if (!page) continue;
    if (page->is_dirty || !has_temporary_pages()) co_await wait_for_writeback(page->index, first);
    if (page->is_dirty) {
      queue_writeback(page);
      co_await wait_for_writeback(page->index, first);
    }
    pages_.erase(page->index);
    unlock(page);
  }
}

// Whole pages go even if they are dirty, and parts of pages are zeroed.
Task<void> LinuxModel::discard(u64 from, u64 to) {
  u64 next = from / kPage;
  for (auto at = pages_.lower_bound(next); at != pages_.end() && at->first * kPage < to;
       at = pages_.lower_bound(next)) {
    next = at->first + 1;
    const PagePtr page = co_await lock_page(next - 1, false);
    if (!page) continue;
    if (!has_temporary_pages()) co_await wait_for_writeback(page->index, next);
    const u64 begin = std::max(from, page->index * kPage), length = std::min(to, next * kPage) - begin;
    page->bytes.replace(begin % kPage, length, length, '\0');
    if (length == kPage) pages_.erase(page->index);
    unlock(page);
  }
}

// Requires the page's lock.
void LinuxModel::queue_writeback(const PagePtr& page) {
  page->is_dirty = false;
  if (page->index * kPage >= size_) return;
  if (!has_temporary_pages() && size_ / kPage == page->index)
    page->bytes.replace(size_ % kPage, kPage, kPage - size_ % kPage, '\0');
  under_writeback_.insert(page->index);
  scope_.spawn(send_writeback(has_temporary_pages() ? std::make_shared<Page>(*page) : page));
}

Task<void> LinuxModel::send_writeback(PagePtr page) {
  const u64 index = page->index;
  while (is_writeback_stopped_) co_await changed_.wait();
  if (const u64 offset = index * kPage; offset < size_) {
    CFS_CHECK(!mapped_handles_.empty());
    const fuse_write_in in{.fh = mapped_handles_.back(),
                           .offset = offset,
                           .size = static_cast<u32>(std::min<u64>(kPage, size_ - offset)),
                           .write_flags = FUSE_WRITE_CACHE};
    const auto body = [&] {
      schedule_.note(fmt::format("{}: page {} comes back as {}", name_, offset, printable(page->bytes)));
      return bytes_of(in) + page->bytes.substr(0, in.size);
    };
    ++sent_writebacks_;
    const Result<Answer> answer = co_await exchange(FUSE_WRITE, 0, body);
    if (!answer) writeback_error_ = fail(answer.error());
    invalid_ |= kTimes;
    --sent_writebacks_;
  }
  under_writeback_.erase(under_writeback_.find(index));
  changed_.notify_all();
}

Task<void> LinuxModel::start_writeback(u64 first, u64 end) {
  for (auto at = pages_.lower_bound(first); at != pages_.end() && at->first < end;
       at = pages_.lower_bound(first)) {
    first = at->first + 1;
    PagePtr page;
    if (at->second->is_dirty) page = co_await lock_page(first - 1, false);
    if (!page) continue;
    if (page->is_dirty) queue_writeback(page);
    unlock(page);
  }
}

bool LinuxModel::has_writeback(u64 first, u64 end) const {
  const auto at = under_writeback_.lower_bound(first);
  return at != under_writeback_.end() && *at < end;
}

Task<void> LinuxModel::wait_for_writeback(u64 first, u64 end) {
  while (has_writeback(first, end)) co_await changed_.wait();
}

Task<void> LinuxModel::write_and_wait(u64 first, u64 end) {
  co_await start_writeback(first, end);
  if (!has_temporary_pages()) co_await wait_for_writeback(first, end);
}

// Requires the inode's lock.
Task<void> LinuxModel::stop_writeback() {
  is_writeback_stopped_ = true;
  while (sent_writebacks_ != 0) co_await changed_.wait();
}

void LinuxModel::resume_writeback() {
  is_writeback_stopped_ = false;
  changed_.notify_all();
}

}  // namespace claudefs::access::fuse::testing
