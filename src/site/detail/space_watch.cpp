#include "site/detail/space_watch.h"

#include "base/mutant.h"
#include "cluster/ask_shards.h"
#include "data/capacity.h"
#include "data/operations.h"
#include "meta/operations.h"

namespace claudefs::site {
namespace {

// Two looks must fit into the minute for which a write waits without progress.
constexpr runtime::Duration kReliefInterval = std::chrono::seconds(12);
// Writes already fail while this much is free, if transfers have reserved it.
constexpr u64 kReservedByTransfers = 128_MiB;
// Garbage is reclaimed within this time, so a refusal after it is no passing one.
constexpr runtime::Duration kPassingRefusal = std::chrono::seconds(30);
constexpr runtime::Duration kRefusalForgotten = std::chrono::minutes(15);

bool is_nearly_full(const cluster::ClusterMap& map) {
  const data::Capacity capacity = data::capacity_of(map);
  return data::is_cluster_full(map) ||
         capacity.free_bytes < std::min(kReservedByTransfers, capacity.total_bytes / 8);
}

template <class Op>
std::map<ShardId, Op> to_every_shard(const cluster::Router& router) {
  std::map<ShardId, Op> ops;
  for (u16 shard = 0; shard < router.shard_count(); ++shard) ops[ShardId{shard}];
  return ops;
}

}  // namespace

// A failed transfer frees what it has stored, so the cluster need not stay full between attempts.
void SpaceWatch::note_refusal(runtime::Instant now) {
  if (!first_refusal_ || now - last_refusal_ > kRefusalForgotten) first_refusal_ = now;
  last_refusal_ = now;
  if (now - *first_refusal_ >= kPassingRefusal) refused_until_ = now + 2 * kReliefInterval;
}

void SpaceWatch::forget_refusals() {
  first_refusal_.reset();
  refused_until_ = {};
}

runtime::Task<Result<void>> SpaceWatch::observe(runtime::Env* env, cluster::Router* router,
                                                cluster::ClusterMap map) {
  const bool is_full = is_nearly_full(map) || env->now() < refused_until_;
  if (!is_full) before_.reset();
  is_stalled_ &= is_full;
  if (!is_full || (before_ && env->now() < next_look_)) co_return Result<void>();
  next_look_ = env->now() + kReliefInterval;
  Relief now;
  for (const auto& [shard, usage] :
       co_await cluster::ask_shards(*env, *router, to_every_shard<meta::ShardUsage>(*router)))
    now.trashed_bytes += usage.trashed_bytes;
  for (const auto& [shard, summary] :
       co_await cluster::ask_shards(*env, *router, to_every_shard<data::StorageSummary>(*router)))
    now.evicted_bytes += summary.away_bytes;
  is_stalled_ = before_ && now.trashed_bytes >= before_->trashed_bytes &&
                now.evicted_bytes <= before_->evicted_bytes && !CFS_MUTANT(site_point_never_gives_way);
  if (is_stalled_) ++demands_;
  before_ = now;
  co_return Result<void>();
}

}  // namespace claudefs::site
