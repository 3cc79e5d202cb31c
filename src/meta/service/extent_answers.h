// The extents that a reactor has lately told clients, in encoded form, so that further readers of a file cost
// no rows: docs/data-path.md#large-files.
#pragma once

#include <list>
#include <map>

#include "meta/operation_table.h"
#include "meta/operations.h"

namespace claudefs::meta {

class ExtentAnswers {
 public:
  explicit ExtentAnswers(u64 max_bytes = 32_MiB) : max_bytes_(max_bytes) {}

  struct Answer {
    Buffer reply;                     // an encoded GetExtentsReply
    std::vector<SegmentId> segments;  // that its first extents name
  };
  // As read_extents(), except that a full reply may be `truncated` although no extent follows.
  Result<Answer> read(const ReadContext& state, const GetExtents& op);
  // Call this whenever an extent's row changes. Rewrites do that without a new data version. 0: of any file.
  void forget(InodeId file);
  u64 bytes() const { return bytes_; }

 private:
  using Key = std::pair<InodeId, u64>;  // the file, and where a run begins
  struct Entry {
    u64 offset = 0, end = 0;
    SegmentId segment{};
    u32 encoded_at = 0, encoded_length = 0;
  };
  // All extents that touch a range. Runs may overlap, but none contains another.
  struct Run {
    u64 end = 0;
    u64 data_version = 0, generation = 0;
    std::vector<Entry> entries;
    std::string encoded;
    std::list<Key>::iterator in_order;
    u64 memory() const;
  };
  using Runs = std::map<Key, Run>;
  class Builder;

  static Run run_of(const GetExtentsReply& reply, u64 end);
  const Run* find(const Inode& file, u64 offset);
  void remember(Key key, Run run);
  Runs::iterator erase(Runs::iterator run);

  const u64 max_bytes_;
  u64 bytes_ = 0;
  Runs runs_;
  std::list<Key> order_;  // the least recently used first
};

// Makes a PlacedExtentsReply of a GetExtentsReply.
Buffer append_places(const Buffer& reply, const Buffer& places);

}  // namespace claudefs::meta
