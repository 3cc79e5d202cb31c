// Replaces shards of sealed segments, for repair and balancing. The old shards stay until the new ones are
// durable on their nodes and in the table.
#pragma once

#include "data/detail/background/background.h"
#include "data/detail/repair/replacements.h"
#include "data/detail/segments/shard_writer.h"

namespace claudefs::data {

class Rebuilder {
 public:
  explicit Rebuilder(Background& background) : background_(background) {}
  // overtaken: a node did not take its shard, or the segment was changed meanwhile. It is worth to look again
  // at once.
  enum class Outcome : u8 { done, overtaken, failed, refused };  // refused: a node cannot take its strip

  // Writes all shards anew in any layout, one to each of `nodes`. `lies`: copies whose checksums match
  // although their bytes are wrong.
  runtime::Task<Outcome> lay_out(SegmentRecord record, ShardMask lies, Layout layout,
                                 std::vector<NodeId> nodes);
  // Replaces only some shards, in the same layout. `nodes` has the new holder of each replaced shard by its
  // place, and node 0 for each that stays. Shards that are `lost` are made from the others, the rest are
  // copied.
  // `job` must outlive the task.
  runtime::Task<Outcome> replace(SegmentRecord record, std::vector<NodeId> nodes, ShardMask lost,
                                 Replacement* job);

 private:
  runtime::Task<Result<std::vector<Buffer>>> read_checked(SegmentPtr record, ShardMask without);
  runtime::Task<Result<std::vector<Buffer>>> read_all(SegmentPtr record, ShardMask lies);
  runtime::Task<Result<std::vector<Buffer>>> make_shards(SegmentPtr record, std::vector<NodeId> nodes,
                                                         ShardMask lost);
  runtime::Task<Result<void>> seal(SealSegments op);
  runtime::Task<std::vector<HeldShard>> not_in_table(SegmentId segment, std::vector<HeldShard> strips);
  // Writes `shards`, then runs `commit`, which puts them into the table in place of `old`.
  runtime::Task<Outcome> put(ShardTarget target, std::vector<Buffer> shards,
                             runtime::Task<Result<void>> commit, std::vector<HeldShard> old);

  Background& background_;
};

}  // namespace claudefs::data
