// Pins for a commit that follows at once, so that deleting the content soon after frees its space soon:
// docs/architecture/chunk-index.md#pins-and-the-safe-point.
#pragma once

#include "data/chunk_io.h"
#include "data/operations.h"

namespace claudefs::data {

inline constexpr u32 kBriefPinLevel = 5;

struct PinChunksBriefly {  // command: as PinChunks, for less than a minute
  static constexpr u16 kKind = 0x0440;
  using Reply = ChunkPlaces;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.hashes); }
};

// As ChunkIo::pin(). The cluster must have kBriefPinLevel.
runtime::Task<Result<PinnedChunks>> pin_briefly(ChunkIo& io, std::vector<codec::ChunkHash> hashes);

}  // namespace claudefs::data
