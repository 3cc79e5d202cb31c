#include "client/detail/names/listing_cache.h"

#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::client {

std::optional<meta::ReadDirectoryReply> ListingCache::find(const meta::ReadDirectory& read) {
  const std::optional<u64> version = leases_.version_of(read.directory, leases_.now());
  const Page* const page = version ? pages_.find({*version, read.after_cookie}) : nullptr;
  if (page == nullptr) return std::nullopt;
  if (read.opener && read.opener != page->opener && !CFS_MUTANT(client_lists_for_anybody))
    return std::nullopt;
  meta::ReadDirectoryReply reply = page->head;
  reply.entries.reserve(page->entries.size());
  for (const auto& [dentry, cookie] : page->entries) {
    reply.entries.push_back({dentry, cookie, std::nullopt});
    if (!read.with_inodes || dentry.inode.shard() != read.directory.shard()) continue;
    // One listing by the shard is cheaper than a question for each inode.
    const Inode* const known = leases_.own_attributes(dentry.inode);
    if (known == nullptr) return std::nullopt;
    reply.entries.back().inode = *known;
  }
  CFS_PROBE(client_listing_kept, "a client lists a directory again without a question");
  ++leases_.counts().answered_here;
  return reply;
}

bool ListingCache::has_first_page(InodeId directory) {
  const std::optional<u64> version = leases_.version_of(directory, leases_.now());
  return version && pages_.peek({*version, 0}) != nullptr;
}

void ListingCache::learn(u64 started, const meta::ReadDirectory& read,
                         const meta::ReadDirectoryReply& reply) {
  const std::optional<u64> version = leases_.version_of(read.directory, started);
  if (!version) return;
  Page page{read.opener, {}, {{}, reply.end, reply.parent, reply.range_end}};
  constexpr u64 kPageBytes = 256;
  u64 bytes = kPageBytes + (read.opener ? read.opener->groups.size() * sizeof(u32) : 0);
  page.entries.reserve(reply.entries.size());
  for (const meta::ReadDirectoryReply::Entry& entry : reply.entries) {
    page.entries.emplace_back(entry.dentry, entry.cookie);
    bytes += sizeof(page.entries.back()) + entry.dentry.name.size();
  }
  pages_.put({*version, read.after_cookie}, std::move(page), bytes);
}

}  // namespace claudefs::client
