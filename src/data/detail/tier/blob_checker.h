// Looks now and then whether the objects are still there, so that a loss is mended while flash has the
// content.
#pragma once

#include "data/detail/tier/blob_contents.h"

namespace claudefs::data {

class BlobChecker {
 public:
  BlobChecker(Background& background, const ColdStore& store) : background_(background), store_(store) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

 private:
  // Without `round`, only the oldest object is asked for.
  runtime::Task<Result<void>> check(ShardId shard, std::optional<u64> round);

  Background& background_;
  const ColdStore& store_;
};

}  // namespace claudefs::data
