// What is left on nodes that are being drained.
#pragma once

#include "cluster/shard_call.h"
#include "runtime/env.h"

namespace claudefs::manage {

struct DrainReport {
  u64 bytes = 0;       // of segments of which they have a part
  u32 members = 0;     // of metadata shards
  u32 unanswered = 0;  // metadata shards that do not say
  bool is_empty() const { return bytes == 0 && members == 0 && unanswered == 0; }
};
// "3.2 GiB of data and 12 metadata shards"
std::string to_string(const DrainReport& report);
u32 members_on(const cluster::ClusterMap& map, const std::vector<NodeId>& nodes);
// As the router's map says, which should be fresh.
runtime::Task<DrainReport> ask_what_is_left(runtime::Env& env, cluster::Router& router, NodeId node);

}  // namespace claudefs::manage
