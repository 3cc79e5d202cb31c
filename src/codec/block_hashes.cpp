#include "codec/block_hashes.h"

#include "codec/detail/blake3.h"
#include "codec/detail/blake3_tree.h"
#include "codec/detail/chunk_layout.h"

namespace claudefs::codec {

std::vector<BlockHash> hash_blocks(const DomainKey& domain, ByteSpan content, std::size_t first_block) {
  const SecretKey key = detail::derive_key(domain, detail::kHashPurpose);
  std::vector<BlockHash> nodes =
      detail::hash_leaves(key, content, first_block * (kBlockLength / detail::kLeafLength));
  for (std::size_t covered = detail::kLeafLength; covered < kBlockLength; covered *= 2)
    nodes = detail::level_above(key, nodes);
  return nodes;
}

std::vector<BlockHash> merge_blocks(const DomainKey& domain, std::vector<BlockHash> blocks,
                                    std::size_t length) {
  if (length == kBlockLength) return blocks;
  const SecretKey key = detail::derive_key(domain, detail::kHashPurpose);
  for (std::size_t covered = kBlockLength; covered < length; covered *= 2)
    blocks = detail::level_above(key, blocks);
  return blocks;
}

ChunkHash hash_of_blocks(const DomainKey& domain, std::span<const BlockHash> blocks) {
  return {detail::root_above(detail::derive_key(domain, detail::kHashPurpose), blocks)};
}

}  // namespace claudefs::codec
