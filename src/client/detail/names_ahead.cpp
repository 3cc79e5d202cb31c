#include "client/detail/names_ahead.h"

#include <algorithm>

#include "base/probe.h"

namespace claudefs::client {
namespace {
constexpr u32 kListedMost = 4096;  // one answer holds so many entries, and shows them as of one moment
// A listing brings a lease on each file, which a writer has to ask back. So a client gets at most so many
// times the leases that it has asked for.
constexpr u64 kEntriesForALookup = 8;
constexpr u64 kLookupsLeast = 2;  // a path leads through a directory with one
}  // namespace

void NamesAhead::looked_up(InodeId directory, const Caller& caller) {
  // With the write lease, HeldInodes learns the names when that pays.
  if (leases_.held(directory) != LeaseMode::read || !common_.scope.accepting()) return;
  const Inode* const known = leases_.attributes(directory);
  if (known == nullptr || known->size > kListedMost) return;
  if (leases_.is_time_to_list(directory, std::max(kLookupsLeast, known->size / kEntriesForALookup)))
    common_.scope.spawn(list(directory, session_.known_as(caller)));
}

Task<void> NamesAhead::list(InodeId directory, Caller caller) {
  meta::ReadDirectory read;
  read.directory = directory;
  read.entries_max = kListedMost;
  read.with_inodes = true;
  read.opener = std::move(caller);
  const u64 started = leases_.now();
  const Result<meta::ReadDirectoryReply> reply =
      co_await session_.ask(directory.shard(), std::move(read)).result();
  // Whoever needs a name asks for it, and hears the error. The directory may also have grown meanwhile.
  if (!reply || !reply->end || reply->range_end != 0) co_return;
  CFS_PROBE(client_names_ahead, "a client lists a directory because names in it are looked up");
  leases_.learn_all_names(started, directory, *reply);
  for (const meta::ReadDirectoryReply::Entry& entry : reply->entries)
    if (entry.inode && !is_split(*entry.inode)) (void)files_.learn(started, *entry.inode);
}

}  // namespace claudefs::client
