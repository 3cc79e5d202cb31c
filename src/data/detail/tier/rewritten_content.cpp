#include "data/detail/tier/rewritten_content.h"

#include <algorithm>

#include "cluster/ask_shards.h"
#include "data/detail/tier/required.h"
#include "data/residence.h"
#include "meta/image_ids.h"
#include "meta/level.h"
#include "meta/warming.h"

namespace claudefs::data {
namespace {

using runtime::Task;

// When the volume last had tier=cache. Nothing: it has that policy now, or the level is too low.
std::optional<Hlc> uncached_since(const meta::ReadContext& state, VolumeId volume) {
  if (meta::level_of(state) < meta::kRequiredContentLevel ||
      meta::tier_policy_of(state, volume).use == meta::TierUse::cache)
    return std::nullopt;
  return meta::last_cached_at(state, meta::owning_volume(volume));
}

Task<Result<bool>> has_required_extent(Background* background, const std::vector<meta::RegionWork>* regions,
                                       Hlc last_cached) {
  std::map<codec::ChunkHash, u64> chunks;
  for (const meta::RegionWork& work : *regions)
    for (const meta::Extent& extent : work.extents) {
      if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content))
        chunks[chunk->hash] = 0;
      else if (work.region.touched <= last_cached)
        co_return true;
    }
  if (chunks.empty()) co_return false;
  const Residence there = co_await find_residence(background->env, background->router, std::move(chunks));
  if (!there.away.empty()) co_return true;
  const auto replies = co_await cluster::ask_shards(background->env, background->router,
                                                    ask_for_segments<FindUnrequired>(there.flash));
  std::size_t unrequired = 0;
  for (const auto& [shard, reply] : replies) unrequired += reply.segments.size();
  co_return unrequired != there.flash.size();
}

}  // namespace

Task<Result<void>> inherit_requirement(Background* background, ShardId shard, VolumeId volume,
                                       const std::vector<meta::RegionWork>* regions,
                                       const StoredChunks* stored) {
  if (stored->chunks.empty()) co_return Result<void>();
  co_await background->warm(shard, meta::reads_by(uncached_since, volume));
  const meta::ReadContext* state = background->state(shard);
  if (state == nullptr) co_return fail(Errc::unavailable, "the shard has moved away");
  const std::optional<Hlc> since = uncached_since(*state, volume);
  if (!since || !co_await has_required_extent(background, regions, *since)) co_return Result<void>();
  std::set<SegmentId> segments;
  for (const StoredChunk& chunk : stored->chunks) segments.insert(chunk.ref.hint.segment);
  auto requests = ask_for_segments<RequireSegments>(std::vector(segments.begin(), segments.end()));
  co_await cluster::ask_shards(background->env, background->router, std::move(requests));
  co_return Result<void>();
}

}  // namespace claudefs::data
