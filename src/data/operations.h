// Shard operations of the data plane: the chunk index and the segment table. Send them like those of
// meta/operations.h; data/ops/ executes them. Records: docs/formats/data-index.md.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "meta/levels.h"
#include "meta/operations.h"
#include "store/shard_store.h"

namespace claudefs::data {

using meta::Hlc;
using meta::Location;

// How a sealed segment is spread over nodes. 1+0 is one copy, 1+1 a mirror.
struct Layout {
  u8 data_shards = 1;
  u8 parity_shards = 0;
  auto operator<=>(const Layout&) const = default;
  static auto fields(auto& self) { return field_list(self.data_shards, self.parity_shards); }
};
// The least layout for a number of nodes: 1+0, 1+1, 2+1 (3 to 5), 4+2 (6 and more). Wider ones: layouts.h.
Layout policy_layout(std::size_t nodes);

// The proof of a chunk (codec/chunk_proof.h) takes less than one byte for so many of the chunk.
inline constexpr u32 kProofShare = 128;

// away: sealed, and only in the object store. It has no holders then.
enum class SegmentState : u8 { open = 0, sealed = 1, dead = 2, away = 3 };
struct SegmentRecord {
  SegmentId id{};
  SegmentState state = SegmentState::open;
  SessionId owner{};
  std::vector<NodeId> journals;  // while open: the nodes that mirror it
  Layout layout;                 // when sealed
  u32 generation = 0;            // when sealed: the newest generation of its shards
  std::vector<NodeId> nodes;     // when sealed: the holder of each shard, data shards first
  u32 length = 0;                // when sealed
  i64 live_bytes = 0;            // of chunks that the index has here
  bool ever_live = false;
  Hlc granted{};
  Hlc changed{};
  i64 indexed_bytes = 0;         // of all chunks that the index has ever had here, and of all proofs
  bool reduced = false;          // the second tier has looked at its chunks and made them as short as it can
  std::vector<u32> generations;  // of each shard, once some were replaced; before that all have `generation`
  // All its chunks are known to be encrypted, so its strips may bypass TLS. It is a row of its own, and no
  // field, because lists of records cannot grow: see SegmentsReply::encrypted.
  bool encrypted = false;
  static auto fields(auto& self) {
    return field_list(self.id, self.state, self.owner, self.journals, self.layout, self.generation,
                      self.nodes, self.length, self.live_bytes, self.ever_live, self.granted, self.changed,
                      self.indexed_bytes, self.reduced, self.generations);
  }
  // True if its content can never change again, wherever it lies.
  bool is_final() const { return state == SegmentState::sealed || state == SegmentState::away; }
  // True if files refer to it, or may do so: the reference of a synced write can still be on its way here.
  bool may_be_needed() const { return live_bytes > 0 || indexed_bytes < i64{length}; }
  // What compaction could free. A rest that is small enough to be the proofs of the live chunks does not
  // count.
  u64 dead_bytes() const {
    const auto live = static_cast<u64>(std::clamp<i64>(live_bytes, 0, length));
    return length - live <= live / kProofShare ? 0 : length - live;
  }
  store::ShardKey key_of(std::size_t place) const {
    return {id, static_cast<u8>(place), place < generations.size() ? generations[place] : generation};
  }
};

// --- chunk index: to meta::shard_of_chunk ---
struct ChunkPlace {
  bool found = false;
  Location location;
  u32 chunk_length = 0;
  std::optional<codec::ChunkHash> base;  // the chunk that its stored form builds on
  static auto fields(auto& self) {
    return field_list(self.found, self.location, self.chunk_length, self.base);
  }
};
struct ChunkPlaces {
  std::vector<ChunkPlace> places;  // in the order of the request
  Hlc valid_until{};               // how long the pins last
  static auto fields(auto& self) { return field_list(self.places, self.valid_until); }
};
struct FindChunks {  // query: does not promise that the chunks stay
  static constexpr u16 kKind = 0x0210;
  using Reply = ChunkPlaces;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.hashes); }
};
struct PinChunks {  // command: chunks that are found stay until `valid_until`; commits that use them carry it
  static constexpr u16 kKind = 0x0202;
  using Reply = ChunkPlaces;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.hashes); }
};

// --- segment table: to shard_of(segment) ---
struct SegmentsReply {
  std::vector<SegmentRecord> records;  // as asked or granted; segments that are not known have the state dead
  std::vector<u8> encrypted;           // SegmentRecord::encrypted of each; only FindSegments fills it
  static auto fields(auto& self) { return field_list(self.records, self.encrypted); }
  std::vector<SegmentRecord> take_records() {
    for (std::size_t i = 0; i < std::min(records.size(), encrypted.size()); ++i)
      records[i].encrypted = encrypted[i] != 0;
    return std::move(records);
  }
};
struct GrantSegments {  // command, to any shard: makes new open segments in that shard's table
  static constexpr u16 kKind = 0x0203;
  using Reply = SegmentsReply;
  SessionId owner{};
  u32 count = 1;
  // The nodes that will mirror the segments while they are open. Empty if they are to be sealed directly.
  std::vector<NodeId> journals;
  static auto fields(auto& self) { return field_list(self.owner, self.count, self.journals); }
};
// command: the segments' shards are durable. Refused (conflict) if the generation is not newer
struct SealSegments {
  static constexpr u16 kKind = 0x0204;
  using Reply = meta::Nothing;
  struct Sealed {
    SegmentId id{};
    u32 generation = 0;
    Layout layout;
    std::vector<NodeId> nodes;
    u32 length = 0;
    bool reduced = false;  // as in SegmentRecord; once true, it stays true
    static auto fields(auto& self) {
      return field_list(self.id, self.generation, self.layout, self.nodes, self.length, self.reduced);
    }
  };
  std::vector<Sealed> segments;
  // For each of `segments`, what the proofs of its chunks take. Empty: nothing. It counts from level 2 on.
  std::vector<u32> proof_bytes;
  std::vector<u8> encrypted;  // SegmentRecord::encrypted of each, or empty. It counts from level 4 on
  static auto fields(auto& self) { return field_list(self.segments, self.proof_bytes, self.encrypted); }
};
// Command: new shards are durable that replace some shards of a sealed segment. Refused (conflict) if any
// shard was replaced since `before`, (stale) if the segment is gone.
struct ReplaceShards {
  static constexpr u16 kKind = 0x020f;
  using Reply = meta::Nothing;
  SegmentId segment{};
  u32 before = 0;  // its generation when the new shards were made
  u32 generation = 0;
  std::vector<NodeId> nodes;  // the holder of each new shard by its place; node 0: this shard stays
  static auto fields(auto& self) {
    return field_list(self.segment, self.before, self.generation, self.nodes);
  }
};
struct BatchReplaceShards {  // command
  static constexpr u16 kKind = 0x04e0;
  struct Reply {
    std::vector<u8> is_done;  // for each; 0: it was refused
    static auto fields(auto& self) { return field_list(self.is_done); }
  };
  std::vector<ReplaceShards> all;
  static auto fields(auto& self) { return field_list(self.all); }
};
struct FindSegments {  // query
  static constexpr u16 kKind = 0x0211;
  using Reply = SegmentsReply;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};
// A shard's figures, as its leader knows them. Bytes are divided by how many more node failures they survive,
// given which nodes are up. If a node is up but does not have a shard that it should hold, that shard counts
// as lost.
struct StorageSummaryReply {
  u64 live_bytes = 0;     // stored form of the chunks in use, without redundancy
  u64 segment_bytes = 0;  // of sealed and open segments, without redundancy
  u64 raw_bytes = 0;      // with redundancy
  u64 full = 0;           // in the layout that they should have, with all holders up
  u64 degraded = 0;       // less than that, and still survives a failure
  u64 at_risk = 0;        // would be lost with one more failure, or cannot be read now
  u64 segments = 0;
  u64 chunks = 0;
  u64 missing_shards = 0;         // shards that nodes should hold and do not, though they are up
  u64 missing_bytes = 0;          // of the segments of these shards
  std::vector<NodeId> unchecked;  // nodes that are up but whose shards were not checked since they started
  u64 repair_bytes = 0;           // of segments that wait for repair
  u64 repaired_bytes = 0;         // since this leader began
  u64 repair_rate = 0;            // bytes a second, lately
  u64 reclaimable_bytes = 0;      // dead bytes, in segments or waiting in the index
  u64 compaction_debt = 0;      // the part of it that becomes free only when live chunks beside it are moved
  u64 reclaimed_bytes = 0;      // of segments that were freed since this leader began
  u64 reclaim_rate = 0;         // bytes a second, lately
  u64 unreadable_segments = 0;  // with fewer good shards than needed, if holders that are down count as good
  u64 moved_bytes = 0;          // by compaction, since this leader began; also part of reclaimed_bytes
  u64 saved_bytes = 0;          // how much more the chunks of this index would take without the second tier
  u64 unreduced_bytes = 0;      // live bytes in sealed segments that the second tier has not looked at
  u64 balance_bytes = 0;        // of shards that should move to emptier nodes
  u64 balanced_bytes = 0;       // of shards that have moved there since this leader began
  u64 balance_rate = 0;         // bytes a second, lately
  std::vector<u64> lost_with_racks;  // bytes that would be lost with each rack of the request
  u64 held_bytes = 0;                // of segments of which the nodes `held_by` of the request have a part
  // In the object store.
  u64 stored_bytes = 0;    // of segments that have a copy there
  u64 away_bytes = 0;      // the part of it that is on flash no more
  u64 unstored_bytes = 0;  // of segments that are to get there
  u64 blobs = 0;
  // When the leader last began to look for what is to get there, and when the oldest of that was granted.
  Hlc store_looked{}, oldest_unstored{};
  std::vector<NodeId> behind;  // nodes that are back, but have not caught up with the metadata yet
  // How many more nodes may fail before some segment is unreadable; negative: one is. Nothing: none is on
  // flash.
  std::optional<i64> failures_survived;
  u64 restripe_bytes = 0;  // of segments that wait for a wider stripe
  i64 restripe_frees = 0;  // raw bytes; negative if the stripes gain parity
  u64 restripe_rate = 0;   // bytes a second
  static auto fields(auto& self) {
    return field_list(self.live_bytes, self.segment_bytes, self.raw_bytes, self.full, self.degraded,
                      self.at_risk, self.segments, self.chunks, self.missing_shards, self.missing_bytes,
                      self.unchecked, self.repair_bytes, self.repaired_bytes, self.repair_rate,
                      self.reclaimable_bytes, self.compaction_debt, self.reclaimed_bytes, self.reclaim_rate,
                      self.unreadable_segments, self.moved_bytes, self.saved_bytes, self.unreduced_bytes,
                      self.balance_bytes, self.balanced_bytes, self.balance_rate, self.lost_with_racks,
                      self.held_bytes, self.stored_bytes, self.away_bytes, self.unstored_bytes, self.blobs,
                      self.store_looked, self.oldest_unstored, self.behind, self.failures_survived,
                      self.restripe_bytes, self.restripe_frees, self.restripe_rate);
  }
};
struct StorageSummary {  // answered from the leader's memory, without a scan
  static constexpr u16 kKind = 0x0212;
  using Reply = StorageSummaryReply;
  std::vector<NodeId> up;  // nodes that are up and whose disks are sound
  u16 nodes_total = 0;
  std::vector<u64> incarnations;           // of the nodes in `up`, by the cluster map; may be empty
  std::vector<std::vector<NodeId>> racks;  // the nodes of each rack
  std::vector<NodeId> held_by;
  static auto fields(auto& self) {
    return field_list(self.up, self.nodes_total, self.incarnations, self.racks, self.held_by);
  }
};
struct ReportBadCopyReply {
  bool needed = true;  // false: it is left over from a former layout or from a write that was given up
  static auto fields(auto& self) { return field_list(self.needed); }
};
// To a segment's leader: a read found this copy lost or wrong. The leader looks for itself, and lays the
// segment out anew if that helps.
struct ReportBadCopy {
  static constexpr u16 kKind = 0x0220;
  using Reply = ReportBadCopyReply;
  SegmentId segment{};
  u32 generation = 0;
  u8 index = 0;
  // The copy's checksums match though its content is wrong, so its holder cannot know.
  bool lies = false;
  static auto fields(auto& self) { return field_list(self.segment, self.generation, self.index, self.lies); }
};

}  // namespace claudefs::data
