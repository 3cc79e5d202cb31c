#include "client/detail/prefetch/directories_ahead.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {

constexpr std::size_t kDirectoriesAheadLeast = 3;  // a smaller window lists nothing
constexpr std::size_t kDirectoriesAheadMost = 8;
constexpr std::size_t kListingsAtOnce = 64;  // so that a silent shard does not collect questions
constexpr runtime::Duration kWalkGoesOnWithin = std::chrono::seconds(1);
constexpr runtime::Duration kWaitForListing = std::chrono::milliseconds(200);

}  // namespace

Task<void> DirectoriesAhead::begins_to_list(meta::ReadDirectory read) {
  come_to(read);
  const auto at = under_way_.find(read.directory);
  if (at == under_way_.end()) co_return;
  const std::shared_ptr<runtime::Event> done = at->second;
  (void)co_await done->wait_until(common_.env.now() + kWaitForListing);
}

void DirectoriesAhead::come_to(const meta::ReadDirectory& read) {
  const runtime::Instant now = common_.env.now();
  if (now - std::exchange(last_, now) > kWalkGoesOnWithin) window_ = 0;
  ListedPage* const page = pages_.find(read.directory);
  if (page == nullptr) window_ /= 4;
  if (page == nullptr || page->was_read(read.directory)) return;
  window_ = std::min(window_ + 1, kDirectoriesAheadMost);
  const ListedPage::Order order = page->come_to(read.directory);
  page->note_read(read.directory);
  if (window_ >= kDirectoriesAheadLeast && page->ahead() <= window_ / 2)
    start(page->take_next(read.directory, order, window_ - page->ahead()), read);
}

void DirectoriesAhead::listed(HandleId listing, const meta::ReadDirectory& read,
                              const std::vector<DirectoryEntry>& entries) {
  std::vector<DirectoryEntry> directories;
  for (const DirectoryEntry& entry : entries)
    if (entry.type == FileType::directory) directories.push_back(entry);
  if (directories.empty()) return;
  ListedPage& page = pages_.add(ListedPage(listing, directories, FileType::directory));
  // If all fit into the window, the program's order does not matter.
  if (read.opener && window_ == kDirectoriesAheadMost && directories.size() <= window_)
    start(page.take_all(), read);
}

void DirectoriesAhead::start(const std::vector<InodeId>& directories, const meta::ReadDirectory& like) {
  if (!common_.scope.accepting() || under_way_.size() >= kListingsAtOnce) return;
  std::vector<InodeId> wanted;
  for (const InodeId directory : directories) {
    if (under_way_.contains(directory) || leases_.held(directory) == LeaseMode::write ||
        listings_.has_first_page(directory))
      continue;
    under_way_[directory] = std::make_shared<runtime::Event>(common_.env.executor());
    wanted.push_back(directory);
  }
  if (!wanted.empty()) common_.scope.spawn(list_all(std::move(wanted), like));
}

Task<void> DirectoriesAhead::list_all(std::vector<InodeId> directories, meta::ReadDirectory like) {
  // The program's own question leaves first.
  co_await common_.env.executor().yield();
  // A listing brings no lease on a directory that lies in another shard.
  std::vector<InodeId> unknown = directories;
  std::erase_if(unknown, [this](InodeId directory) { return leases_.own_attributes(directory) != nullptr; });
  co_await files_ahead_.get_attributes(std::move(unknown));
  std::vector<Task<void>> listings;
  listings.reserve(directories.size());
  for (const InodeId directory : directories)
    listings.push_back(
        list_one({.directory = directory, .with_inodes = like.with_inodes, .opener = like.opener}));
  co_await runtime::join_all(common_.env.executor(), std::move(listings));
}

Task<void> DirectoriesAhead::list_one(meta::ReadDirectory read) {
  const InodeId directory = read.directory;
  // The read lease shows that no other client holds the directory, so this guess recalls nothing.
  if (leases_.held(directory) == LeaseMode::read ||
      CFS_MUTANT(client_guess_recalls_directory, "client: a guess takes a directory from another client")) {
    const u64 started = leases_.now();
    // Whoever needs this page asks for it, and hears the error.
    const Result<meta::ReadDirectoryReply> page = co_await session_.ask(directory.shard(), read).result();
    if (page) {
      CFS_PROBE(client_directory_ahead, "a client lists a directory before a program comes to it");
      const bool is_careless =
          CFS_MUTANT(client_believes_old_guess, "client: a page that it got ahead hides a later change");
      listings_.learn(is_careless ? leases_.now() : started, read, *page);
      files_.learn_listed(started, *page);
      files_ahead_.listed_ahead(*page);
    }
  }
  under_way_.extract(directory).mapped()->set();
}

}  // namespace claudefs::client
