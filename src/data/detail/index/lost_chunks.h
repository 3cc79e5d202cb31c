// Chunks whose stored form is lost. A file that is restored from elsewhere has the same chunks, and must not
// be deduplicated against these. Both commands need level 3. docs/architecture/chunk-index.md#lost-chunks
#pragma once

#include "data/operations.h"
#include "meta/operation_table.h"

namespace claudefs::data {

// An empty row, for a chunk that the index has.
inline std::string lost_chunk_key(const codec::ChunkHash& hash) {
  return "l" + std::string(as_text(hash.bytes));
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

void register_lost_chunks(meta::OperationTable& table);

}  // namespace claudefs::data
