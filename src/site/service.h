// Replication between sites, as a part of every node. One node runs an agent for each paired volume, and the
// others pass connections on to it. docs/architecture/sites.md
#pragma once

#include "meta/shard_service.h"

namespace claudefs::site {

class Service {
 public:
  struct Parts {  // all outlive it
    meta::ShardService& shards;
    net::Client& client;
    cluster::Router& router;
    std::function<cluster::ClusterMap()> map;
    std::function<u64()> birth;
  };
  static std::unique_ptr<Service> create(Parts parts, net::MethodTable& methods);
  virtual ~Service() = default;
  // Takes the connections of other sites from the server, until it is destroyed.
  virtual runtime::Task<void> run(net::Server* server) = 0;
};

// The one request that every reactor answers for its own shards, and how their replies become the node's.
extern const u16 kQueueEndsMethod;
void serve_queue_ends(meta::ShardService& shards, net::MethodTable& methods);
Result<Buffer> join_queue_ends(const std::vector<Buffer>& replies);

}  // namespace claudefs::site
