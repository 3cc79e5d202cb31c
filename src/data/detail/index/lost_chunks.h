// Chunks whose stored form is lost. A file that is restored from elsewhere has the same chunks, and must not
// be deduplicated against these. Both commands need level 3. docs/architecture/chunk-index.md#lost-chunks
#pragma once

#include "data/operations.h"
#include "meta/operation_table.h"

namespace claudefs::data {

inline constexpr std::string_view kLostChunkPrefix = "l";
// An empty row, for a chunk that the index has.
inline std::string lost_chunk_key(const codec::ChunkHash& hash) {
  return std::string(kLostChunkPrefix) + std::string(as_text(hash.bytes));
}

// PinChunks answers for such a chunk with its location, but as not found.
inline bool is_marked_lost(const ChunkPlace& place) {
  return !place.found && place.location.segment != SegmentId{};
}

struct MarkChunksLost {  // from fsck
  static constexpr u16 kKind = 0x0234;
  using Reply = meta::Nothing;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.hashes); }
};
// From a writer that has stored the chunks again. Ignores those that are not marked. conflict: too late
struct ReplaceLostChunks {
  static constexpr u16 kKind = 0x0235;
  using Reply = meta::Nothing;
  struct Chunk {
    codec::ChunkHash hash;
    Location location;
    static auto fields(auto& self) { return field_list(self.hash, self.location); }
  };
  std::vector<Chunk> chunks;
  Hlc valid_until{};
  static auto fields(auto& self) { return field_list(self.chunks, self.valid_until); }
};

// A hook may not lead to the home of a lost chunk, so shard 0 lists such homes, and writers search them all.
inline constexpr std::string_view kLostHomesKey = "H";
struct LostHomes {
  std::vector<ShardId> homes;
  static auto fields(auto& self) { return field_list(self.homes); }
};
struct NoteLostHome {  // from that home
  static constexpr u16 kKind = 0x0238;
  using Reply = meta::Nothing;
  ShardId home{};
  bool has_lost_chunks = false;
  static auto fields(auto& self) { return field_list(self.home, self.has_lost_chunks); }
};
struct ListLostHomes {  // query
  static constexpr u16 kKind = 0x0239;
  using Reply = LostHomes;
  static auto fields(auto&) { return field_list(); }
};

// Returns false if the chunk had no mark.
bool unmark_lost(meta::ApplyContext& context, const codec::ChunkHash& hash);
void register_lost_chunks(meta::OperationTable& table);

}  // namespace claudefs::data
