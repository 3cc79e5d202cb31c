// Moves each metadata shard that this node leads to the nodes that should hold it, out of all that have
// joined. So after nodes were added, some shards move to them; and none stays on a node that is drained, or
// that was away for long. It changes one member of one shard at a time.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "meta/shard_service.h"
#include "node/node_reactors.h"
#include "runtime/shared_semaphore.h"

namespace claudefs::node {

// The next step from `members` to `wanted`: adds a member if there are too few, else replaces one, and `self`
// last. Nothing if both are the same. The lists need not be sorted. Pure.
std::optional<std::vector<NodeId>> next_members(std::vector<NodeId> members, std::vector<NodeId> wanted,
                                                NodeId self);

class ShardSpreader {
 public:
  struct Parts {  // all outlive it
    runtime::Env& env;
    raft::Host& raft;
    const runtime::Published<NodeView>& view;
    std::function<bool(NodeId)> is_up;  // whether this server hears a node
    NodeId self{};
    runtime::NamedSemaphores semaphores;
  };
  explicit ShardSpreader(Parts parts)
      : parts_(std::move(parts)), turn_(parts_.semaphores.get("shard_move", 1)) {}
  runtime::Task<void> run(ShardId shard);  // a leader task

 private:
  runtime::Task<Result<void>> step(ShardId shard);
  std::optional<std::vector<NodeId>> next_voters(
      const raft::GroupStatus& status) const;  // nothing: no change
  std::vector<NodeId> wanted(ShardId shard) const;
  void note_who_is_away();
  // True if the node is not to have members, and need not be there when they go.
  bool is_given_up(NodeId node) const;

  const Parts parts_;
  runtime::SharedSemaphore turn_;  // for all shards that the node leads
  std::map<NodeId, runtime::Instant> away_since_;
};

void register_shard_spreader(meta::ShardService& service, ShardSpreader::Parts parts);

}  // namespace claudefs::node
