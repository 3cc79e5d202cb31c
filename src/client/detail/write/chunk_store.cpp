// When the cluster is full, writes wait while its trash is emptied, or while segments go to its object store.
#include "client/detail/write/chunk_store.h"

#include <algorithm>

#include "base/log.h"
#include "data/operations.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

constexpr runtime::Duration kReclaimedWithin = 60s;  // the space of what has left the trash is free by then
constexpr runtime::Duration kStoredWithin = 3min;    // an object, by a store that is slow or was just away
constexpr runtime::Duration kDeadFreedWithin = 20s;
constexpr u64 kReliefMin = 64_KiB;  // less is not worth a wait, however small the write
constexpr u64 kRoomEnough = 4_GiB;  // or a tenth of what the node may hold

}  // namespace

bool is_roomy(const cluster::ClusterMap& map) {
  return std::ranges::all_of(map.nodes, [](const cluster::NodeView& node) {
    const u64 total = node.stats.shard_bytes_max;
    const u64 left = total - std::min(total, node.stats.shard_bytes);
    return node.state != cluster::NodeState::up || left >= std::min(total / 10, kRoomEnough);
  });
}

Task<Result<meta::ShardUsageReply>> usage_of_all(ClusterSession* session) {
  std::vector<Task<Result<meta::ShardUsageReply>>> asked;
  for (u16 shard = 0; shard < session->router().shard_count(); ++shard)
    asked.push_back(session->ask(ShardId{shard}, meta::ShardUsage{}));
  std::vector<Result<meta::ShardUsageReply>> replies =
      co_await runtime::join_all(session->common().env.executor(), std::move(asked));
  meta::ShardUsageReply sum;
  for (Result<meta::ShardUsageReply>& reply : replies) {
    if (!reply) co_return fail(std::move(reply.error()));
    sum.inodes += reply->inodes;
    sum.trashed_bytes += reply->trashed_bytes;
  }
  co_return sum;
}

Task<Result<SpaceWait::Relief>> SpaceWait::find_relief() {
  Relief out;
  out.trashed_bytes = (co_await usage_of_all(&session_)).trashed_bytes;
  std::vector<Task<Result<data::StorageSummaryReply>>> asked;
  for (u16 shard = 0; shard < session_.router().shard_count(); ++shard)
    asked.push_back(session_.ask(ShardId{shard}, data::StorageSummary{}));
  for (const Result<data::StorageSummaryReply>& reply :
       co_await runtime::join_all(session_.common().env.executor(), std::move(asked))) {
    if (!reply) continue;
    out.has_object_store = out.has_object_store || reply->store_looked != meta::Hlc{};
    out.away_bytes += reply->away_bytes;
    out.dead_bytes += reply->reclaimable_bytes - std::min(reply->reclaimable_bytes, reply->compaction_debt);
  }
  co_return out;
}

Task<bool> SpaceWait::next_attempt() {
  const Common& common = session_.common();
  const Result<Relief> relief = co_await find_relief().result();
  if (!relief) co_return false;
  const runtime::Instant now = common.env.now();
  const u64 useful = std::max(bytes_, kReliefMin);
  if (!before_ && (relief->has_object_store || relief->trashed_bytes >= useful)) {
    if (relief->has_object_store)
      log::warn("client", "the cluster's flash is full; writes go on at the speed of its object store");
    else
      log::warn("client", "the cluster is full; writes wait for its trash to be emptied",
                {log::kv("trashed_bytes", relief->trashed_bytes)});
  } else if (!before_) {
    // New segments count as dead until their references arrive, so this is judged anew each time.
    if (give_up_ == runtime::Instant{}) give_up_ = now + kDeadFreedWithin;
    u64& unreclaimed = session_.unreclaimed_bytes();
    unreclaimed = now >= give_up_ ? relief->dead_bytes : std::min(unreclaimed, relief->dead_bytes);
    if (relief->dead_bytes - unreclaimed < useful) co_return false;
    co_return !co_await common.stopping.wait_until(now + 1s);
  }
  if (!before_ || relief->trashed_bytes < before_->trashed_bytes || relief->away_bytes > before_->away_bytes)
    give_up_ = now + (relief->has_object_store ? kStoredWithin : kReclaimedWithin);
  before_ = *relief;
  if (now >= give_up_ || common.stopping.is_set()) co_return false;
  co_await common.env.executor().sleep(1s);
  co_return true;
}

Task<Result<data::StoredChunks>> store_chunks(ClusterSession* session, std::vector<Buffer> chunks) {
  u64 bytes = 0;
  for (const Buffer& chunk : chunks) bytes += chunk.size();
  const bool unique = session->volume().policy.data.dedupe == meta::Dedupe::off;
  if (unique)
    for (Buffer& chunk : chunks) chunk = data::unique_chunk(chunk, session->common().env.random());
  SpaceWait wait(*session, bytes);
  for (;;) {
    const std::shared_ptr<data::ChunkIo> io = session->chunk_io();
    Result<data::StoredChunks> stored =
        co_await (unique ? io->store_unique(chunks) : io->store(chunks)).result();
    if (stored || stored.error().code != Errc::no_space) co_return stored;
    if (!co_await wait.next_attempt()) co_return stored;
  }
}

}  // namespace claudefs::client
