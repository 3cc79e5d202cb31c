// Replicates one volume with all its pairs. After a failure its owner replaces it.
#pragma once

#include "site/detail/peer.h"

namespace claudefs::site {

class Agent {
 public:
  // Without pairs, it removes the volume's replication state.
  Agent(const Service::Parts& node, PairedVolume settings, std::map<u64, Pair> pairs);
  // False: it takes a new agent.
  bool configure(const PairedVolume& settings, std::map<u64, Pair> pairs);
  const std::optional<Error>& failure() const { return replica_.failure; }
  Peer* peer(u64 link) { return peers_.contains(link) ? &peers_.at(link) : nullptr; }
  u64 conflicts() const { return replica_.conflicts; }

 private:
  Task<Result<void>> run();
  Task<Result<void>> drop();
  Task<Result<void>> remove_old_snapshots();

  Task<Result<bool>> expire_tombstones(ShardId shard);  // true: there may be more

  Replica replica_;
  std::map<u64, Pair> pairs_;
  std::map<u64, Peer> peers_;

  runtime::Scope scope_;
};

}  // namespace claudefs::site
