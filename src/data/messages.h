// The calls by which nodes read and write journals and shards, for clients and for each other. Method numbers
// are on the wire: never renumber. Bulk bytes travel as the call's payload.
#pragma once

#include "base/ids.h"
#include "net/partition.h"
#include "net/rpc.h"
#include "objects/object_store.h"
#include "store/strip_sums.h"

namespace claudefs::data {

// Errors of all calls: unavailable, io_error, and those of store/journal.h and store/shard_store.h.
struct JournalAppend {  // payload: the bytes
  static constexpr u16 kMethod = 0x0301;
  using Reply = net::Empty;
  SegmentId segment{};
  u32 offset = 0;
  SessionId writer{};  // whose reservation it may use
  // Keeps a segment's appends in order, and their bytes off the main reactor's connections.
  net::Partition partition() const { return {static_cast<u8>(1 + segment.value % (net::kPartitions - 1))}; }
  static auto fields(auto& self) { return field_list(self.segment, self.offset, self.writer); }
};
struct JournalRead {  // reply payload: the bytes
  static constexpr u16 kMethod = 0x0302;
  using Reply = net::Empty;
  SegmentId segment{};
  u32 offset = 0;
  u32 length = 0;
  static auto fields(auto& self) { return field_list(self.segment, self.offset, self.length); }
};
// Closes an open segment at one journal, encodes what the journal holds as k+m shards, and writes these to
// `nodes`. Errors: `unavailable` if this node cannot write its shard, `busy` if another node cannot.
struct SealFromJournalReply {
  u32 length = 0;          // 0: the journal held nothing
  bool encrypted = false;  // as in SegmentRecord
  static auto fields(auto& self) { return field_list(self.length, self.encrypted); }
};
struct SealFromJournal {
  static constexpr u16 kMethod = 0x0303;
  using Reply = SealFromJournalReply;
  SegmentId segment{};
  u32 generation = 0;
  u8 data_shards = 1;
  u8 parity_shards = 0;
  std::vector<NodeId> nodes;
  static auto fields(auto& self) {
    return field_list(self.segment, self.generation, self.data_shards, self.parity_shards, self.nodes);
  }
};
struct JournalDrop {
  static constexpr u16 kMethod = 0x0304;
  using Reply = net::Empty;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};
struct ShardWrite {  // payload: the shard
  static constexpr u16 kMethod = 0x0310;
  using Reply = net::Empty;
  store::ShardKey key;
  SessionId writer{};  // whose reservation it may use
  static u64 bulk_bytes(const Buffer& payload) { return payload.size(); }
  static auto fields(auto& self) { return field_list(self.key, self.writer); }
};
struct ReserveSpaceReply {
  u64 bytes = 0;              // the whole reservation; less than `min_bytes` is a refusal
  bool is_full = false;       // `min_bytes`, or one byte, would not fit even without any reservations
  bool is_contended = false;  // a writer waits for space that others have reserved
  static auto fields(auto& self) { return field_list(self.bytes, self.is_full, self.is_contended); }
};
// Replaces the writer's reservation on this node: docs/data-path.md#free-space. `max_bytes` 0 ends it.
struct ReserveSpace {
  static constexpr u16 kMethod = 0x0315;
  static constexpr runtime::Duration kLifetime = std::chrono::minutes(5);
  using Reply = ReserveSpaceReply;
  SessionId writer{};
  u64 min_bytes = 0;
  u64 max_bytes = 0;
  bool is_blocked = false;  // the writer has found no space on the other nodes either
  static auto fields(auto& self) {
    return field_list(self.writer, self.min_bytes, self.max_bytes, self.is_blocked);
  }
};
struct ShardRead {  // reply payload: the bytes
  static constexpr u16 kMethod = 0x0311;
  using Reply = net::Empty;
  store::ShardKey key;
  u32 offset = 0;
  u32 length = 0;
  SessionId payer{};            // for QoS; 0: the session whose keep-alives use this connection
  bool skip_checksums = false;  // the reader verifies the bytes, and repeats the read if they are wrong
  // From level 4: a second range, whose bytes follow those of the first.
  u32 second_offset = 0;
  u32 second_length = 0;
  // From level 4: the first range is a compressed chunk, of whose content the reader wants this part. If the
  // second range begins with its piece proof, the holder trims the first to the pieces of the part.
  u32 part_offset = 0;
  u32 part_length = 0;
  bool may_be_trimmed() const { return part_length != 0; }
  u64 total_length() const { return u64{length} + second_length; }
  bool may_return(u64 bytes) const {
    return bytes <= total_length() && bytes >= (may_be_trimmed() ? second_length : total_length());
  }
  u64 bulk_bytes(const Buffer&) const { return may_be_trimmed() ? 0 : total_length(); }
  static auto fields(auto& self) {
    return field_list(self.key, self.offset, self.length, self.payer, self.skip_checksums, self.second_offset,
                      self.second_length, self.part_offset, self.part_length);
  }
};
// Several ShardReads with `skip_checksums`, which succeed or fail one by one. Errors: too_big; unsupported
// from release 0.4.0 and older.
struct ShardReadMany {  // reply payload: the bytes of those that succeed, in order
  static constexpr u16 kMethod = 0x031c;
  static constexpr std::size_t kMaxReads = 64;
  static constexpr u64 kMaxBytes = 2_MiB;  // before any is trimmed
  struct Read {
    store::ShardKey key;
    u32 offset = 0, length = 0, second_offset = 0, second_length = 0, part_offset = 0, part_length = 0;
    static Read of(const ShardRead& read) {
      return {read.key,           read.offset,      read.length,     read.second_offset,
              read.second_length, read.part_offset, read.part_length};
    }
    ShardRead alone() const {
      return {.key = key,
              .offset = offset,
              .length = length,
              .skip_checksums = true,
              .second_offset = second_offset,
              .second_length = second_length,
              .part_offset = part_offset,
              .part_length = part_length};
    }
    static auto fields(auto& self) {
      return field_list(self.key, self.offset, self.length, self.second_offset, self.second_length,
                        self.part_offset, self.part_length);
    }
  };
  struct Outcome {
    Errc code = Errc::ok;
    u32 length = 0;
    static auto fields(auto& self) { return field_list(self.code, self.length); }
  };
  struct Reply {
    std::vector<Outcome> outcomes;
    static auto fields(auto& self) { return field_list(self.outcomes); }
  };
  std::vector<Read> reads;
  SessionId payer{};  // as in ShardRead
  u64 bulk_bytes(const Buffer&) const {
    u64 bytes = 0;
    for (const Read& read : reads) {
      if (read.alone().may_be_trimmed()) return 0;
      bytes += read.alone().total_length();
    }
    return bytes;
  }
  static auto fields(auto& self) { return field_list(self.reads, self.payer); }
};
struct ShardRemove {
  static constexpr u16 kMethod = 0x0312;
  using Reply = net::Empty;
  std::vector<store::ShardKey> keys;
  static auto fields(auto& self) { return field_list(self.keys); }
};
struct ShardHoldsReply {
  std::vector<u8> held;                  // 1 or 0 for each key, in the order of the request
  std::vector<store::ShardKey> missing;  // with `probe`: indexed, but their files are deleted or truncated
  static auto fields(auto& self) { return field_list(self.held, self.missing); }
};
struct ShardHolds {
  static constexpr u16 kMethod = 0x0313;
  using Reply = ShardHoldsReply;
  std::vector<store::ShardKey> keys;
  bool probe = false;  // ask the disk, not only the index
  static auto fields(auto& self) { return field_list(self.keys, self.probe); }
};
// Sums over the node's strips. That of a range with a damaged strip is wrong on purpose.
// Errors: those of store::sum_strips().
struct SumStrips {
  static constexpr u16 kMethod = 0x0316;
  struct Reply {
    store::RangeSums sums;
    static auto fields(auto& self) { return field_list(self.sums); }
  };
  store::SegmentIds within;  // for narrow sums, one wide range
  bool is_narrow = false;
  static auto fields(auto& self) { return field_list(self.within, self.is_narrow); }
};
// The node may have strips in these ranges that the table does not name. It sweeps them soon.
struct SweepStrips {
  static constexpr u16 kMethod = 0x0317;
  using Reply = net::Empty;
  std::vector<store::SegmentIds> ranges;
  static auto fields(auto& self) { return field_list(self.ranges); }
};
// A range of a segment from the object store. Errors: stale (it is not there), corrupt, those of the store.
struct StoredRead {  // reply payload: the bytes
  static constexpr u16 kMethod = 0x0320;
  using Reply = net::Empty;
  SegmentId segment{};
  u32 offset = 0;
  u32 length = 0;
  SessionId reader{};  // 0: not known
  // Compare the whole segment with its checksum in the object's header. The chunks' own checksums also hold
  // for the bytes of another object.
  bool verify = false;
  SessionId payer{};  // for QoS; 0: the session whose keep-alives use this connection
  u64 bulk_bytes(const Buffer&) const { return length; }
  static auto fields(auto& self) {
    return field_list(self.segment, self.offset, self.length, self.reader, self.verify, self.payer);
  }
};
// Segments that somebody will soon ask for. The node gets them from the object store meanwhile.
struct StoredExpect {
  static constexpr u16 kMethod = 0x0321;
  using Reply = net::Empty;
  SegmentId first{};
  u32 count = 1;
  static auto fields(auto& self) { return field_list(self.first, self.count); }
};
struct StoredPiece {
  SegmentId segment{};
  u32 offset = 0;  // in what the request gives
  u32 length = 0;
  static auto fields(auto& self) { return field_list(self.segment, self.offset, self.length); }
};
struct StoredLeaveReply {
  objects::SignedGet request;
  u32 length = 0;  // of what it gives
  std::vector<StoredPiece> pieces;
  u32 rest = 0;  // so many of those that were asked for lie in another object
  static auto fields(auto& self) { return field_list(self.request, self.length, self.pieces, self.rest); }
};
// Leave to get a segment from the object store oneself, and those that follow it in the same object. Errors:
// busy (it has other readers: the node should get it once for all), unsupported, those of StoredRead.
struct StoredLeave {
  static constexpr u16 kMethod = 0x0322;
  using Reply = StoredLeaveReply;
  SegmentId first{};
  u32 count = 1;  // at most
  SessionId reader{};
  static auto fields(auto& self) { return field_list(self.first, self.count, self.reader); }
};

}  // namespace claudefs::data
