// Frees the dead part of segments that also have live chunks. It moves the live chunks into new segments;
// then the old ones are empty and the Reclaimer frees them. The Compactor itself deletes nothing: the new
// copy of a chunk is durable and in the table before the index hears of it, and the old copy goes when the
// index counts nothing there any more.
#pragma once

#include <map>

#include "data/detail/background/queues.h"
#include "data/detail/background/repack.h"
#include "data/detail/reduction/server_chunks.h"

namespace claudefs::data {

struct CompactionPolicy {
  double dead_share_allowed = 0.08;  // as a part of the live bytes
  double always_from = 0.5;          // a segment with a larger dead part is always compacted
};
struct Garbage {  // over all segments with live data
  u64 live = 0, dead = 0;
  bool exceeds(CompactionPolicy policy) const {
    return dead > static_cast<u64>(static_cast<double>(live) * policy.dead_share_allowed);
  }
};
// Chooses the next segments to compact, out of those that are settled and partly dead. It prefers many dead
// bytes, in segments that have not changed for long, at a low cost in bytes to read and write. It stops when
// the dead bytes that remain are within what the policy allows. Pure.
std::vector<SegmentRecord> choose_for_compaction(std::vector<SegmentRecord> records, Garbage garbage, Hlc now,
                                                 CompactionPolicy policy);

class Compactor {
 public:
  Compactor(Background& background, ServerChunks& domains)
      : background_(background),
        domains_(domains),
        epochs_(background.env, background.router, {}),
        packer_(background),
        permits_(background.semaphores.get("compact", background.budget.compactions)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Waits for its turn, and moves the live chunks, under the present key epoch. Returns their bytes.
  runtime::Task<Result<u64>> rewrite(ShardId shard, SegmentBatch batch);
  // Adds what it knows about a shard that this node leads.
  void summarize(ShardId shard, StorageSummaryReply& reply) const;
  // The garbage on flash that the next rounds will free, as far as a few rows of the stored index tell.
  u64 due_bytes(const meta::ReadContext& state) const;
  u64 moved_bytes() const { return moved_; }  // by this node since it started

 private:
  struct Moving;  // chunks on their way
  runtime::Task<std::vector<SegmentRecord>> choose(ShardId shard, const RetryTimes<SegmentId>& retry);
  runtime::Task<std::vector<SegmentRecord>> choose_in(const SegmentQueues& queues, SegmentQueue queue,
                                                      Garbage garbage, CompactionPolicy policy,
                                                      const RetryTimes<SegmentId>& retry);
  runtime::Task<bool> compact_in_round(ShardId shard, RetryTimes<SegmentId>* retry, SegmentBatch batch);
  runtime::Task<Result<u64>> compact(SegmentBatch batch);
  runtime::Task<Result<void>> find_chunks(Moving& moving, const std::vector<SegmentRecord>& segments);
  runtime::Task<Result<void>> read_chunks(Moving& moving, SegmentPtr record);
  runtime::Task<Result<void>> reencrypt(Moving& moving, SegmentId segment);
  runtime::Task<Result<void>> write_chunks(Moving& moving);
  runtime::Task<Result<u64>> tell_index(const Moving& moving);

  Background& background_;
  ServerChunks& domains_;
  KeyEpochs epochs_;  // of no domain: it tells the present epoch
  ChunkPacker packer_;
  runtime::SharedSemaphore permits_;  // over all shards of this node
  std::map<ShardId, u64> moved_of_;
  u64 moved_ = 0;
};

}  // namespace claudefs::data
