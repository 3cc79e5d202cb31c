// Writes full segments straight to the nodes that will hold them.
#pragma once

#include <set>

#include "data/detail/segments/nodes.h"
#include "data/detail/segments/segment_pool.h"
#include "data/detail/segments/shard_writer.h"
#include "data/detail/segments/transfer_window.h"

namespace claudefs::data {

inline constexpr runtime::Duration kWriteTimeLimit{60'000'000'000};

struct WrittenSegment {
  SealSegments::Sealed sealed;  // its shards are durable, but it is not in the table as sealed yet
  Hlc granted{};
  bool encrypted = false;  // as in SegmentRecord
  u32 proof_bytes = 0;     // set by the caller, who knows what the pieces are
};

class DirectWriter {
 public:
  DirectWriter(runtime::Env& env, Nodes& nodes, SegmentPool& pool)
      : env_(env),
        nodes_(nodes),
        pool_(pool),
        window_(std::make_shared<TransferWindow>(env.executor(), kWriteWindow)) {}
  void share_window(std::shared_ptr<TransferWindow::Line> line) {
    window_ = std::make_shared<TransferWindow>(env_.executor(), std::move(line));
  }
  // Tries other nodes and layouts until the time limit. `wanted`: see SegmentPool::take. `padded`: see
  // encode_segment. Errors: no_space, unavailable.
  runtime::Task<Result<WrittenSegment>> write(std::vector<Buffer> pieces, Redundancy wanted = {},
                                              Buffer padded = {});

 private:
  runtime::Env& env_;
  Nodes& nodes_;
  SegmentPool& pool_;
  std::shared_ptr<TransferWindow> window_;
};

// The search of a writer for nodes: remembers which are full, and until when it may go on.
class PlaceSearch {
 public:
  PlaceSearch(runtime::Env& env, Nodes& nodes)
      : env_(env), nodes_(nodes), deadline_(env.now() + kWriteTimeLimit) {}
  // Nodes that are writable and not full. Leaves out those that failed in the last round, if the others are
  // enough.
  std::vector<NodeId> candidates() const;
  void note(const std::vector<ShardFailure>& failures);
  // Grows after a timeout: on a slow link, a retry with the same limit would fail too.
  runtime::Duration timeout(runtime::Duration first) const { return timed_out_ ? 3 * first : first; }
  // Call this after a failure or if there are too few candidates. Waits a little, or returns the error that
  // ends the search.
  runtime::Task<Result<void>> next_round();

 private:
  runtime::Env& env_;
  Nodes& nodes_;
  runtime::Instant deadline_;
  std::set<NodeId> full_;
  std::set<NodeId> failed_;
  Error last_{Errc::unavailable, "too few nodes are up to write with redundancy"};
  u32 rounds_ = 0;
  bool timed_out_ = false;
};

}  // namespace claudefs::data
