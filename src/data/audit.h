// What `claudefs fsck` asks of the chunk index and the segment table: it reads them page by page and repairs
// what it has proved wrong. A page shows its shard at one moment. Kinds are on the wire: never renumber.
#pragma once

#include <optional>
#include <vector>

#include "data/operations.h"
#include "meta/shard_machine.h"

namespace claudefs::data {

struct AuditChunksReply {
  struct Row {
    codec::ChunkHash hash;
    Location location;
    u64 references = 0;
    Hlc changed{};
    // True if the chunk is in the queue for reclaiming exactly when it has no references, and if it is listed
    // under its place.
    bool listed_rightly = true;
    std::optional<codec::ChunkHash> base;  // the chunk that its stored form builds on
    bool is_base = false;
    static auto fields(auto& self) {
      return field_list(self.hash, self.location, self.references, self.changed, self.listed_rightly,
                        self.base, self.is_base);
    }
  };
  std::vector<Row> rows;
  bool end = false;
  codec::ChunkHash last;  // the last chunk that was looked at: the next page begins after it
  static auto fields(auto& self) { return field_list(self.rows, self.end, self.last); }
};
struct AuditChunks {  // query: in the order of their hashes
  static constexpr u16 kKind = 0x0230;
  using Reply = AuditChunksReply;
  codec::ChunkHash after;
  bool from_start = true;
  u32 rows_max = 4096;
  bool deltas_only = false;  // only chunks that build on others; a page may have none though more follow
  static auto fields(auto& self) {
    return field_list(self.after, self.from_start, self.rows_max, self.deltas_only);
  }
};
struct AuditSegmentsReply {
  std::vector<SegmentRecord> records;
  bool end = false;
  static auto fields(auto& self) { return field_list(self.records, self.end); }
};
struct AuditSegments {  // query: in the order of their ids
  static constexpr u16 kKind = 0x0231;
  using Reply = AuditSegmentsReply;
  SegmentId after{};
  u32 rows_max = 1024;
  static auto fields(auto& self) { return field_list(self.after, self.rows_max); }
};
// Refused (conflict) if the record has changed since fsck judged it.
struct RepairChunk {  // command
  static constexpr u16 kKind = 0x0232;
  using Reply = meta::Nothing;
  codec::ChunkHash hash;
  Hlc if_changed{};
  u64 references = 0;
  static auto fields(auto& self) { return field_list(self.hash, self.if_changed, self.references); }
};
struct RepairSegment {  // command
  static constexpr u16 kKind = 0x0233;
  using Reply = meta::Nothing;
  SegmentId segment{};
  Hlc if_changed{};
  i64 live_bytes = 0;
  static auto fields(auto& self) { return field_list(self.segment, self.if_changed, self.live_bytes); }
};

void register_audit(meta::OperationTable& table);

}  // namespace claudefs::data
