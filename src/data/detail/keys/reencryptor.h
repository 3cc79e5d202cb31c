// On request, compacts every segment that may have chunks of an old key epoch. Compaction always writes the
// present epoch, so the work is done when those segments are gone, and a new leader needs no cursor.
#pragma once

#include "data/detail/keys/records.h"
#include "data/detail/space/compactor.h"

namespace claudefs::data {

class Reencryptor {
 public:
  Reencryptor(Background& background, Compactor& compactor)
      : background_(background), compactor_(compactor) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  GetReencryption::Reply status(ShardId shard);

 private:
  Reencryption request(ShardId shard) const;
  runtime::Task<bool> count(ShardId shard, Hlc cutoff);  // false: interrupted
  runtime::Task<Result<void>> rewrite(ShardId shard, Hlc cutoff);

  Background& background_;
  Compactor& compactor_;
  std::map<ShardId, GetReencryption::Reply> progress_;
};

}  // namespace claudefs::data
