// Where a NameChange takes effect.
#pragma once

#include "meta/replica.h"

namespace claudefs::meta {

inline ShardId coordinator_of(const NameChange& change) {
  return (change.to ? change.to : change.from)->holder.shard();
}

inline bool is_within(ShardId shard, const NameChange& change) {
  return coordinator_of(change) == shard && change.inode.id.shard() == shard &&
         (!change.from || change.from->holder.shard() == shard) &&
         (!change.replaced || change.replaced->id.shard() == shard);
}

}  // namespace claudefs::meta
