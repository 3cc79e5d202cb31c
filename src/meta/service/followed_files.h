// The last writes to the files that readers follow, in the leader's memory:
// docs/architecture/leases.md#followers.
#pragma once

#include <deque>

#include "base/lru.h"
#include "meta/file_changes.h"
#include "meta/range_lease.h"
#include "meta/shard_machine.h"

namespace claudefs::meta {

class FollowedFiles {
 public:
  bool contains(InodeId file) const { return files_.peek(file) != nullptr; }
  void note_commit(const CommitWrite& commit, const Inode& after);
  // Begins to note the file's commits. Returns nothing unless all versions after `since` are noted ones.
  std::optional<FileChanges> follow(ShardMachine& machine, const Inode& now, u64 since);

 private:
  struct File {
    u64 version = 0, size = 0;
    Time born;
    std::deque<std::vector<ByteRange>> commits{};  // the last one has made `version`
  };
  Lru<InodeId, File> files_{256};
};

}  // namespace claudefs::meta
