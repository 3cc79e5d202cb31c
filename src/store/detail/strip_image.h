// Reads and checks the parts of an open strip.
#pragma once

#include "store/detail/shard_format.h"

namespace claudefs::store::detail {

// Returns fewer bytes only at the end. Offset, length and memory are multiples of kShardBlock.
using ReadAt = std::function<runtime::Task<Result<std::size_t>>(u64 offset, MutableByteSpan into)>;

std::string name_of(const ShardKey& key);
// The bytes for parse_shard_head_of().
runtime::Task<Result<Buffer>> read_shard_head(ReadAt read, ShardInfo info);
// `head` must outlive the task, and have checksums if it `verifies`.
// Errors: out_of_range, corrupt, those of `read`.
runtime::Task<Result<Buffer>> read_shard_range(ReadAt read, const ShardHead* head, u32 offset, u32 length,
                                               bool verifies);

}  // namespace claudefs::store::detail
