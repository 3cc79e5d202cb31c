// Which nodes are up. Each node sends heartbeats with its statistics to a few others, who pass the news on,
// and answers GetMap from what it has heard. A node of which nobody heard for `down_after` counts as down.
// Safety does not depend on this: Raft has its own timeouts, and writers that meet a dead node choose
// another. docs/architecture/nodes.md#failure-detection
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "cluster/agreed_clock.h"
#include "cluster/node_list.h"
#include "net/rpc.h"
#include "runtime/env.h"

namespace claudefs::cluster {

enum class NodeState : u8 { unknown = 0, up = 1, down = 2 };

// A node's own figures, in bytes; sent with each heartbeat.
struct NodeStats {
  u64 raw_total = 0;
  u64 raw_used = 0;
  u64 journal_bytes = 0;
  u64 shard_bytes = 0;
  u64 shard_bytes_max = 0;
  u64 metadata_bytes = 0;
  u64 resident_bytes = 0;
  u32 groups_led = 0;
  std::string version;
  u64 incarnation = 0;     // a new number at each start, because what the node holds may have changed
  std::string disk_fault;  // why its disk takes no data any more; empty while it is sound
  static auto fields(auto& self) {
    return field_list(self.raw_total, self.raw_used, self.journal_bytes, self.shard_bytes,
                      self.shard_bytes_max, self.metadata_bytes, self.resident_bytes, self.groups_led,
                      self.version, self.incarnation, self.disk_fault);
  }
};
struct NodeView {
  NodeId id{};
  std::string address;
  NodeState state = NodeState::unknown;
  NodeStats stats;
  static auto fields(auto& self) { return field_list(self.id, self.address, self.state, self.stats); }
};
// NodeStats::disk_fault of a node that is being drained.
inline constexpr const char* kDrains = "the node is being drained";
struct ShardView {
  ShardId shard{};
  std::vector<NodeId> replicas;
  NodeId leader{};  // as known to the node that answers; 0: unknown
  static auto fields(auto& self) { return field_list(self.shard, self.replicas, self.leader); }
};
// What a node says of its release and its directories (cluster/formats.h).
struct NodeFormats {
  u32 reads = 1;   // the newest format of stored data that its release reads
  u32 format = 1;  // of its directories
  u32 level = 1;   // the cluster's level, as all of its shards know it
  static auto fields(auto& self) { return field_list(self.reads, self.format, self.level); }
};
// What a client caches.
struct ClusterMap {
  std::string name;
  net::ClusterId id{};
  std::vector<NodeView> nodes;    // sorted by id
  std::vector<ShardView> shards;  // index = shard
  u64 nodes_epoch = 0;            // the epoch of the node map that `nodes` come from
  // Nodes that were added but have not joined yet. Nothing counts on them, and they are not in `nodes`.
  std::vector<NodeView> awaited;
  std::vector<std::string> racks;  // one for each of `nodes`; empty: not given
  // By how many milliseconds the clock of each of `nodes` is ahead of the agreed time. May be empty.
  std::vector<std::optional<i64>> clocks_ahead;
  // Heartbeat::shard_bytes_allowed of each of `nodes`. May be empty.
  std::vector<u64> shard_bytes_allowed;
  std::vector<NodeFormats> formats;  // of each of `nodes`; empty if a node of format 1 answers
  // NodeMap::draining and leaving. To whoever chooses where data go, these nodes have a faulty disk: kDrains.
  std::vector<NodeId> draining, leaving;
  std::vector<NodeId> maintained;  // away on purpose, for now
  std::vector<NodeId> strangers;   // Heartbeat::strangers of all that are up
  u32 min_client_level = 1;        // as in NodeMap
  bool strips_bypass_tls = false;  // the same
  static auto fields(auto& self) {
    return field_list(self.name, self.id, self.nodes, self.shards, self.nodes_epoch, self.awaited, self.racks,
                      self.clocks_ahead, self.shard_bytes_allowed, self.formats, self.draining, self.leaving,
                      self.maintained, self.strangers, self.min_client_level, self.strips_bypass_tls);
  }
  const NodeView* find(NodeId id) const;
  void take_out(std::size_t node);  // an index of `nodes`
  std::vector<NodeId> up() const;
  Racks racks_of_nodes() const;
  // True if shards fill a node that is up. Data of other programs on its disk does not count.
  bool is_filled_by_shards() const;
};

struct HeartbeatReply {
  i64 clock = 0;  // wall clock of the node that answers, in nanoseconds since 1970; 0: not told
  u64 beat = 0;   // the newest beat of the asking node that the answering one knows of
  // Heartbeats of other nodes, as these sent them: those with figures that the asking node lacks.
  std::vector<Buffer> news;
  static auto fields(auto& self) { return field_list(self.clock, self.beat, self.news); }
};
struct Heartbeat {
  static constexpr u16 kMethod = 0x0201;
  using Reply = HeartbeatReply;
  NodeId from{};
  NodeStats stats;
  std::vector<ShardId> leads;                 // shards it leads now
  u64 nodes_epoch = 0;                        // of its node map; a node with an older one asks for it
  std::vector<std::vector<NodeId>> replicas;  // the members of each of `leads`
  // What shards may use there, however much of it other programs take; 0: not told.
  u64 shard_bytes_allowed = 0;
  NodeFormats formats;  // nodes of format 1 say nothing
  // A node's beats grow, also over restarts, so the higher one is the newer. 0: an older release, which
  // passes no news on.
  u64 beat = 0;
  u64 figures = 0;                // the beat since which the node says about the same of itself
  std::vector<Term> terms;        // in which it leads each of `leads`
  std::vector<NodeId> strangers;  // nodes of another birth (net/birth.h) that it has met lately
  static auto fields(auto& self) {
    return field_list(self.from, self.stats, self.leads, self.nodes_epoch, self.replicas,
                      self.shard_bytes_allowed, self.formats.reads, self.formats.format, self.formats.level,
                      self.beat, self.figures, self.terms, self.strangers);
  }
};
// The payload of a heartbeat: what its sender knows of the other nodes that are up.
struct SignsOfLife {
  struct Sign {
    NodeId node{};
    i64 behind = 0;   // the node's newest beat, counted back from the beat of this heartbeat
    u64 figures = 0;  // the beat of its figures, counted back from its newest beat
    static auto fields(auto& self) { return field_list(self.node, self.behind, self.figures); }
  };
  std::vector<Sign> signs;  // sorted by node
  static auto fields(auto& self) { return field_list(self.signs); }
};
struct GetMap {
  static constexpr u16 kMethod = 0x0202;
  using Reply = ClusterMap;
  static auto fields(auto&) { return field_list(); }
};

struct MembershipOptions {
  runtime::Duration interval{500'000'000};
  runtime::Duration down_after{2'500'000'000};
  // Each interval a node speaks to so many that are up, and to so many that are not.
  std::size_t spoken_to = 8;
  // While it returns true the node gives no sign of life. May be empty.
  std::function<bool()> is_stuck = {};
};

class Membership {
 public:
  // `own` returns this node's figures and led shards for each heartbeat. This registers Heartbeat, GetMap and
  // AskNodes, and keeps `nodes` up to date. `client` must answer calls by `methods`. `clock` is told what the
  // other clocks show.
  static std::unique_ptr<Membership> start(runtime::Env& env, net::Client& client, net::MethodTable& methods,
                                           const ClusterSpec& spec, std::shared_ptr<NodeList> nodes,
                                           std::shared_ptr<AgreedClock> clock, NodeId self,
                                           std::function<Heartbeat()> own, MembershipOptions options = {});
  virtual ~Membership() = default;
  virtual ClusterMap map() const = 0;
  virtual bool is_up(NodeId node) const = 0;  // also of a node that has not joined yet
  virtual runtime::Task<void> stop() = 0;
};

}  // namespace claudefs::cluster
