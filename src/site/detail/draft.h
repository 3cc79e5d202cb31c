// A file's next content, which readers see only when one command puts it in place. A small change stays in
// memory; a large one is staged in the inode's shard.
#pragma once

#include "site/detail/replica.h"

namespace claudefs::site {

// Into parts that each fit into a command, to be applied in order. A window can be all inline extents.
std::vector<meta::ContentDelta> split_delta(meta::ContentDelta delta);

struct Draft {
  Task<Result<void>> add(Replica* replica, meta::ContentDelta more);  // one call at a time
  Task<Result<void>> copy(Replica* replica, meta::Inode source);      // for a new file
  Task<Result<void>> abandon(Replica* replica) const;

  // What the change is relative to. A new file has id 0 until it is staged.
  meta::Inode base;
  ShardId shard{};
  meta::ContentDelta delta;
  u64 generation = 0;  // 0: nothing is staged
};

}  // namespace claudefs::site
