// The usage of all shards that a node leads, in one request. Unlike ShardUsage it takes no read barrier, so
// it wakes no quiescent shard. A leader that was just deposed may report an old figure.
#pragma once

#include <map>

#include "meta/operations.h"
#include "net/rpc.h"

namespace claudefs::meta {

class ShardService;

struct NodeUsage {  // unsupported: the node runs an older release
  static constexpr u16 kMethod = 0x0340;
  struct Reply {
    std::map<ShardId, ShardUsageReply> shards;
    static auto fields(auto& self) { return field_list(self.shards); }
  };
  static auto fields(auto&) { return field_list(); }
};

void serve_node_usage(ShardService& shards, net::MethodTable& methods);
Result<Buffer> join_node_usage(const std::vector<Buffer>& replies);  // of a node's reactors

}  // namespace claudefs::meta
