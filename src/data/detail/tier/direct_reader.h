// Gets what a client is about to read from the object store before it is asked for. The client makes the
// requests itself, with leave from a node: that saves the nodes work, and one way over the network. If it
// does not reach the store, or others read the same, a node gets it.
#pragma once

#include "data/detail/segments/nodes.h"
#include "data/detail/tier/stored_segments.h"
#include "objects/signed_gets.h"

namespace claudefs::data {

// The nodes that read a segment from the object store for others, the best first. Readers of one segment meet
// at one node, which asks the store once for all of them. Neighbours share it.
std::vector<NodeId> store_readers(const Nodes& nodes, SegmentId segment);
inline constexpr u64 kSegmentsTogether = 32;  // as many as a writer gets at once

class DirectReader {
 public:
  struct Parts {
    runtime::Env& env;
    Nodes& nodes;
    runtime::Scope& scope;
    SessionId session{};
    objects::SignedGets* gets = nullptr;  // nullptr: everything comes through nodes
  };
  explicit DirectReader(Parts parts);
  // These lie in the store alone, and will be read soon.
  void expect(std::vector<SegmentId> segments);
  // For a segment that lies in the store alone. Returns nothing if a node is to be asked.
  runtime::Task<std::optional<Buffer>> read(SegmentId segment, u32 offset, u32 length);
  u64 bytes() const { return bytes_; }  // that were read so

 private:
  void expect_run(SegmentId first, u32 count);
  static runtime::Task<Result<u32>> fetch(DirectReader* self, SegmentId first, u32 count,
                                          StoredSegments::Take take);
  struct Incoming;
  runtime::Task<void> receive(std::shared_ptr<Incoming> incoming, objects::SignedGet request, u64 length);
  runtime::Task<Result<void>> take_all(StoredLeaveReply run, StoredSegments::Take take);
  runtime::Task<void> let_node_fetch(SegmentId first, u32 count);
  runtime::Task<void> forget_when_idle();
  void give_up(const Error& why);

  const Parts parts_;
  bool reaches_store_ = false;
  runtime::Instant tries_from_{};  // while it does not
  runtime::Instant last_read_{INT64_MIN / 2};
  bool forgets_ = false;  // forget_when_idle() runs
  u64 bytes_ = 0;
  StoredSegments segments_;
};

}  // namespace claudefs::data
