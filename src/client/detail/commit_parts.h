// Divides the extents of a write-back into parts. The chunks of a part are stored together.
#pragma once

#include <deque>
#include <memory>

#include "client/detail/flush_plan.h"
#include "data/chunk_io.h"

namespace claudefs::client {

struct CommitPart {
  std::vector<PlannedExtent> extents;
  u64 bytes = 0;  // in chunks
  u64 inline_bytes = 0;
  bool is_awaited = false;
  // The result of storing the part's chunks ahead of its commit. Null: not begun; empty: not finished.
  using Stored = std::optional<Result<data::StoredChunks>>;
  std::shared_ptr<Stored> stored;
};
using CommitParts = std::deque<CommitPart>;

std::vector<Buffer> chunks_of(const CommitPart& part);
std::size_t extents_in(const CommitParts& parts);
// Adds planned extents to `parts`, each of which takes up to `part_bytes` of chunks. Fills the last part
// first.
void add_parts(std::vector<PlannedExtent> extents, u64 part_bytes, CommitParts& parts);
// Takes the first part, and joins the next ones to it if they are stored already. A file has one commit at a
// time, so with one commit for each part, the latency of commits would limit a stream.
CommitPart take_for_commit(CommitParts& parts);

}  // namespace claudefs::client
