// The content of a lost cluster, for a new one whose shards are being restored (meta/restore.h).
#pragma once

#include <set>

#include "cluster/shard_call.h"
#include "meta/restore.h"
#include "net/certificates.h"
#include "objects/object_store.h"

namespace claudefs::data {

inline constexpr std::string_view kObjectCounter =
    "blob";  // a shard's row with the number of its last object

// What a shard's rows say about uploads at the backup's moment. Give it all rows in the order of the backup.
struct UploadsAtBackup {
  void put(const meta::Row& row);
  void remove(std::string_view key);
  u64 last = 0;             // number of the last one that had begun
  std::set<u64> in_flight;  // numbers of those that had not ended
};

struct LaterObjects {
  UploadsAtBackup uploads;
  u64 awaited = 0;       // the backup waited for objects up to here
  u64 until = 0;         // objects up to here may be there, with any gaps
  bool and_more = true;  // and later ones, too
  // Of another generation, whose segment ids mean other content. They are only entered, to be deleted one
  // day.
  bool foreign = false;
};
// Objects that reached the store after the backup's moment. Router and store outlive the call.
runtime::Task<Result<void>> adopt_later_objects(cluster::Router& router, objects::ObjectStore& store,
                                                runtime::Executor& executor, net::ClusterId cluster,
                                                ShardId shard, LaterObjects later);

struct LostContent {
  u64 segments = 0;
  u64 bytes = 0;
};
// Comes after that: what only the lost nodes had is gone for good.
runtime::Task<Result<LostContent>> forget_flash(cluster::Router& router, ShardId shard);
// Comes when all shards have ended the restore, and before anybody writes. Content that is written again is
// then stored again, and not deduplicated against what is lost. Unlike forget_flash(), it also counts
// the content whose references were under way between shards.
runtime::Task<Result<LostContent>> mark_unrestored_chunks(runtime::Env& env, cluster::Router& router);

}  // namespace claudefs::data
