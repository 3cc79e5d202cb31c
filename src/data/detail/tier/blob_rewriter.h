// Moves what lives in objects that are mostly dead into new ones, when that pays. Then the old ones can go.
#pragma once

#include "data/detail/tier/uploader.h"
#include "meta/tier.h"

namespace claudefs::data {

struct BlobUse {
  u64 length = 0;  // of the object
  u64 live = 0;    // bytes of its segments that are still there
  u64 away = 0;    // of these, the bytes that only the store has
  u64 away_segments = 0;
  runtime::Duration age{};
};
// By the prices of `tier`. Where the operator has named none, only the room counts.
bool pays_to_rewrite(const BlobUse& use, const meta::Tier& tier);

class BlobRewriter {
 public:
  BlobRewriter(Background& background, const ColdStore& store, Uploader& uploader)
      : background_(background), store_(store), uploader_(uploader) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

 private:
  runtime::Task<Result<void>> rewrite(ShardId shard, BlobId* cursor);

  Background& background_;
  const ColdStore& store_;
  Uploader& uploader_;
};

}  // namespace claudefs::data
