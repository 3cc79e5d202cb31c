// Copies sealed segments into objects. Each leader does it for its own segments.
#pragma once

#include <map>
#include <set>

#include "data/detail/background/queues.h"
#include "data/detail/tier/cold_store.h"
#include "meta/tier_policy.h"

namespace claudefs::data {

class Uploader {
 public:
  Uploader(Background& background, const ColdStore& store)
      : background_(background), store_(store), permits_(background.semaphores.get("upload", kAtOnce)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Segments up to then go as soon as all of them are sealed, together.
  void store_soon(ShardId shard, Hlc until) { store_.backups[shard] = {until}; }
  // True if a scan that began after `since` found nothing left to upload for that backup.
  bool has_stored_backup(ShardId shard, runtime::Instant since) const;
  std::set<VolumeId> volumes_awaited_by_backup(ShardId shard) const;  // by the last scan
  // Adds what it knows about a shard that this node leads.
  void summarize(ShardId shard, StorageSummaryReply& reply) const;
  bool lags(ShardId shard) const;  // room is short, and segments wait

  struct Batch {  // becomes one object
    std::vector<SegmentRecord> segments;
    std::vector<BlobId> replaces;  // where they lie now; empty: they are not stored yet
    bool has_room_for(std::size_t count, u64 bytes) const;  // so many more segments
  };
  runtime::Task<Result<void>> store(ShardId shard, Batch batch);

 private:
  static constexpr std::size_t kAtOnce = 2;  // objects, over all shards of this node
  struct Figures {
    u64 stored = 0, away = 0, unstored = 0;  // bytes of segments
    u64 blobs = 0;
    Hlc began{};
    runtime::Instant scanned{};  // the same time, by the monotonic clock
    Hlc oldest_unstored{~u64{0}};
    Hlc oldest_open{~u64{0}};
    Hlc backup{};
    std::set<VolumeId> awaited;  // they have segments that this backup still lacks
  };
  struct Round {
    Figures figures;
    std::vector<SegmentRecord> segments;
    std::size_t skipped = 0;  // of volumes that upload only unused data
  };
  // `tiered_at`: when the volumes that upload only unused data are due.
  runtime::Task<std::vector<Batch>> choose(ShardId shard, runtime::Instant* tiered_at);
  runtime::Task<void> choose_required(const SegmentQueues* queues, SegmentQueue queue, VolumeId volume,
                                      Hlc granted_by, Round* round);
  runtime::Task<void> choose_unused(const SegmentQueues* queues, VolumeId volume, Hlc granted_by,
                                    Round* round);
  bool is_to_upload(const meta::ReadContext& state, const SegmentRecord& record) const;
  bool backup_waits_for(const meta::ReadContext& state, const SegmentRecord& record) const;
  runtime::Task<Result<void>> require_chunks_in(std::vector<SegmentId> segments);
  runtime::Task<void> require_tiered_chunks(ShardId shard, Batch* batch);
  runtime::Task<void> wait_for_turn(ShardId shard, Hlc granted, u64 length);

  Background& background_;
  const ColdStore& store_;
  runtime::SharedSemaphore permits_;
  std::map<ShardId, Figures> figures_;
  RetryTimes<SegmentId> unreadable_;  // they do not count towards a round's limit, or they could fill it
};

}  // namespace claudefs::data
