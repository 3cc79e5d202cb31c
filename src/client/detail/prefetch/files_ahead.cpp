#include "client/detail/prefetch/files_ahead.h"

#include <algorithm>
#include <map>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/get_files.h"

namespace claudefs::client {
namespace {

constexpr std::size_t kCreditForFile = 3, kCreditMost = 256;
// One file ahead in each of so many pages takes half of the cache of chunks at most.
constexpr std::size_t kSortedPagesMost = 64;
constexpr u64 kSmallFile = 256_KiB;  // so that a full window is as large as the read-ahead of one file
constexpr runtime::Duration kPatience = std::chrono::milliseconds(200);

}  // namespace

void FilesAhead::listed(HandleId listing, const std::vector<DirectoryEntry>& entries) {
  if (!entries.empty()) pages_.add(ListedPage(listing, entries, FileType::regular));
}

void FilesAhead::listed_ahead(const meta::ReadDirectoryReply& page) {
  std::vector<InodeId> to_read, others;
  u64 bytes = 0;
  for (const meta::ReadDirectoryReply::Entry& entry : page.entries) {
    if (!entry.inode) continue;
    const Inode& inode = *entry.inode;
    const bool has_content =
        inode.type == FileType::regular && inode.size != 0 && !files_.pages().of(inode.id);
    if (has_content && to_read.size() < std::min(content_credit_, kWindowMost) &&
        inode.size <= kSmallFile - bytes) {
      to_read.push_back(inode.id);
      bytes += inode.size;
    } else if (others.size() < xattr_credit_) {
      others.push_back(inode.id);
    }
  }
  content_credit_ -= to_read.size();
  xattr_credit_ -= others.size();
  ask(to_read, kSmallFile);
  ask(others, 0);
}

// The window doubles with each file that follows its neighbour, and shrinks faster with each that does not.
// So a program that picks files from all over a data set causes nothing.
std::vector<InodeId> FilesAhead::next_in(ListedPage* page, InodeId file) {
  const InodeId before = std::exchange(last_read_, file);
  const AheadBudget budget = reader_.budget();
  if (page == nullptr) {
    window_ /= 4;
    last_was_ahead_ = false;
    return runs_.note_read(file, budget);
  }
  // A program that sorts a large directory goes through all its pages at once. These share the window.
  const ListedPage::Order order = page->come_to(file);
  const std::size_t pages = order == ListedPage::Order::listed ? 1 : pages_.count_of(page->listing());
  if (page->has(before)) content_credit_ = std::min(content_credit_ + kCreditForFile, kCreditMost);
  const bool follows = last_was_ahead_ || page->has(before) || pages > 1;
  window_ = follows ? std::clamp<std::size_t>(2 * window_, 2, kWindowMost) : window_ / 4;
  last_was_ahead_ = page->note_read(file);
  // Programs that read at the same time hide each other's neighbours. But each has a streak in its own page.
  const std::size_t window = std::max(window_, std::min(2 * page->streak(), kWindowMost));
  page->pace().note(budget);
  const std::size_t share = std::min((window + pages - 1) / pages, page->pace().files_that_fit(budget));
  if (window < kWindowLeast || pages > kSortedPagesMost || page->ahead() > share / 2) return {};
  return page->take_next(file, order, share - page->ahead());
}

void FilesAhead::begins_to_read(const OpenFile& file) {
  if (file.id() == last_read_) return;
  ListedPage* const page = pages_.find(file.id());
  std::vector<InodeId> wanted;
  for (const InodeId next : next_in(page, file.id())) {
    // The kernel may have the pages of a file that was open here. Then no read of it will come. But if it has
    // lost those of this file, it has most likely lost the next ones, too.
    if (files_.pages().of(next) && !file.was_open_before) {
      if (page != nullptr) page->note_read(next);
    } else if (!fetch_known(next)) {
      wanted.push_back(next);
    }
  }
  cold_prefetched_.erase(file.id());
  if (page != nullptr) prefetch_cold(*page, file.attributes.size);
  ask(wanted, kSmallFile);
}

// The object store takes long for the first byte, so files that are too large for the usual prefetch are
// requested early too. The read-ahead of a very large file would push them out of memory again.
void FilesAhead::prefetch_cold(const ListedPage& page, u64 file_size) {
  constexpr u64 kColdBytes = 32_MiB, kColdFilesMax = 16;
  if (file_size <= kSmallFile || !common_.scope.accepting() || !session_.chunk_io()->reads_cold_data() ||
      CFS_MUTANT(client_no_cold_prefetch, "client: each file of a cold directory waits for the object store"))
    return;
  const u64 count = std::min(kColdBytes / file_size, kColdFilesMax);
  for (const InodeId next : page.upcoming(count, pages_.count_of(page.listing()))) {
    if (held_.needs(next) || cold_prefetched_.find(next) != nullptr) continue;
    cold_prefetched_.put(next, true, 1);
    common_.scope.spawn(prefetch_from_store(next, kColdBytes / count));
  }
}

Task<void> FilesAhead::prefetch_from_store(InodeId file, u64 bytes) {
  const auto reply = co_await session_.ask(file.shard(), meta::GetExtents(file, 0, bytes)).result();
  if (!reply) co_return;
  std::vector<meta::ChunkRef> chunks;
  for (const meta::Extent& extent : reply->extents)
    if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content)) chunks.push_back(*chunk);
  session_.chunk_io()->expect(std::move(chunks));
}

// False if the shard has to be asked what the file consists of.
bool FilesAhead::fetch_known(InodeId file) {
  const Inode* const inode = leases_.attributes(file);
  if (inode == nullptr) return false;
  if (inode->type != FileType::regular || inode->size == 0 || inode->size > kSmallFile) return true;
  const ExtentCache* const extents = files_.closed_extents(*inode);
  if (extents == nullptr || extents->first_unknown(0, inode->size)) return false;
  for (const meta::Extent& extent : extents->in(0, inode->size)) reader_.fetch_ahead(extent);
  return true;
}

Task<void> FilesAhead::asks_for_xattrs(InodeId inode) {
  xattr_credit_ = std::min(xattr_credit_ + kCreditForFile, kCreditMost);
  if (leases_.lists(inode) != nullptr) co_return;
  // With the write lease the answer may be known here.
  ListedPage* const page = leases_.held(inode) == LeaseMode::write ? nullptr : pages_.find(inode);
  if (page != nullptr) co_await get_attributes(page->note_xattr_question(inode));
}

Task<bool> FilesAhead::misses_attributes(InodeId inode) {
  // A question about what this client is changing would wait until that is durable.
  const auto is_own = [this](InodeId file) {
    return held_.needs(file) || leases_.held(file) != LeaseMode::none;
  };
  ListedPage* const page = is_own(inode) || !common_.scope.accepting() ? nullptr : pages_.find(inode);
  if (page == nullptr) co_return false;
  std::vector<InodeId> wanted = page->take_next_without_attributes(inode);
  std::erase_if(wanted, is_own);
  if (wanted.empty()) co_return false;
  CFS_PROBE(client_attributes_ahead,
            "a client asks for the attributes of several files that another one holds");
  wanted.push_back(inode);
  const auto asking = std::make_shared<Asking>(common_.env.executor());
  asking->left = wanted.size();
  for (const InodeId file : wanted) common_.scope.spawn(ask_with_recall(file, asking));
  (void)co_await asking->done.wait_until(common_.env.now() + kPatience);
  co_return true;
}

// GetFiles recalls no lease. These questions do, and their messages travel together.
Task<void> FilesAhead::ask_with_recall(InodeId inode, std::shared_ptr<Asking> asking) {
  const u64 started = leases_.now();
  const Result<meta::InodeReply> reply =
      co_await session_.ask(inode.shard(), meta::GetAttributes(inode)).result();
  if (reply) (void)files_.learn(started, reply->inode);
  if (--asking->left == 0) asking->done.set();
}

Task<void> FilesAhead::get_attributes(std::vector<InodeId> inodes) {
  const std::shared_ptr<Asking> asking = ask(inodes, 0);
  if (asking->left != 0) (void)co_await asking->done.wait_until(common_.env.now() + kPatience);
}

std::shared_ptr<FilesAhead::Asking> FilesAhead::ask(const std::vector<InodeId>& inodes, u64 content_up_to) {
  auto asking = std::make_shared<Asking>(common_.env.executor());
  if (!common_.scope.accepting()) return asking;
  std::map<ShardId, std::vector<InodeId>> by_shard;
  // A question about what this client is changing would wait until that is durable.
  for (const InodeId inode : inodes)
    if (!held_.needs(inode)) by_shard[inode.shard()].push_back(inode);
  asking->left = by_shard.size();
  for (auto& [shard, its] : by_shard)
    common_.scope.spawn(ask_shard(shard, std::move(its), content_up_to, asking));
  return asking;
}

Task<void> FilesAhead::ask_shard(ShardId shard, std::vector<InodeId> inodes, u64 content_up_to,
                                 std::shared_ptr<Asking> asking) {
  const u64 started = leases_.now();
  meta::GetFiles get{std::move(inodes), content_up_to};
  Result<meta::GetFilesReply> reply = co_await session_.ask(shard, std::move(get)).result();
  if (!reply) reply = meta::GetFilesReply();  // who needs one of these files asks for it, and hears the error
  for (std::size_t i = 0; i < reply->files.size(); ++i) {
    meta::GetFilesReply::File& file = reply->files[i];
    CFS_PROBE(client_file_ahead, "a client gets a file before a program asks for it");
    (void)files_.learn(started, file.inode);
    if (const auto known = reply->xattrs_of(i)) leases_.learn_xattrs(started, file.inode.id, *known);
    if (!file.extents) continue;
    for (const meta::Extent& extent : *file.extents) reader_.fetch_ahead(extent);
    files_.keep_extents(file.inode, std::move(*file.extents));
  }
  if (--asking->left == 0) asking->done.set();
}

}  // namespace claudefs::client
