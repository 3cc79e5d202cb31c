// Joins reads of neighbouring bytes of a shard into one call, and also two small reads of any bytes. A stream
// asks for many chunks at once, and each call costs a message, a request to the disk and wake-ups on both
// sides.
#pragma once

#include <map>
#include <memory>

#include "data/detail/segments/nodes.h"
#include "data/detail/segments/patience.h"
#include "data/detail/segments/read_batches.h"
#include "data/messages.h"

namespace claudefs::data {

// Makes one call, and returns exactly the bytes that it asks for. `encrypted`: as in SegmentRecord.
runtime::Task<Result<Buffer>> read_from_holder(Nodes* nodes, NodeId holder, ShardRead read, bool encrypted,
                                               runtime::Duration timeout);

class JoinedReads {
 public:
  JoinedReads(Nodes& nodes, runtime::Scope& scope) : nodes_(nodes), scope_(scope) {}
  // Small calls then share requests: see ReadBatches. All reads of a call share its error and its memory. So
  // a damaged block also fails its neighbours. When `patience` ends, the read fails and the holder is
  // avoided.
  runtime::Task<Result<Buffer>> read(NodeId holder, ShardRead read, bool encrypted, const Patience* patience);

 private:
  struct Call;
  runtime::Task<void> send(std::shared_ptr<Call> call, bool encrypted, runtime::Duration max_delay);

  Nodes& nodes_;
  runtime::Scope& scope_;
  std::optional<ReadBatches> batches_;  // made at first use, because `scope_` may be constructed later
  std::map<store::ShardKey, std::shared_ptr<Call>> unsent_;  // the latest of each shard
};

}  // namespace claudefs::data
