#include "meta/node_usage.h"

#include "meta/shard_service.h"

namespace claudefs::meta {

// A shard that is left out is asked by itself.
static runtime::Task<Result<net::Reply>> report_node_usage(ShardService* shards) {
  NodeUsage::Reply reply;
  const Buffer query = wire::encode(ShardUsage());
  for (const ShardId shard : shards->led()) {
    const Result<Buffer> usage = shards->machine(shard)->query(ShardUsage::kKind, query);
    if (usage) reply.shards[shard] = co_await wire::decode<ShardUsageReply>(*usage);
  }
  co_return net::Reply{wire::encode(reply), {}};
}

void serve_node_usage(ShardService& shards, net::MethodTable& methods) {
  methods.add(
      NodeUsage::kMethod, [&shards](const net::Request&) { return report_node_usage(&shards); },
      net::Subject::Kind::client);
}

Result<Buffer> join_node_usage(const std::vector<Buffer>& replies) {
  NodeUsage::Reply all;
  for (const Buffer& reply : replies) {
    TRY_ASSIGN(NodeUsage::Reply part, wire::decode<NodeUsage::Reply>(reply));
    all.shards.merge(part.shards);
  }
  return wire::encode(all);
}

}  // namespace claudefs::meta
