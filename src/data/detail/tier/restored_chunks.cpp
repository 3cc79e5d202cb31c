// Marks the chunks that a restored cluster has lost, so that no writer deduplicates against them.
#include <map>
#include <set>

#include "cluster/ask_shards.h"
#include "data/detail/index/deliveries.h"
#include "data/detail/index/lost_chunks.h"
#include "data/detail/index/pages.h"
#include "data/detail/tier/records.h"
#include "data/restore.h"

namespace claudefs::data {
namespace {

using runtime::Task;

// A reference from before the backup reaches its segment in up to so many messages.
constexpr int kDeliveryRounds = 3;
constexpr runtime::Duration kDeliveredWithin = std::chrono::minutes(1);

using LostSegments = std::map<SegmentId, u64>;  // with their live bytes

Task<Result<void>> await_references(runtime::Env& env, cluster::Router& router) {
  for (int round = 0; round < kDeliveryRounds; ++round) {
    ShardStamps until = co_await stamp_shards(env, router);
    co_await await_deliveries(env, router, std::move(until), kDeliveredWithin);
  }
  co_return Result<void>();
}

Task<Result<LostSegments>> find_lost_segments(cluster::Router& router) {
  LostSegments lost;
  for (u16 shard = 0; shard < router.shard_count(); ++shard) {
    Pages<AuditSegments> pages(router, ShardId{shard});
    while (co_await pages.next()) {
      FindStored ask;
      for (const SegmentRecord& record : pages.page.records) {
        if (record.state != SegmentState::away || record.live_bytes <= 0) continue;
        ask.segments.push_back(record.id);
        lost[record.id] = static_cast<u64>(record.live_bytes);
      }
      if (ask.segments.empty()) continue;
      const FindStoredReply stored = co_await router.call(ShardId{shard}, ask);
      for (std::size_t i = 0; i < ask.segments.size(); ++i)
        if (i >= stored.places.size() || stored.places[i].blob != BlobId{}) lost.erase(ask.segments[i]);
    }
  }
  co_return lost;
}

Task<Result<std::set<codec::ChunkHash>>> find_lost_bases(runtime::Env& env, cluster::Router& router,
                                                         const LostSegments& segments,
                                                         const AuditChunksReply& page) {
  std::map<ShardId, FindChunks> asked;
  for (const AuditChunksReply::Row& row : page.rows)
    if (row.base) asked[meta::shard_of_chunk(*row.base, router.shard_count())].hashes.push_back(*row.base);
  std::set<codec::ChunkHash> lost;
  const auto replies = co_await cluster::ask_shards(env, router, asked);
  for (const auto& [shard, reply] : replies) {
    const std::vector<codec::ChunkHash>& hashes = asked.at(shard).hashes;
    for (std::size_t i = 0; i < std::min(hashes.size(), reply.places.size()); ++i)
      if (segments.contains(reply.places[i].location.segment)) lost.insert(hashes[i]);
  }
  co_return lost;
}

// Page by page, because a whole volume may be lost.
Task<Result<void>> mark_in_shard(runtime::Env& env, cluster::Router& router, const LostSegments& segments,
                                 ShardId shard) {
  Pages<AuditChunks> pages(router, shard);
  while (co_await pages.next()) {
    const std::set<codec::ChunkHash> bases = co_await find_lost_bases(env, router, segments, pages.page);
    MarkChunksLost op;
    for (const AuditChunksReply::Row& row : pages.page.rows)
      if (segments.contains(row.location.segment) || (row.base && bases.contains(*row.base)))
        op.hashes.push_back(row.hash);
    if (!op.hashes.empty()) co_await router.call(shard, std::move(op));
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<LostContent>> mark_unrestored_chunks(runtime::Env& env, cluster::Router& router) {
  // If some messages do not arrive, most chunks can be marked all the same.
  const Result<void> delivered = co_await await_references(env, router).result();
  const LostSegments segments = co_await find_lost_segments(router);
  for (u16 shard = 0; !segments.empty() && shard < router.shard_count(); ++shard)
    co_await mark_in_shard(env, router, segments, ShardId{shard});
  co_await delivered;
  LostContent lost{.segments = segments.size()};
  for (const auto& [segment, bytes] : segments) lost.bytes += bytes;
  co_return lost;
}

}  // namespace claudefs::data
