// Which nodes a cluster has: the founders, which the cluster file lists, and those that were added since. The
// authoritative copy is a row of shard 0. Every server keeps the newest map that it has seen
// (cluster/node_list.h), and asks another server if that one knows a newer map. docs/architecture/nodes.md.
#pragma once

#include <string>
#include <vector>

#include "base/ids.h"
#include "base/result.h"
#include "cluster/spec.h"

namespace claudefs::cluster {

struct NodeEntry {
  NodeId id{};
  std::string address;   // host:port
  std::string rack;      // a label for nodes that may fail together; empty: not given
  bool founder = false;  // listed in the cluster file with which the cluster began
  bool joined = false;   // it has been there once, and the cluster counts on it since
  bool operator==(const NodeEntry&) const = default;
  static auto fields(auto& self) {
    return field_list(self.id, self.address, self.rack, self.founder, self.joined);
  }
};
struct NodeMap {
  u64 epoch = 0;  // grows by one with each change; 0: from the cluster file, before shard 0 has a row
  std::vector<NodeEntry> nodes;  // sorted by id
  // They take nothing new, and all that they hold moves to others.
  std::vector<NodeId> draining;
  std::vector<NodeId> leaving;          // those of them that go off the list once they are empty
  std::vector<NodeId> former_founders;  // that are off the list
  NodeId last{};                        // the highest id that is off the list: no id comes twice
  bool tls_only = false;                // nobody is spoken to without TLS
  struct Maintenance {                  // the node is away on purpose, and what it holds is not made anew
    NodeId node{};
    u64 until = 0;  // seconds since 1970
    bool operator==(const Maintenance&) const = default;
    static auto fields(auto& self) { return field_list(self.node, self.until); }
  };
  std::vector<Maintenance> maintenance;
  struct Revoked {  // a client whose certificate is no longer believed
    u64 client = 0;
    u64 until = 0;  // seconds since 1970; then the certificate has ended by itself
    bool operator==(const Revoked&) const = default;
    static auto fields(auto& self) { return field_list(self.client, self.until); }
  };
  std::vector<Revoked> revoked;
  u8 metadata_replicas = kDefaultReplicas;  // of each shard: docs/formats/metadata.md
  struct ClientRange {
    u64 first = 0;
    u64 last = 0;
    bool operator==(const ClientRange&) const = default;
    static auto fields(auto& self) { return field_list(self.first, self.last); }
  };
  // Of each restore: the IDs that may have been issued after its backup. They count as revoked.
  std::vector<ClientRange> unknown_clients;
  u32 min_client_level = 1;        // older clients are refused, because they could not read all chunks
  bool strips_bypass_tls = false;  // if they have only encrypted chunks
  u32 paused_client_level = 0;     // min_client_level before a pause of homes; 0 outside of one
  bool operator==(const NodeMap&) const = default;
  static auto fields(auto& self) {
    return field_list(self.epoch, self.nodes, self.draining, self.leaving, self.former_founders, self.last,
                      self.tls_only, self.revoked, self.maintenance, self.metadata_replicas,
                      self.unknown_clients, self.min_client_level, self.strips_bypass_tls,
                      self.paused_client_level);
  }
  const NodeEntry* find(NodeId id) const;
  bool drains(NodeId id) const;
  bool is_revoked(u64 client) const;
  std::vector<NodeId> maintained(runtime::WallTime now) const;
  void take_off(NodeId id);                      // a node that is empty
  void restore_settings(const NodeMap& backup);  // all that does not depend on the nodes
  std::vector<NodeId> ids() const;
  Racks racks() const;
  std::vector<NodeId> founders() const;  // nodes that held the shards in the beginning
};
// To any server, which returns the newest map that it knows, and its birth (ToldNodes).
struct AskNodes {
  static constexpr u16 kMethod = 0x0203;
  using Reply = NodeMap;
  static auto fields(auto&) { return field_list(); }
};

// The map with which a cluster begins.
NodeMap founding_nodes(const ClusterSpec& spec);

}  // namespace claudefs::cluster
