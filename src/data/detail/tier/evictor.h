// Takes stored segments off flash when room is short: those first that have not changed for longest.
#pragma once

#include "base/lru.h"
#include "data/detail/segments/shard_writer.h"
#include "data/detail/tier/blob_contents.h"

namespace claudefs::data {

class Evictor {
 public:
  Evictor(Background& background, const ColdStore& store) : background_(background), store_(store) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

 private:
  double part_to_free() const;
  struct Choice {
    std::vector<StoredSegment> unused;  // their volume's policy evicts them
    std::vector<StoredSegment> oldest;  // they may leave if space is needed
    std::size_t skipped = 0;            // pinned or in use
  };
  runtime::Task<Choice> choose(ShardId shard, double part);
  runtime::Task<void> choose_of(const SegmentQueues* queues, VolumeId volume, u64 bytes, Choice* choice);
  runtime::Task<Result<void>> evict(ShardId shard, std::vector<StoredSegment> chosen);

  Background& background_;
  const ColdStore& store_;
  void forget_other_store(const std::shared_ptr<objects::ObjectStore>& store);
  std::weak_ptr<objects::ObjectStore> checked_in_;
  static constexpr u64 kCheckedMost = 65536;
  Lru<BlobId, runtime::Instant> checked_{kCheckedMost};  // when the object was seen to be there
};

}  // namespace claudefs::data
