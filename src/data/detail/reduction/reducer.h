// The second tier of reduction. Chunks that have not changed for a while get a shorter stored form: a delta
// against a similar chunk if there is one, else zstd, alone or as a delta against a neighbour.
// docs/formats/data-index.md says how the index stays right meanwhile. The Compactor frees the room of the
// old forms.
#pragma once

#include <map>
#include <memory>
#include <span>

#include "base/lru.h"
#include "data/detail/background/repack.h"
#include "data/detail/reduction/reduction_batch.h"
#include "data/detail/reduction/server_chunks.h"

namespace claudefs::data {

class Reducer {
 public:
  // `after`: for how long a segment must not have changed before its chunks are reduced.
  Reducer(Background& background, ServerChunks& chunks, runtime::Duration after)
      : background_(background),
        chunks_(chunks),
        after_(after),
        packer_(background),
        permits_(background.semaphores.get("reduce", background.budget.recompressions)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  void set_after(runtime::Duration after) { after_ = after; }
  // Clients read parts of their chunks, which the shorter forms do not allow. They wait as if they had
  // changed.
  void spare(std::span<const SegmentId> segments);
  // Adds what it knows about a shard that this node leads.
  void summarize(ShardId shard, StorageSummaryReply& reply) const;
  u64 saved_bytes() const { return saved_; }  // by this node since it started

 private:
  using BatchPtr = std::shared_ptr<ReductionBatch>;
  runtime::Task<std::vector<SegmentRecord>> choose(ShardId shard, const RetryTimes<SegmentId>& retry);
  runtime::Task<bool> reduce_in_round(ShardId shard, RetryTimes<SegmentId>* retry, SegmentBatch batch);
  bool is_spared(SegmentId segment);
  runtime::Task<void> wait_for_turn(u64 bytes);
  runtime::Task<Result<void>> reduce(ShardId shard, std::vector<SegmentId> segments, KeptAs kept);
  runtime::Task<Result<std::vector<BatchPtr>>> find_chunks(std::vector<SegmentId> segments);
  runtime::Task<Result<void>> reduce(BatchPtr batch, KeptAs kept);
  runtime::Task<Result<void>> read_chunks(BatchPtr batch);
  runtime::Task<BatchPtr> take_unencrypted(BatchPtr batch);
  runtime::Task<Result<void>> shorten(BatchPtr batch, KeptAs kept);
  runtime::Task<Result<void>> find_bases(BatchPtr batch);
  runtime::Task<Result<void>> match(BatchPtr batch);
  runtime::Task<Result<void>> pin(BatchPtr batch,
                                  std::map<codec::ChunkHash, std::vector<std::size_t>> wanted);
  runtime::Task<void> read_bases(BatchPtr batch);
  runtime::Task<void> make_forms(BatchPtr batch);
  runtime::Task<Result<void>> pin_neighbours(BatchPtr batch);
  runtime::Task<Result<void>> write_forms(BatchPtr batch, KeptAs kept);
  runtime::Task<Result<void>> tell_index(BatchPtr batch, KeptAs kept);

  Background& background_;
  ServerChunks& chunks_;
  runtime::Duration after_;
  ChunkPacker packer_;
  runtime::SharedSemaphore permits_;  // over all shards of this node
  std::map<ShardId, u64> unreduced_;
  Lru<SegmentId, runtime::Instant> read_in_parts_{1 << 18};  // when that was last reported
  u64 saved_ = 0;
};

}  // namespace claudefs::data
