// Rewrites file content that has not changed for a while into new chunks: inline content, and the live parts
// of mostly dead chunks.
#pragma once

#include <deque>

#include "data/detail/background/background.h"
#include "data/detail/reduction/inline_plan.h"
#include "data/detail/reduction/server_chunks.h"
#include "meta/operations.h"
#include "meta/partial_chunks.h"

namespace claudefs::data {

inline constexpr u64 kConsolidateIdleMilliseconds = 5000;
inline constexpr runtime::Duration kConsolidateRetryAfter = std::chrono::seconds(60);
inline constexpr u64 kConsolidateBytesAtOnce = 8_MiB;

class Consolidator {
 public:
  Consolidator(Background& background, ServerChunks& chunks)
      : background_(background), chunks_(chunks), permits_(background.semaphores.get("consolidate", 2)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

 private:
  // The content of one file that is to become chunks, all as of one data version.
  struct Rewrite {
    InodeId inode{};
    VolumeId volume{};
    u64 data_version = 0;
    struct Piece {
      u64 offset = 0;
      Buffer bytes;
    };
    std::vector<Piece> pieces;
  };
  using Skips = RetryTimes<InodeId>;
  struct Repacking {  // of one shard
    meta::RegionCursor cursor;
    std::deque<meta::QueuedRegion> due;
    RetryTimes<std::pair<InodeId, u64>> skips;  // by region
  };
  struct RepackBatch {  // of one volume
    meta::RepackRegions command;
    std::vector<Buffer> chunks;  // of all items, in order
  };

  runtime::Task<Result<std::size_t>> round(ShardId shard, Skips& skips);
  runtime::Task<Result<void>> collect(InodeId inode, std::vector<Rewrite>& rewrites, u64& bytes);
  runtime::Task<Result<Buffer>> read_run(VolumeId volume, std::vector<meta::Extent> extents);
  runtime::Task<Result<void>> move(std::vector<Rewrite> rewrites, Skips& skips);
  runtime::Task<Result<void>> move(VolumeId volume, std::vector<Rewrite> rewrites, Skips& skips);
  runtime::Task<Result<StoredChunks>> store(ShardId shard, VolumeId volume, std::vector<Buffer> plain);
  // In consolidator_repack.cpp. The round returns true if more regions are queued behind it.
  runtime::Task<bool> repack_round(ShardId shard, Repacking& repacking);
  runtime::Task<Result<u64>> read_region(meta::RegionWork work, RepackBatch& batch);
  runtime::Task<Result<meta::RepackRegions::Reply>> repack(ShardId shard, VolumeId volume, RepackBatch batch);

  Background& background_;
  ServerChunks& chunks_;
  runtime::SharedSemaphore permits_;  // over all shards of this node
};

}  // namespace claudefs::data
