// The cluster's nodes, as shard 0 keeps them: docs/architecture/nodes.md. Kinds are on the wire: never
// renumber.
#pragma once

#include "cluster/node_map.h"
#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

// As NodeMap::metadata_replicas: as many as survive the failures that the default layout survives. Clusters
// that are created at kReplicasByLayoutLevel or later begin with it.
inline constexpr u8 kReplicasByLayout = 0;

struct AddNodeReply {
  NodeId id{};
  bool is_new = false;  // false: the cluster had a node with this address
  static auto fields(auto& self) { return field_list(self.id, self.is_new); }
};
// To the leader of shard 0, which chooses the id. It may be repeated; with another rack, the node is in that
// rack from then on. invalid_argument (the address), overloaded (no id is left)
struct AddNode {
  static constexpr u16 kKind = 0x01b0;
  using Reply = AddNodeReply;
  std::string address;  // host:port
  std::string rack;
  static auto fields(auto& self) { return field_list(self.address, self.rack); }
};
// To the leader of shard 0; the shards then change their members one at a time. invalid_argument: too few
// nodes.
struct SetMetadataReplicas {
  static constexpr u16 kKind = 0x01b6;
  struct Reply {
    u8 replicas = 0;
    static auto fields(auto& self) { return field_list(self.replicas); }
  };
  u8 replicas = 0;  // 3 or 5; 0 only asks
  static auto fields(auto& self) { return field_list(self.replicas); }
};
// Proposed by shard 0's leader. conflict: another change came first, so the epoch is not the next one.
struct PutNodes {
  static constexpr u16 kKind = 0x01b1;
  using Reply = Nothing;
  cluster::NodeMap map;
  static auto fields(auto& self) { return field_list(self.map); }
};

// The node map in the state of shard 0. Nothing in other shards, and before the first map was stored.
class ReadContext;
std::optional<cluster::NodeMap> load_nodes(const ReadContext& context);

}  // namespace claudefs::meta
