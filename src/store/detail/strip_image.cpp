#include "store/detail/strip_image.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/mutant.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {

using runtime::Task;

std::string name_of(const ShardKey& key) {
  return fmt::format("shard {:x}.{}.{}", key.segment.value, key.generation, key.index);
}

Task<Result<Buffer>> read_shard_head(ReadAt read, ShardInfo info) {
  Buffer bytes = Buffer::allocate(shard_data_at(info.length), kShardBlock);
  const std::size_t got = co_await read(0, bytes.mutable_span());
  co_return bytes.slice(0, got);
}

Task<Result<Buffer>> read_shard_range(ReadAt read, const ShardHead* head, u32 offset, u32 length,
                                      bool verifies) {
  const ShardInfo& info = head->info;
  if (u64{offset} + length > info.length)
    co_return fail(Errc::out_of_range, fmt::format("{} has {} bytes", name_of(info.key), info.length));
  const u32 from = offset / kShardBlock * kShardBlock;
  const u32 end =
      static_cast<u32>(std::min<u64>(u64{shard_blocks(offset + length)} * kShardBlock, info.length));
  if (length == 0) co_return Buffer();
  Buffer blocks = Buffer::allocate(round_up(end - from, kShardBlock), kShardBlock);
  u64 place = u64{shard_data_at(info.length)} + from;
  if (CFS_MUTANT(store_shard_reads_wrong_block) && from != 0) place -= kShardBlock;
  const std::size_t got = co_await read(place, blocks.mutable_span());
  if (got < end - from) co_return fail(Errc::corrupt, name_of(info.key) + " is cut short");
  if (!verifies) co_return blocks.slice(offset - from, length);
  const std::vector<u32> checksums = block_checksums(std::vector(1, blocks.slice(0, end - from)));
  for (u32 at = from; at < end; at += kShardBlock)
    if (checksums[(at - from) / kShardBlock] != head->checksums[at / kShardBlock])
      co_return fail(Errc::corrupt, fmt::format("{}: the block at {} does not check", name_of(info.key), at));
  co_return blocks.slice(offset - from, length);
}

}  // namespace claudefs::store::detail
