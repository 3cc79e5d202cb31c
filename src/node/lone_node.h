// A node that knows of no other one may be the founder of a cluster that has grown, with a new disk. Its
// shards would then begin anew, and overwrite those of the others. So it takes no calls of nodes that it does
// not know: docs/architecture/nodes.md.
#pragma once

#include <memory>

#include "cluster/node_list.h"
#include "net/rpc.h"

namespace claudefs::node {

// Other nodes send a heartbeat twice a second, and dial again after a second at most.
inline constexpr runtime::Duration kListenForOthers = std::chrono::seconds(2);

class LoneNode {
 public:
  // `methods` must be complete, and outlive this.
  LoneNode(runtime::Env& env, NodeId self, std::shared_ptr<const cluster::NodeList> nodes,
           const net::MethodTable& methods);

  // The same methods behind the guard. It lets all calls pass when the node map has a second node.
  const net::MethodTable& methods() const { return guarded_; }
  // Call this before Raft starts with a new log. It lets others tell their node map, and refuses all else
  // meanwhile. Errors: unavailable.
  runtime::Task<Result<void>> listen_for_others(runtime::Duration time);

 private:
  bool is_alone() const { return nodes_->map().nodes.size() == 1; }
  Result<void> admit(const net::Request& request);
  void note_newer_map(NodeId of);

  runtime::Env& env_;
  const NodeId self_;
  const std::shared_ptr<const cluster::NodeList> nodes_;
  net::MethodTable guarded_;
  bool listens_ = false;
  NodeId knows_more_{};         // a node that has a newer node map; 0: none was heard
  runtime::Instant sure_at_{};  // that this node has begun anew
  runtime::Instant say_at_{};
};

}  // namespace claudefs::node
