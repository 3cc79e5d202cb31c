// Encodes a segment and writes its shards to nodes. Used by writers, sealing and repair.
#pragma once

#include "codec/erasure.h"
#include "data/detail/segments/nodes.h"
#include "data/detail/segments/transfer_window.h"
#include "data/operations.h"

namespace claudefs::data {

// The k+m shards of a segment whose content is given in pieces. If these were built side by side in a block
// from codec::allocate_padded, pass it as `padded` to save a copy.
runtime::Task<Result<std::vector<Buffer>>> encode_segment(runtime::Env& env, Layout layout,
                                                          std::vector<Buffer> pieces, Buffer padded = {});

struct ShardFailure {
  NodeId node{};
  Error error;
};
struct ShardTarget {
  SegmentId segment{};
  u32 generation = 0;
  std::vector<NodeId> nodes;  // one for each shard; node 0: this one is not written
  bool encrypted = false;     // as in SegmentRecord
};
// Writes all shards in parallel and returns those that failed. If none did, all are durable. With a `window`,
// each waits for room in it. `timeout` grows for shards that are longer than a small segment.
runtime::Task<std::vector<ShardFailure>> write_shards(runtime::Env& env, Nodes& nodes, ShardTarget target,
                                                      std::vector<Buffer> shards, runtime::Duration timeout,
                                                      std::shared_ptr<TransferWindow> window = nullptr);

struct HeldShard {
  NodeId node{};
  store::ShardKey key;
};
void list_shards(const SegmentRecord& record, std::vector<HeldShard>& out);
void list_shards(const ShardTarget& target, std::vector<HeldShard>& out);
// Best effort: shards that stay are found later by their holders' sweeps.
runtime::Task<void> remove_shards(runtime::Env& env, Nodes& nodes, std::vector<HeldShard> shards);

}  // namespace claudefs::data
