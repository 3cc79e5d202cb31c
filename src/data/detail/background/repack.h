// What compaction and reduction share: they write the chunks of whole segments into new ones.
#pragma once

#include "data/detail/background/background.h"
#include "data/detail/segments/direct_writer.h"

namespace claudefs::data {

inline constexpr u64 kBatchBytes = 2 * u64{kSmallSegmentMax};

// What content must have in common to come into one segment.
struct KeptAs {
  enum class InStore : u8 { by_policy, required, evicted };
  Redundancy wanted;
  VolumeId apart{};     // the volume, if it has a say in what goes to the object store
  bool pinned = false;  // it is not to leave flash now
  InStore in_store = InStore::by_policy;
  bool is_required() const { return in_store != InStore::by_policy; }
  auto operator<=>(const KeptAs&) const = default;
};
struct SegmentBatch {
  std::vector<SegmentRecord> segments;
  u64 live_bytes = 0;  // within the limit, unless one segment has more
  KeptAs kept;         // all of them
};
// `state` is that of their shard. Keeps the order among segments that are kept alike.
std::vector<SegmentBatch> into_batches(const meta::ReadContext* state, std::vector<SegmentRecord> segments,
                                       Hlc now, u64 max_bytes = kBatchBytes);

// Keeps `at_once` calls under way, in order, until one returns false or the node stops.
using BatchWork = std::function<runtime::Task<bool>(SegmentBatch)>;
runtime::Task<void> work_on_batches(Background* background, std::vector<SegmentBatch> batches,
                                    std::size_t at_once, BatchWork work);

// The batch may have waited for its turn, and a file with content in it may be pinned since.
void look_for_pins(const meta::ReadContext* state, SegmentBatch& batch, Hlc now);

// Evicted content passes through flash when it moves. True if the uploads have to catch up first.
runtime::Task<bool> waits_for_uploads(Background* background, ShardId shard, KeptAs kept);

// Asks only the shards that index these segments, if the table knows them.
runtime::Task<Result<std::vector<ChunksInReply>>> find_live_chunks(Background* background,
                                                                   std::vector<SegmentId> segments);

struct PackedChunks {
  std::vector<Location> places;  // in the order of the request
  Hlc valid_until{~u64{0}};      // commands that refer to the places carry this
};
class ChunkPacker {
 public:
  explicit ChunkPacker(Background& background)
      : background_(background),
        pool_(background.env, background.router, SessionId{}),
        writer_(background.env, background.nodes, pool_) {}
  // When this ends, the new segments are durable, and in the table as sealed. `reduced`: see SegmentRecord.
  // Each of `chunks` is a stored chunk, perhaps with its proof behind it.
  runtime::Task<Result<PackedChunks>> write(std::vector<Buffer> chunks, KeptAs kept, bool reduced);

 private:
  runtime::Task<Result<PackedChunks>> write(DirectWriter& writer, std::vector<Buffer> chunks, KeptAs kept,
                                            bool reduced);

  Background& background_;
  SegmentPool pool_;
  DirectWriter writer_;
};

}  // namespace claudefs::data
