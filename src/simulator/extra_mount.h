// Mounts on machines that come and go beside the workload's clients.
#pragma once

#include "simulator/cluster.h"

namespace claudefs::simulator {

struct ExtraMachine {
  sim::Node* node = nullptr;
  std::unique_ptr<client::ClusterMount> mount;
  std::unique_ptr<runtime::Scope> scope;
  void start(sim::World& world, const std::string& name);  // without a mount
  void crash();
};

// Tries until the cluster answers. `machine` outlives the mount.
runtime::Task<std::unique_ptr<client::ClusterMount>> mount_at(sim::Node* machine,
                                                              client::ClusterMount::Settings settings);
// Of the first volume, as an NFS gateway mounts it for its clients.
client::ClusterMount::Settings gateway_settings(Cluster& cluster);
bool has_level(Cluster& cluster, u32 level);  // in every shard
// Only from then on a gateway leaves its locks when it ends.
inline bool has_level_2(Cluster& cluster) { return has_level(cluster, 2); }

}  // namespace claudefs::simulator
