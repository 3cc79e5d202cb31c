// Lists a directory in which applications look up many names.
#include <algorithm>
#include "client/detail/prefetch/prefetcher.h"

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {
constexpr u32 kMaxAtomicListing = 4096;    // one reply holds so many entries, and shows them as of one moment
constexpr u64 kMaxPagedListing = 150'000;  // a range is split before it has so many
// These also bound the leases that a client gets for each that it has asked for, which a writer must recall.
constexpr u64 kEntriesPerRequest = 32, kEntriesPerSlowRequest = 128;
constexpr runtime::Duration kSlowRoundTrip = std::chrono::microseconds(750);
constexpr u64 kMinLookups = 2;  // a path leads through a directory with one
}  // namespace

u64 Prefetcher::entries_per_request() const {
  return session_.round_trip() >= kSlowRoundTrip ? kEntriesPerSlowRequest : kEntriesPerRequest;
}

void Prefetcher::on_lookup_hit(InodeId inode) {
  if (scans_.budget().use(ScanKind::lookup, inode)) scans_.budget().earn(ScanKind::lookup, kMaxEarlyEntries);
}

Task<void> Prefetcher::before_lookup_miss(InodeId directory, Caller caller) {
  const Inode* const known = leases_.attributes(directory);
  if (known != nullptr && known->type == FileType::directory && leases_.held(directory) == LeaseMode::read &&
      known->size <= scans_.budget().credit(ScanKind::lookup) && common_.scope.accepting() &&
      leases_.is_time_to_list(directory, 1))
    common_.scope.spawn(list_at_once(statahead_request(directory, directory, caller)));
  co_await wait_for(&statahead_in_flight_, directory);
}

bool Prefetcher::on_lookup_miss(InodeId directory, InodeId place, bool found, const Caller& caller) {
  // With the write lease, Delegations learns the names when that pays.
  if (leases_.held(place) != LeaseMode::read || !common_.scope.accepting()) return false;
  const Inode* const known = leases_.own_attributes(place);
  if (known == nullptr || known->size > kMaxPagedListing) return false;
  const bool at_once = place == directory && !is_split(*known) && known->size <= kMaxAtomicListing;
  if (!at_once && !found) return false;  // pages do not tell that a name is absent
  const u64 estimated_entries = known->size * (fragments_.of(directory).size() + 1);
  if (!scans_.counts_lookup(directory, place, estimated_entries)) return false;
  // Linux requests attributes only with the first entries of a listing, so `find` and `du` look up the
  // others.
  const u64 entries_per_lookup =
      listings_.has_first_page(place) ? kEntriesPerSlowRequest : entries_per_request();
  if (!leases_.is_time_to_list(place, std::max(kMinLookups, known->size / entries_per_lookup))) return false;
  meta::ReadDirectory read = statahead_request(directory, place, caller);
  common_.scope.spawn(at_once ? list_at_once(std::move(read)) : list_by_pages(std::move(read)));
  return true;
}

meta::ReadDirectory Prefetcher::statahead_request(InodeId directory, InodeId place,
                                                  const Caller& caller) const {
  meta::ReadDirectory read;
  read.directory = place;
  read.with_inodes = true;
  read.opener = session_.known_as(caller);
  for (const meta::Fragment& fragment : fragments_.of(directory))
    if (fragment.inode == place) read.after_cookie = fragment.first - 1;
  return read;
}

Task<void> Prefetcher::list_at_once(meta::ReadDirectory read) {
  const InodeId directory = read.directory;
  read.entries_max = kMaxAtomicListing;
  const auto done = std::make_shared<runtime::Event>(common_.env.executor());
  if (!statahead_in_flight_.emplace(directory, done).second) co_return;
  const u64 started = leases_.now();
  const Result<meta::ReadDirectoryReply> reply = co_await session_.ask(directory.shard(), read).result();
  statahead_in_flight_.erase(directory);
  done->set();  // the waiters resume after this task has ended
  // Whoever needs a name asks for it, and hears the error. The directory may also have grown meanwhile.
  if (!reply || !reply->end || reply->range_end != 0) co_return;
  CFS_PROBE(client_names_ahead, "a client lists a directory because names in it are looked up");
  count_new_names(directory, *reply);
  leases_.learn_all_names(started, directory, *reply);
  files_.learn_listed(started, *reply);
  if (reply->entries.size() <= meta::ReadDirectory().entries_max) listings_.learn(started, read, *reply);
  fetch_siblings(directory);
}

Task<void> Prefetcher::list_by_pages(meta::ReadDirectory read) {
  const InodeId place = read.directory;
  read.entries_max = meta::kGetFilesMost;
  const u64 began = leases_.now();
  const auto turn = co_await paging_.lock();
  // In a directory that changes, the next pages would most likely be in vain.
  while (leases_.is_unchanged_since(place, began) && common_.scope.accepting()) {
    const u64 started = leases_.now();
    const Result<meta::ReadDirectoryReply> page = co_await session_.ask(place.shard(), read).result();
    if (!page || page->entries.empty()) co_return;
    CFS_PROBE(client_pages_ahead,
              "a client lists a large or split directory because names in it are looked up");
    co_await get_attributes(learn_page(started, place, *page));
    if (page->end) co_return fetch_siblings(place);
    read.after_cookie = page->entries.back().cookie;
  }
}

void Prefetcher::count_new_names(InodeId place, const meta::ReadDirectoryReply& page) {
  for (const meta::ReadDirectoryReply::Entry& entry : page.entries)
    if (!leases_.name(place, entry.dentry.name)) scans_.budget().spend(ScanKind::lookup, entry.dentry.inode);
}

std::vector<InodeId> Prefetcher::learn_page(u64 started, InodeId place,
                                            const meta::ReadDirectoryReply& page) {
  if (CFS_MUTANT(client_believes_old_page)) started = leases_.now();
  count_new_names(place, page);
  files_.learn_listed(started, page);
  std::vector<InodeId> elsewhere;
  for (const meta::ReadDirectoryReply::Entry& entry : page.entries) {
    const InodeId inode = entry.dentry.inode;
    leases_.learn_name(started, place, entry.dentry.name, inode);
    if (inode.shard() != place.shard() && leases_.attributes(inode) == nullptr) elsewhere.push_back(inode);
  }
  return elsewhere;
}

}  // namespace claudefs::client
