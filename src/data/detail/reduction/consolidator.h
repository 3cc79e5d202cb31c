// Rewrites regions of files into new chunks: inline content, and the live parts of mostly dead chunks.
#pragma once

#include <deque>

#include "data/detail/background/background.h"
#include "data/detail/reduction/server_chunks.h"
#include "meta/commands.h"
#include "meta/inline_content.h"

namespace claudefs::data {

inline constexpr u64 kConsolidateIdleMilliseconds = 5000;
inline constexpr runtime::Duration kConsolidateRetryAfter = std::chrono::seconds(60);
inline constexpr u64 kConsolidateBytesAtOnce = 8_MiB;
// Many files of a short burst are removed again soon, and its program wants the processor. So only a longer
// backlog of inline content is worked off at once.
inline constexpr runtime::Duration kInlineBacklogAfter = std::chrono::seconds(30);

class Consolidator {
 public:
  Consolidator(Background& background, ServerChunks& chunks)
      : background_(background),
        chunks_(chunks),
        inline_permits_(background.semaphores.get("consolidate", 2)),
        repack_permits_(background.semaphores.get("repack regions", 2)) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping

 private:
  struct Walk {  // through one of a shard's two queues
    bool is_inline = false;
    meta::RegionCursor cursor;
    runtime::Instant began{};  // at the head of the queue
    bool is_busy = false;      // its last round had a region with much inline content
    std::deque<meta::QueuedRegion> due;
    RetryTimes<std::pair<InodeId, u64>> skips;  // by region
  };
  struct Batch {  // of one volume
    std::vector<meta::RegionWork> regions;
    std::vector<Buffer> chunks;  // one for each group_for_repack() of all regions, in order
    u64 bytes = 0, bytes_of_large_files = 0;
  };
  struct ListedFiles {  // of one shard
    meta::QueueListedFiles next;
    runtime::Instant caught_up{};
    RetryTimes<InodeId> skips;
  };

  runtime::Task<void> run_walk(ShardId shard, bool is_inline);
  runtime::Task<Result<Buffer>> read_run(VolumeId volume, std::vector<meta::Extent> extents);
  runtime::Task<Result<u64>> add_to_batch(meta::RegionWork work, Batch& batch);
  runtime::Task<Result<StoredChunks>> store(ShardId shard, VolumeId volume, Batch& batch);

  // The rounds return true if the next one should follow soon.
  // In consolidator_regions.cpp.
  runtime::Task<bool> round(ShardId shard, Walk& walk);
  runtime::Task<void> find_due(ShardId shard, Walk& walk);
  runtime::Task<std::map<VolumeId, Batch>> read_due(ShardId shard, Walk& walk);
  runtime::Task<Result<meta::RepackRegions::Reply>> replace(ShardId shard, VolumeId volume, Batch batch,
                                                            bool is_inline);
  void skip(Walk& walk, const meta::QueuedRegion& region, const Error& why);

  // In consolidator_listed_files.cpp: all that serves inline content from below meta::kInlineRegionLevel.
  runtime::Task<bool> round(ShardId shard, ListedFiles& listed);
  runtime::Task<Result<std::size_t>> move_idle_files(ShardId shard, ListedFiles& listed);
  runtime::Task<Result<u64>> read_file(InodeId inode, u64 bytes_max, std::map<VolumeId, Batch>& batches,
                                       std::map<InodeId, u64>& versions);
  runtime::Task<Result<meta::RewriteContents::Reply>> rewrite(ShardId shard, VolumeId volume, Batch batch,
                                                              std::map<InodeId, u64> versions);

  Background& background_;
  ServerChunks& chunks_;
  runtime::SharedSemaphore inline_permits_, repack_permits_;  // over all shards of this node
};

}  // namespace claudefs::data
