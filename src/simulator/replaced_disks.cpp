#include "simulator/replaced_disks.h"

#include <algorithm>

#include <fmt/format.h>

#include "data/operations.h"
#include "sim/run.h"

namespace claudefs::simulator {

using namespace std::chrono_literals;

u32 failures_survived(Cluster& cluster) {
  Server& asked = *cluster.servers().front();
  const cluster::ClusterMap map = asked.node->membership().map();
  data::StorageSummary ask;
  ask.up = map.up();
  ask.nodes_total = static_cast<u16>(map.nodes.size() - map.draining.size());
  i64 least = std::ssize(map.nodes);
  for (const cluster::ShardView& shard : map.shards) {
    least = std::min(least, (std::ssize(shard.replicas) - 1) / 2);
    if (least <= 0) return 0;
    const auto reply =
        sim::run(cluster.world(), *asked.machine, asked.node->service().call_op(shard.shard, ask));
    if (!reply || !*reply) return 0;
    const data::StorageSummaryReply& storage = **reply;
    if (!storage.unchecked.empty() || !storage.behind.empty() || storage.at_risk != 0) return 0;
    least = std::min(least, storage.failures_survived.value_or(least));
  }
  return static_cast<u32>(std::max<i64>(least, 0));
}

bool replace_several_disks(Cluster& cluster, Workload& workload, sim::RandomStream random) {
  constexpr int kClaimChecks = 6;
  u32 survived = failures_survived(cluster);
  for (int i = 0; i < kClaimChecks && survived < 2; ++i) {
    cluster.world().run_for(10s);
    survived = failures_survived(cluster);
  }
  if (survived < 2) return false;
  cluster.world().count_fault("several disks replaced");
  std::vector<Server*> chosen;
  for (const auto& server : cluster.servers()) chosen.push_back(server.get());
  const auto any_chosen = [&] {
    return chosen.begin() + static_cast<i64>(random.between(0, chosen.size() - 1));
  };
  while (chosen.size() > survived) chosen.erase(any_chosen());
  for (Server* server : chosen) {
    workload.note(fmt::format("FAULT   server {} gets a new disk", server->number + 1));
    cluster.crash_server(*server);
    cluster.wipe_server(*server);
  }
  workload.resume();
  const auto run_a_while = [&] {
    cluster.world().run_for(random.between_times(0s, 100ms) * (i64{1} << random.between(0, 7)));
  };
  for (Server* server : chosen) {
    run_a_while();
    cluster.start_server(*server);
  }
  // Crashes of any server interrupt the rejoining.
  for (u64 crashes = random.between(0, 3); crashes != 0; --crashes) {
    run_a_while();
    Server& server = *cluster.servers()[random.between(0, cluster.servers().size() - 1)];
    workload.note(fmt::format("FAULT   server {} restarts", server.number + 1));
    cluster.restart_server(server);
  }
  cluster.world().run_for(10s);
  workload.pause();
  return true;
}

}  // namespace claudefs::simulator
