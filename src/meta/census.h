// Counts what a shard's replica holds, for audits (the simulator, fsck). This scans the whole shard.
#pragma once

#include <map>
#include <optional>
#include <set>

#include "meta/quota.h"
#include "meta/shard_machine.h"
#include "meta/volumes.h"

namespace claudefs::meta {

struct Census {
  u64 history = 0;  // rows that snapshots have saved, and that clones need until they are flattened
  u64 digest = 0;   // of every key and value: equal on replicas that applied the same entries
  u64 locks = 0;
  u64 prepared = 0;  // transactions that wait for another shard's decision
  u64 outbox = 0;    // messages not delivered yet
  u64 inodes = 0;
  u64 fragments = 0;  // of split directories
  u64 entries = 0;    // of directories
  // From extents to chunks, including content that waits for its purge.
  std::map<codec::ChunkHash, u64> references;
  struct Quota {
    std::map<QuotaSubject, QuotaUse> charged;   // the sum of what the inodes cost
    std::map<QuotaSubject, QuotaUse> recorded;  // the same, as the quota records have it
    std::map<QuotaSubject, QuotaUse> allowed;   // what the shard may use of limits
    std::map<QuotaSubject, QuotaUse> granted;   // of subjects whose home is this shard: granted to all shards
    std::map<QuotaSubject, i64> reserved;  // bytes that sessions may commit, as the quota records have them
    std::map<QuotaSubject, i64> reserves;  // the same, as the sum of the sessions' reserves
    std::vector<QuotaSubject> beyond;      // subjects that use and reserve more than the shard may
  } quota;
  std::set<VolumeId> volumes;   // of inodes, and of removed directories in the trash
  std::vector<Volume> records;  // of volumes, in shard 0
};
Census take_census(const ReadContext& shard);

// Finds a name whose inode is charged to another quota directory than its parent's content; nothing if there
// is none. `shards` are all shards, in order. Call it while nothing is being counted or on its way. It
// ignores files that have, or had when they were counted, several names: these may be anywhere.
std::optional<std::string> misplaced_charge(const std::vector<const ReadContext*>& shards);
// Finds a shard that would let a subject grow without asking its home, although limits apply to it.
std::optional<std::string> unenforced_limit(const std::vector<const ReadContext*>& shards);

}  // namespace claudefs::meta
