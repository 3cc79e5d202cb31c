#include "cluster/detail/leaders.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::cluster::detail {

void Leaders::take(const Heartbeat& before, const Heartbeat& beat, const std::function<bool(NodeId)>& is_up) {
  const auto claims = [](const Heartbeat& of, ShardId shard) {
    return std::ranges::find(of.leads, shard) != of.leads.end();
  };
  for (std::size_t i = 0; i < beat.leads.size(); ++i) {
    if (beat.leads[i].value >= shards_.size()) continue;
    Shard& shard = shards_[beat.leads[i].value];
    const Term term = i < beat.terms.size() ? beat.terms[i] : Term{};
    // Without terms, a claim that is merely repeated does not replace a new leader.
    bool counts = !claims(before, beat.leads[i]) || shard.leader == NodeId{} || !is_up(shard.leader);
    if (term != Term{} && shard.term != Term{} && !CFS_MUTANT(cluster_late_claim_counts))
      counts = term >= shard.term;
    if (counts) {
      shard.leader = beat.from;
      shard.term = term;
    }
    if (shard.leader == beat.from && i < beat.replicas.size() && !beat.replicas[i].empty())
      shard.members = beat.replicas[i];
  }
  for (const ShardId shard : before.leads)
    if (shard.value < shards_.size() && shards_[shard.value].leader == beat.from && !claims(beat, shard))
      shards_[shard.value].leader = {};
}

}  // namespace claudefs::cluster::detail
