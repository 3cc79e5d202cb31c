// How a node with an empty disk finds its cluster, or begins one with the other founders. An empty disk looks
// the same in both cases. docs/architecture/nodes.md gives the rules.
#pragma once

#include <map>
#include <memory>

#include "cluster/node_list.h"

namespace claudefs::node {

// Another node may have dialled just before this machine came up. It gives that up after two seconds, waits
// for one, and dials again with its next heartbeat.
inline constexpr runtime::Duration kListenForOthers = std::chrono::seconds(4);

class Founding {
 public:
  // `spec` and `client` must outlive this.
  Founding(runtime::Env& env, const cluster::ClusterSpec& spec, NodeId self, net::Client& client);

  // For a node that is not in the cluster file: waits until another node has a map with it. It writes
  // nothing. Errors: not_configured, unavailable.
  runtime::Task<Result<void>> find_place();
  // Brings a list that was just opened up to date, if it lacks this node or is the cluster file's. Errors:
  // those of find_place() and of the disk.
  runtime::Task<Result<void>> complete(std::shared_ptr<cluster::NodeList> nodes);
  // For a node with a new Raft log, once it listens: gets a birth. The only founder waits `listen` for calls
  // of others and returns with one. Others go on in the background. Errors: not_configured (it
  // `holds_data`, which a new cluster would delete), those of the disk.
  runtime::Task<Result<void>> start(runtime::Duration listen, bool holds_data);
  runtime::Task<void> stop();
  // What must happen before this node takes part in Raft; empty: nothing.
  std::string waits_for() const;

 private:
  bool has_cluster() const;
  // Asks the nodes of the cluster file. Returns false if nobody answers.
  runtime::Task<bool> ask();
  runtime::Task<Result<void>> find_grown_cluster();
  runtime::Task<Result<void>> begin_alone(runtime::Duration listen, bool holds_data);
  runtime::Task<Result<void>> begin();
  runtime::Task<void> meet_founders();

  runtime::Env& env_;
  const cluster::ClusterSpec& spec_;
  const NodeId self_;
  net::Client& client_;
  std::shared_ptr<cluster::NodeList> nodes_;  // nullptr before complete()
  cluster::ToldNodes told_;                   // the best answer so far
  std::string silent_;                        // a founder that did not answer last time; empty: all did
  bool is_needed_ = false;                    // start() was called
  runtime::Event stopped_;
  runtime::Scope scope_;
};

// The nodes of another birth that this node has met lately.
class Strangers {
 public:
  void met(NodeId node, runtime::Instant now) { last_met_[node] = now; }
  std::vector<NodeId> lately(runtime::Instant now) const;

 private:
  std::map<NodeId, runtime::Instant> last_met_;
};

}  // namespace claudefs::node
