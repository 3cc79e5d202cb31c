#pragma once

#include "codec/chunk_frame.h"
#include "meta/volumes.h"

namespace claudefs::client {

inline codec::ChunkCodecOptions codec_of(const meta::VolumePolicy& policy) {
  return {policy.compression, policy.data.encrypt};
}

}  // namespace claudefs::client
