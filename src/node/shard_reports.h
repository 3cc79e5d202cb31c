// What a reactor tells of its shards. The main reactor adds these up for the node.
#pragma once

#include "cluster/alert.h"
#include "data/node_service.h"
#include "meta/cache_metrics.h"
#include "meta/split.h"
#include "raft/host.h"

namespace claudefs::node {

// Cheap, and published at each change of leadership and twice a second.
struct ShardsStatus {
  struct Led {
    Term term{};
    std::vector<NodeId> voters;
  };
  std::map<ShardId, Led> led;
  meta::Hlc last_stamp{};
  // The lowest level among the shards that are led. Without any, among those of which the node is a member.
  u32 level = ~u32{0};

  void add(const ShardsStatus& other);
};

// Made on request, for `status` and the metrics.
struct ShardsReport {
  std::vector<cluster::Alert> alerts;
  std::map<ShardId, raft::GroupStatus> groups;
  std::map<VolumeId, meta::CacheMetrics> caches;
  data::DataFigures data;
  meta::SplitFigures directories;

  void add(const ShardsReport& other);
};

}  // namespace claudefs::node
