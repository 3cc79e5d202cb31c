// Takes stored segments off flash when room is short: the least often read first, then the oldest.
#pragma once

#include "base/lru.h"
#include "data/detail/segments/shard_writer.h"
#include "data/detail/tier/blob_contents.h"
#include "data/detail/tier/read_history.h"

namespace claudefs::data {

// What was freed or written is in the nodes' figures after that time.
inline constexpr runtime::Duration kFiguresFollow = std::chrono::seconds(5);

class Evictor {
 public:
  Evictor(Background& background, const ColdStore& store) : background_(background), store_(store) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Evicts segments that are read clearly less often than this evicted one. Returns true if it now fits.
  runtime::Task<bool> make_room_for(ShardId shard, SegmentId segment);
  ReadHistory& reads(ShardId shard) { return shards_[shard].reads; }

 private:
  struct OfShard {
    ReadHistory reads;
    EvictionOrder order;
    runtime::Instant order_expires{};
    bool may_have_more = false;  // another sweep could find candidates that the last one left out
    std::size_t pinned = 0;      // that the last sweep skipped
  };
  struct Sweep {
    u64 bytes = 0;  // of cold segments that it looks for
    EvictionOrder order = {};
    std::size_t rows = 0, pinned = 0;
    bool saw_all = true;
  };
  using Victims = std::vector<StoredSegment>;
  double part_to_free() const;
  runtime::Task<void> choose_unused(const SegmentQueues* queues, Victims* out, std::size_t* skipped);
  runtime::Task<void> update_order(ShardId shard, u64 bytes);
  runtime::Task<void> sweep_volume(const SegmentQueues* queues, VolumeId volume, u64 length, Sweep* sweep);
  // With `for_score`, only those that such a segment displaces.
  Victims take_coldest(ShardId shard, u64 bytes, std::optional<u32> for_score = {});
  runtime::Task<Result<void>> evict(ShardId shard, std::vector<StoredSegment> chosen);

  Background& background_;
  const ColdStore& store_;
  std::map<ShardId, OfShard> shards_;  // never erased, so references stay valid
  void forget_other_store(const std::shared_ptr<objects::ObjectStore>& store);
  std::weak_ptr<objects::ObjectStore> checked_in_;
  static constexpr u64 kCheckedMost = 65536;
  Lru<BlobId, runtime::Instant> checked_{kCheckedMost};  // when the object was seen to be there
};

}  // namespace claudefs::data
