#include "data/residence.h"

#include <set>
#include <utility>

#include "base/mutant.h"
#include "cluster/ask_shards.h"
#include "cluster/formats.h"
#include "data/detail/index/find_places.h"
#include "data/detail/tier/records.h"

namespace claudefs::data {

using runtime::Task;

namespace {

template <class Op>
std::map<ShardId, Op> by_shard(const std::vector<SegmentId>& segments) {
  std::map<ShardId, Op> out;
  for (const SegmentId segment : segments) out[shard_of(segment)].segments.push_back(segment);
  return out;
}

}  // namespace

Task<Result<Residence>> find_residence(runtime::Env& env, cluster::Router& router,
                                       std::map<codec::ChunkHash, u64> chunks) {
  std::vector<codec::ChunkHash> hashes;
  for (const auto& [hash, bytes] : chunks) hashes.push_back(hash);
  const Places places = co_await find_places(&env, &router, std::move(hashes));
  hashes.clear();
  for (const auto& [hash, place] : places)
    if (place.base && !places.contains(*place.base)) hashes.push_back(*place.base);
  Places bases;
  if (!hashes.empty()) bases = co_await find_places(&env, &router, std::move(hashes));

  const auto segments_of = [&](const ChunkPlace& place) {
    std::vector<SegmentId> out{place.location.segment};
    if (!place.base) return out;
    for (const Places* known : {&std::as_const(bases), &places})
      if (const auto base = known->find(*place.base); base != known->end())
        out.push_back(base->second.location.segment);
    return out;
  };
  std::set<SegmentId> needed;
  for (const auto& [hash, place] : places)
    for (const SegmentId segment : segments_of(place)) needed.insert(segment);
  auto asks = by_shard<FindSegments>({needed.begin(), needed.end()});
  std::set<SegmentId> away;
  for (const auto& [shard, reply] : co_await cluster::ask_shards(env, router, std::move(asks)))
    for (const SegmentRecord& record : reply.records)
      if (record.state == SegmentState::away) away.insert(record.id);

  Residence out;
  for (const auto& [hash, place] : places) {
    bool is_away = false;
    for (const SegmentId segment : segments_of(place)) is_away = is_away || away.contains(segment);
    (is_away ? out.only_stored : out.on_flash) += chunks.at(hash);
  }
  for (const SegmentId segment : needed) (away.contains(segment) ? out.away : out.flash).push_back(segment);
  co_return out;
}

Task<Result<bool>> warm_segments(runtime::Env& env, cluster::Router& router,
                                 std::vector<SegmentId> segments) {
  bool all_have_room = true;
  auto asks = by_shard<WarmSegments>(segments);
  for (auto& [shard, op] : asks) op.wanted = true;
  for (const auto& [shard, reply] : co_await cluster::ask_shards(env, router, std::move(asks)))
    all_have_room = all_have_room && reply.has_room;
  co_return all_have_room;
}

Task<Result<bool>> warm_content(runtime::Env* env, cluster::Router* router, Residence content) {
  // Nodes of the first release do not know the request, and with them nothing leaves flash.
  if (content.away.empty() && cluster::formats_of(router->map()).level < 2) co_return true;
  if (!CFS_MUTANT(data_warm_forgets_flash)) co_await warm_segments(*env, *router, std::move(content.flash));
  co_return co_await warm_segments(*env, *router, std::move(content.away));
}

Task<Result<void>> keep_segments(runtime::Env& env, cluster::Router& router, std::vector<SegmentId> segments,
                                 meta::Hlc until) {
  auto asks = by_shard<KeepSegments>(segments);
  for (auto& [shard, op] : asks) op.until = until;
  co_await cluster::ask_shards(env, router, std::move(asks));
  co_return Result<void>();
}

}  // namespace claudefs::data
