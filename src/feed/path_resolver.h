// Gives events the paths of their time. Shards tell the names at the start of a page; its events do the rest.
#pragma once

#include <set>

#include "feed/source.h"

namespace claudefs::feed {

class PathResolver {
 public:
  explicit PathResolver(const Source& source) : source_(source) {}

  // Prefetches the names that these commits need. All earlier events must have been applied.
  Task<Result<void>> begin_page(const std::vector<meta::FeedCommit>* commits);
  // With an empty name, the path of the inode `directory` itself.
  Task<Result<std::optional<std::string>>> path_of(meta::EntryName entry);
  void apply(const meta::FeedEvent& event);

 private:
  using Requests = std::map<ShardId, meta::FindPastNames>;
  Task<Result<void>> fetch(std::set<InodeId> inodes);
  Task<Result<void>> send(Requests requests);
  void remove(InodeId inode, const meta::EntryName& name);

  const Source& source_;
  meta::Hlc page_start_{};
  std::map<InodeId, std::set<meta::EntryName>> names_;     // at least one, but perhaps not all
  std::set<std::pair<InodeId, meta::EntryName>> removed_;  // in this page
};

}  // namespace claudefs::feed
