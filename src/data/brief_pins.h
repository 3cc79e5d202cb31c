// Pins for a commit that follows at once, so that deleting the content soon after frees its space soon:
// docs/architecture/chunk-index.md#pins-and-the-safe-point.
#pragma once

#include "data/chunk_io.h"
#include "data/operations.h"
#include "meta/levels.h"

namespace claudefs::data {

struct PinChunksBriefly {  // command: as PinChunks, for less than a minute
  static constexpr u16 kKind = 0x0440;
  using Reply = ChunkPlaces;
  std::vector<codec::ChunkHash> hashes;
  static auto fields(auto& self) { return field_list(self.hashes); }
};

// As ChunkIo::pin(). The cluster must have meta::kBriefPinLevel.
runtime::Task<Result<PinnedChunks>> pin_briefly(ChunkIo& io, std::vector<codec::ChunkHash> hashes);

}  // namespace claudefs::data
