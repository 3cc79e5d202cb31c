// Looks now and then whether the objects are still there, so that a loss is mended while flash has the
// content.
#pragma once

#include <map>
#include <set>

#include "data/backup.h"
#include "data/detail/tier/blob_contents.h"

namespace claudefs::data {

class BlobChecker {
 public:
  BlobChecker(Background& background, const ColdStore& store) : background_(background), store_(store) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

  void suspect(ShardId shard, BlobId blob);
  // Schedules the checks that a backup waits for. Returns when they ended; nothing: ask again.
  std::optional<runtime::Instant> check_for_backup(ShardId shard, const AskBackupContent& backup);
  // Objects that are gone, and had the only copy of content that is still needed.
  bool has_lost_objects(ShardId shard) const;

 private:
  struct Progress {
    std::weak_ptr<objects::ObjectStore> checked_in;  // empty: a check is due
    runtime::Instant checked_at{};
    Hlc backup{};          // the last one that has asked
    bool samples = false;  // the object after `sampled` is due
    BlobId sampled{};
    std::set<BlobId> suspects, lost;
    // The store's settings have changed after this time, and its newest objects are not checked yet.
    std::optional<Hlc> changed_after;
    bool asks_all = false;  // the next check includes all objects that flash can replace
  };
  void load_lost(ShardId shard);
  runtime::Task<void> sample(ShardId shard);
  runtime::Task<Result<void>> mark_lost(ShardId shard, BlobId blob, bool lost);
  runtime::Task<Result<void>> check_newest(ShardId shard, Hlc changed_after, Hlc changed_by);
  runtime::Task<Result<void>> check_last_move(ShardId shard);
  // Without `round`, only the oldest object is asked for.
  runtime::Task<Result<void>> check(ShardId shard, std::optional<u64> round);

  Background& background_;
  const ColdStore& store_;
  std::map<ShardId, Progress> progress_;  // entries stay
};

}  // namespace claudefs::data
