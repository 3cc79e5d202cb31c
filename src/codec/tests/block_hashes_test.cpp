// Goal: the hashes of the blocks give the very hash that the library makes of the chunk. Method: every number
// of leaves, every length of the last leaf, and memory that is not aligned.
#include "codec/block_hashes.h"

#include <gtest/gtest.h>

#include "codec/chunk_frame.h"
#include "codec/tests/bytes.h"

namespace claudefs::codec {
namespace {

TEST(BlockHashes, GiveTheHashOfTheChunk) {
  test::Rng rng(1);
  const Buffer bytes = test::random_bytes(rng, kMaxChunkLength + 64);
  DomainKey key;
  const auto agree = [&](std::size_t length) {
    key.bytes[length % key.bytes.size()] = static_cast<std::byte>(rng());
    const ByteSpan content = bytes.span().subspan(rng() % 64, length);
    const std::vector<BlockHash> blocks = hash_blocks(key, content);
    return blocks.size() == blocks_in(length) && hash_of_blocks(key, blocks) == hash_chunk(key, content);
  };
  for (std::size_t length = kBlockLength + 1; length <= kBlockLength + 2049; ++length)
    ASSERT_TRUE(agree(length)) << length;
  for (std::size_t length = kBlockLength + 1024; length <= kMaxChunkLength; length += 1024)
    ASSERT_TRUE(agree(length) && agree(length - test::between(rng, 1, 1023))) << length;
}

TEST(BlockHashes, ABlockAloneHasTheSameHashOnlyAtItsPlace) {
  test::Rng rng(2);
  const DomainKey key;
  for (const std::size_t last : {1, 1024, 1025, 8191, 8192}) {
    const Buffer content = test::random_bytes(rng, 5 * kBlockLength + last);
    const std::vector<BlockHash> all = hash_blocks(key, content);
    for (std::size_t i = 0; i < all.size(); ++i) {
      const Buffer block = content.slice(i * kBlockLength, i == 5 ? last : kBlockLength);
      EXPECT_EQ(hash_blocks(key, block, i), std::vector{all[i]});
      EXPECT_NE(hash_blocks(key, block, i + 1), std::vector{all[i]});
    }
  }
}

}  // namespace
}  // namespace claudefs::codec
