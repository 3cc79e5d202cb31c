// What defines a cluster. `claudefs cluster init` (or the playground) makes this file once, and every node
// has the same copy. It is TOML, so that people can read it. It contains the cluster's secret, so its mode is
// 0600. The file of an enrolled client has the client's certificate instead of the secret.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/result.h"
#include "cluster/racks.h"
#include "net/rpc.h"

namespace claudefs::cluster {

struct NodeSpec {
  NodeId id{};
  std::string address;  // host:port
  std::string rack{};   // a label for nodes that may fail together; empty: not given
};
struct ClusterSpec {
  net::ClusterId id{};
  std::string name;
  std::string secret;  // hex; admits nodes and clients. Empty in the file of an enrolled client
  std::shared_ptr<const net::Credentials> enrolled;  // of such a client
  bool tls_only = false;  // never speaks without TLS, not even to nodes of releases that do not know it
  u16 shards = 16;
  u32 trash_hours = 24;             // how long removed files can be restored; 0: not at all
  std::vector<NodeSpec> nodes;      // sorted by id
  std::vector<std::string> others;  // addresses of later nodes, for whoever looks for the cluster

  const NodeSpec* find(NodeId id) const;
};

// Errors name the line (if the TOML parser failed) or the key that is missing or wrong.
Result<ClusterSpec> parse_spec(std::string_view toml);
std::string format_spec(const ClusterSpec& spec);
// Checks that the address is host:port. The error says what is wrong with it.
Result<void> check_address(std::string_view address);
inline constexpr u8 kDefaultReplicas = 3;
// Chooses the nodes that hold a shard: up to `count` of `nodes` by rendezvous hashing, in as many racks as
// possible.
std::vector<NodeId> replicas_of(std::vector<NodeId> nodes, ShardId shard, const Racks& racks = {},
                                std::size_t count = kDefaultReplicas);

}  // namespace claudefs::cluster
