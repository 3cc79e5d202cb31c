#include "store/detail/strip_index.h"

#include <algorithm>

#include "base/check.h"

namespace claudefs::store::detail {
namespace {

constexpr std::size_t kStripsPerBlock = 256;
constexpr std::size_t kSpareStrips = 16;  // a vector's own growth would waste up to half

}  // namespace

std::optional<u32> StripIndex::find(const ShardKey& key) const {
  const Block& block = std::prev(blocks_.upper_bound(key))->second;
  const auto at = std::ranges::lower_bound(block, key, {}, &Entry::key);
  return at != block.end() && at->key() == key ? std::optional(at->length) : std::nullopt;
}

void StripIndex::insert(const ShardInfo& strip) {
  Block& block = std::prev(blocks_.upper_bound(strip.key))->second;
  if (block.size() == block.capacity()) block.reserve(block.size() + kSpareStrips);
  const u64 segment = strip.key.segment.value;
  block.insert(std::ranges::lower_bound(block, strip.key, {}, &Entry::key),
               {static_cast<u32>(segment >> 32), static_cast<u32>(segment), strip.key.generation,
                strip.length, strip.key.index});
  if (block.size() < kStripsPerBlock) return;
  const auto middle = block.begin() + kStripsPerBlock / 2;
  blocks_.emplace(middle->key(), Block(middle, block.end()));
  block = Block(block.begin(), middle);
}

void StripIndex::erase(const ShardKey& key) {
  const auto owner = std::prev(blocks_.upper_bound(key));
  Block& block = owner->second;
  const auto at = std::ranges::lower_bound(block, key, {}, &Entry::key);
  CFS_CHECK(at != block.end() && at->key() == key);
  block.erase(at);
  if (block.empty() && owner != blocks_.begin())
    blocks_.erase(owner);
  else if (block.capacity() - block.size() > kSpareStrips)
    block = Block(block.begin(), block.end());
}

std::vector<ShardInfo> StripIndex::list(std::optional<ShardKey> after, std::size_t count) const {
  std::vector<ShardInfo> out;
  for (auto at = std::prev(blocks_.upper_bound(after.value_or(ShardKey()))); at != blocks_.end(); ++at)
    for (const Entry& entry : at->second) {
      if (out.size() == count) return out;
      if (!after || entry.key() > *after) out.push_back({entry.key(), entry.length});
    }
  return out;
}

}  // namespace claudefs::store::detail
