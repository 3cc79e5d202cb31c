// Lists directories before a tree walk reaches them.
#include <algorithm>
#include "client/detail/prefetch/prefetcher.h"

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {
namespace {

constexpr std::size_t kMaxListingsInFlight = 64;  // so that an unresponsive shard does not collect requests

}  // namespace

Task<void> Prefetcher::on_list(meta::ReadDirectory read) {
  start_listings(read);
  co_await wait_for(&listings_in_flight_, read.directory);
  co_await wait_for(&statahead_in_flight_, read.directory);
}

Task<void> Prefetcher::wait_for(const InFlight* listings, InodeId directory) {
  const auto at = listings->find(directory);
  if (at == listings->end()) co_return;
  const std::shared_ptr<runtime::Event> done = at->second;
  (void)co_await done->wait_until(common_.env.now() + kMaxWait);
}

void Prefetcher::start_listings(const meta::ReadDirectory& like) {
  if (!common_.scope.accepting() || listings_in_flight_.size() >= kMaxListingsInFlight) return;
  const auto claim = [this](InodeId directory) {
    return leases_.held(directory) != LeaseMode::write && !listings_.has_first_page(directory) &&
           listings_in_flight_.emplace(directory, std::make_shared<runtime::Event>(common_.env.executor()))
               .second;
  };
  std::vector<InodeId> directories = scans_.predict(ScanKind::list, like.directory, claim);
  if (!directories.empty()) common_.scope.spawn(list_all(std::move(directories), like));
}

Task<void> Prefetcher::list_all(std::vector<InodeId> directories, meta::ReadDirectory like) {
  // The program's own request leaves first.
  co_await common_.env.executor().yield();
  // A listing brings no lease on a directory that lies in another shard.
  std::vector<InodeId> unknown = directories;
  std::erase_if(unknown, [this](InodeId directory) { return leases_.own_attributes(directory) != nullptr; });
  co_await get_attributes(std::move(unknown));
  std::vector<Task<void>> listings;
  listings.reserve(directories.size());
  for (const InodeId directory : directories)
    listings.push_back(
        list_one({.directory = directory, .with_inodes = like.with_inodes, .opener = like.opener}));
  co_await runtime::join_all(common_.env.executor(), std::move(listings));
}

Task<void> Prefetcher::list_one(meta::ReadDirectory read) {
  const InodeId directory = read.directory;
  // The read lease shows that no other client holds the directory, so this guess recalls nothing.
  if (leases_.held(directory) == LeaseMode::read) {
    const u64 started = leases_.now();
    // Whoever needs this page asks for it, and hears the error.
    const Result<meta::ReadDirectoryReply> page = co_await session_.ask(directory.shard(), read).result();
    if (page) {
      CFS_PROBE(client_directory_ahead, "a client lists a directory before a program comes to it");
      const bool is_careless = CFS_MUTANT(client_believes_old_guess);
      listings_.learn(is_careless ? leases_.now() : started, read, *page);
      files_.learn_listed(started, *page);
      fetch_files_of(*page);
    }
  }
  listings_in_flight_.extract(directory).mapped()->set();
}

}  // namespace claudefs::client
