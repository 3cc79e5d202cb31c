// What any reactor may know of a group's leadership on this node, without a message to the group's own.
#pragma once

#include <atomic>
#include <memory>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::raft {

class Host;

// The group's reactor writes it at each tick, and before it sends any message of the group. So a lease ends
// here before a vote or a transfer can make another leader, and all that a blocked reactor has said runs out.
class LeaderSign {
 public:
  // In the term that the state machine was last told that it leads.
  bool holds_lease(runtime::Instant now) const { return now.ns < lease_end_; }
  bool is_quiescent(runtime::Instant now) const { return now.ns < quiescent_until_; }

  void write(runtime::Instant lease_end, runtime::Instant quiescent_until) {
    lease_end_ = lease_end.ns;
    quiescent_until_ = quiescent_until.ns;
  }

 private:
  std::atomic<i64> lease_end_ = INT64_MIN;
  std::atomic<i64> quiescent_until_ = INT64_MIN;
};

// Call it on the group's reactor. The group must be hosted there, by a host that Host::open() has made.
std::shared_ptr<const LeaderSign> leader_sign(Host& host, ShardId group);

}  // namespace claudefs::raft
