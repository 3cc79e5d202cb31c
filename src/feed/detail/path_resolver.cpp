#include "feed/path_resolver.h"

#include "cluster/ask_shards.h"

namespace claudefs::feed {
namespace {

constexpr std::size_t kMaxCachedInodes = 500'000;
constexpr std::size_t kInodesPerRequest = 1024;

}  // namespace

Task<Result<void>> PathResolver::begin_page(const std::vector<meta::FeedCommit>* commits) {
  page_start_ = commits->front().at;
  removed_.clear();
  if (names_.size() > kMaxCachedInodes) names_.clear();
  std::set<InodeId> level, skipped{InodeId{}, source_.volume.root};
  const auto need = [&](InodeId inode) {
    if (!names_.contains(inode) && skipped.insert(inode).second) level.insert(inode);
  };
  for (const meta::FeedCommit& commit : *commits)
    for (const meta::FeedEvent& event : commit.events) {
      need(event.from.directory);
      need(event.to.directory);
      if (!event.to.name.empty())
        skipped.insert(event.inode);
      else if (event.from.name.empty())
        need(event.inode);
    }
  while (!level.empty()) {
    std::set<InodeId> batch;
    while (!level.empty() && batch.size() < kInodesPerRequest) batch.insert(level.extract(level.begin()));
    co_await fetch(batch);
    for (const InodeId inode : batch)
      if (names_.contains(inode)) need(names_[inode].begin()->directory);
  }
  co_return Result<void>();
}

// A name is mostly in the shard of its inode, but can be in any.
Task<Result<void>> PathResolver::fetch(std::set<InodeId> inodes) {
  const meta::FindPastNames none{source_.volume.id, page_start_, {}};
  Requests own, all;
  for (const InodeId inode : inodes)
    own.try_emplace(inode.shard(), none).first->second.inodes.push_back(inode);
  co_await send(std::move(own));
  std::erase_if(inodes, [this](InodeId inode) { return names_.contains(inode); });
  for (u16 shard = 0; !inodes.empty() && shard < source_.router.shard_count(); ++shard)
    all[ShardId{shard}] = {none.volume, none.before, {inodes.begin(), inodes.end()}};
  co_return co_await send(std::move(all)).result();
}

Task<Result<void>> PathResolver::send(Requests requests) {
  while (!requests.empty()) {
    bool is_indexing = false;
    for (const auto& [shard, reply] : co_await cluster::ask_shards(source_.env, source_.router, requests)) {
      for (const auto& [inode, names] : reply.names)
        for (const meta::EntryName& name : names)
          if (!removed_.contains({inode, name})) names_[inode].insert(name);
      std::vector<InodeId>& left = requests[shard].inodes;
      left.erase(left.begin(), left.begin() + std::min<std::ptrdiff_t>(reply.done, std::ssize(left)));
      if (left.empty()) requests.erase(shard);
      is_indexing |= reply.done == 0;
    }
    if (is_indexing) co_await source_.env.executor().sleep(std::chrono::milliseconds(200));
  }
  co_return Result<void>();
}

Task<Result<std::optional<std::string>>> PathResolver::path_of(meta::EntryName entry) {
  std::string path = entry.name;
  for (std::size_t depth = 0; entry.directory != source_.volume.root; ++depth) {
    if (!names_.contains(entry.directory)) co_await fetch(std::set(&entry.directory, &entry.directory + 1));
    const auto known = names_.find(entry.directory);
    if (known == names_.end() || depth > names_.size()) co_return std::nullopt;  // an orphan or a cycle
    entry = *known->second.begin();
    path.insert(0, path.empty() ? entry.name : entry.name + "/");
  }
  co_return path;
}

void PathResolver::remove(InodeId inode, const meta::EntryName& name) {
  removed_.emplace(inode, name);
  names_[inode].erase(name);
  if (names_[inode].empty()) names_.erase(inode);
}

void PathResolver::apply(const meta::FeedEvent& event) {
  if (!event.from.name.empty()) remove(event.inode, event.from);
  if (event.replaced != InodeId{}) remove(event.replaced, event.to);
  if (!event.to.name.empty()) names_[event.inode].insert(event.to);
  if (event.kind == meta::EventKind::exchanged) names_[event.replaced].insert(event.from);
}

}  // namespace claudefs::feed
