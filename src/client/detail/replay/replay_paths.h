// Finds the paths under which programs knew the inodes of a replay, for reports of conflicts.
#pragma once

#include <deque>

#include "client/detail/names/names.h"
#include "client/detail/replay/pending.h"

namespace claudefs::client {

class ReplayPaths {
 public:
  ReplayPaths(ClusterSession& session, const Names& names) : session_(session), names_(names) {}
  void learn(const std::map<InodeId, Names::Link>& open_files, const std::deque<PendingChange>& changes);
  std::vector<InodeId> companions_of(InodeId file) const;  // after components_of()
  // Below the root of the volume. An inode whose name is not known is called "inode-NUMBER".
  Task<std::vector<std::string>> components_of(InodeId inode);
  Task<std::string> describe(PendingChange change);  // one line, such as: rename "/a/x" "/a/y"
  InodeId parent_of(InodeId inode) const;            // after components_of(); 0: not known

 private:
  Task<std::string> quoted_path(Names::Link link);
  Task<Result<Names::Link>> ask_for_link(InodeId directory);

  ClusterSession& session_;
  const Names& names_;
  std::map<InodeId, Names::Link> links_;
};

}  // namespace claudefs::client
