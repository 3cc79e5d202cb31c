#pragma once

#include "codec/chunk_keys.h"
#include "meta/context.h"

namespace claudefs::data {

// The key epoch of new chunks, from a replica of shard 0. It is 0 until the first rotation.
codec::KeyEpoch active_key_epoch(const meta::ReadContext& state);

}  // namespace claudefs::data
