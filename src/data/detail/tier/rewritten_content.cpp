#include "data/detail/tier/rewritten_content.h"

#include <algorithm>

#include "cluster/ask_shards.h"
#include "data/detail/tier/required.h"
#include "meta/level.h"
#include "meta/warming.h"

namespace claudefs::data {
namespace {

using runtime::Task;

bool may_have_optional_chunks(const meta::ReadContext& state, VolumeId volume) {
  return meta::level_of(state) >= meta::kRequiredContentLevel &&
         meta::tier_policy_of(state, volume).use != meta::TierUse::cache;
}

std::vector<SegmentId> segments_named_in(const std::map<ShardId, FindUnrequired::Reply>& replies) {
  std::vector<SegmentId> segments;
  for (const auto& [shard, reply] : replies) std::ranges::copy(reply.segments, std::back_inserter(segments));
  return segments;
}

// A chunk that is not in the index yet may get a mark with its reference. One without a mark may have been
// uploaded with its segment.
Task<Result<bool>> are_all_optional(Background* background, std::set<codec::ChunkHash> chunks) {
  std::map<ShardId, FindOptionalChunks> requests;
  for (const codec::ChunkHash& hash : chunks)
    requests[meta::shard_of_chunk(hash, background->router.shard_count())].hashes.push_back(hash);
  std::vector<SegmentId> segments = segments_named_in(
      co_await cluster::ask_shards(background->env, background->router, std::move(requests)));
  if (segments.size() != chunks.size()) co_return false;
  std::ranges::sort(segments);
  segments.erase(std::ranges::unique(segments).begin(), segments.end());
  const auto unrequired = co_await cluster::ask_shards(background->env, background->router,
                                                       ask_for_segments<FindUnrequired>(segments));
  co_return segments_named_in(unrequired).size() == segments.size();
}

}  // namespace

Task<Result<Hlc>> confirm_optional(Background* background, ShardId shard, VolumeId volume,
                                   const std::vector<meta::RegionWork>* regions) {
  co_await background->warm(shard, meta::reads_by(may_have_optional_chunks, volume));
  const meta::ReadContext* state = background->state(shard);
  if (state == nullptr) co_return fail(Errc::unavailable, "the shard has moved away");
  if (!may_have_optional_chunks(*state, volume)) co_return Hlc{};
  std::set<codec::ChunkHash> chunks;
  for (const meta::RegionWork& work : *regions)
    for (const meta::Extent& extent : work.extents)
      if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content)) chunks.insert(chunk->hash);
  const Hlc asked = background->wall();
  const bool are_optional = co_await are_all_optional(background, std::move(chunks));
  co_return are_optional ? asked : Hlc{};
}

}  // namespace claudefs::data
