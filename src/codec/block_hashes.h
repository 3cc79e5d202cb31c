// The hash of a chunk is the root of a tree. One level of that tree has a node for each block of 8 KiB. With
// this level, a reader can check one block against the chunk's hash. Pure and thread-safe.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "codec/chunk_hash.h"

namespace claudefs::codec {

inline constexpr std::uint32_t kBlockLength = 8 << 10;
using BlockHash = std::array<std::byte, 32>;

constexpr std::size_t blocks_in(std::size_t length) { return (length + kBlockLength - 1) / kBlockLength; }

// `content` begins with the block of this number, and ends with a block or with the chunk.
std::vector<BlockHash> hash_blocks(const DomainKey& domain, ByteSpan content, std::size_t first_block = 0);

// The nodes that cover `length` bytes each, which is kBlockLength times a power of two. `blocks` begin at a
// multiple of it, in a chunk that is longer.
std::vector<BlockHash> merge_blocks(const DomainKey& domain, std::vector<BlockHash> blocks,
                                    std::size_t length);

// Returns what hash_chunk() does. `blocks` are all of a chunk, merged or not, and two or more.
ChunkHash hash_of_blocks(const DomainKey& domain, std::span<const BlockHash> blocks);

}  // namespace claudefs::codec
