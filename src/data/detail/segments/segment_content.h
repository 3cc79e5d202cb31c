// Checks a segment's bytes without a key. They are stored chunks, one behind the other
// (docs/formats/chunk.md).
#pragma once

#include <vector>

#include "base/buffer.h"
#include "runtime/env.h"

namespace claudefs::data {

// Checks the checksum of every chunk in the first `length` bytes of `pieces`, which are the whole content or
// its data shards. Errors: corrupt, naming the offset.
runtime::Task<Result<void>> check_segment_content(runtime::Env& env, std::vector<Buffer> pieces, u64 length);

// True if `pieces` consist of encrypted chunks only. Reads just their headers.
bool is_ciphertext(const std::vector<Buffer>& pieces);

}  // namespace claudefs::data
