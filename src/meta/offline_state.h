// Direct access to the stored state of a shard that is not running, for recovery from a damaged log.
#pragma once

#include "meta/hlc.h"
#include "raft/types.h"
#include "store/kv.h"

namespace claudefs::meta {

// The last entry that the shard has applied; zero if there is none.
Result<raft::LogEnd> applied_end(const store::Kv& kv, ShardId shard);
Result<Hlc> last_change(const store::Kv& kv, ShardId shard);  // the timestamp of that entry

// Skips the ids that lost log entries may have assigned, because data disks and clients may still know them.
// Only for a shard without other replicas.
Result<void> skip_lost_ids(store::Kv& kv, ShardId shard);

}  // namespace claudefs::meta
