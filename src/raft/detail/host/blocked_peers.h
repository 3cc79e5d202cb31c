// The peers whose watchdogs report a blocked reactor. Has no clock and no I/O.
#pragma once

#include <algorithm>
#include <map>

#include "base/ids.h"
#include "base/mutant.h"
#include "runtime/executor.h"

namespace claudefs::raft {

class BlockedPeers {
 public:
  static constexpr int kMaxBurst = 20;
  explicit BlockedPeers(runtime::Duration interval) : interval_(interval) {}

  // Records a heartbeat. Returns whether it may defer elections. A blocked leader answers no request, so a
  // leaky bucket limits that to 20 heartbeats in a row, and to a quarter of the time.
  bool heard(NodeId node, runtime::Duration blocked_for, runtime::Instant now) {
    const runtime::Duration capacity = kMaxBurst * (kCost - 1) * interval_;
    Peer& peer = peers_[node];
    peer.heard_at = now;
    peer.blocked_for = blocked_for;
    peer.empty_at = std::min(std::max(peer.empty_at, now) + kCost * interval_, now + 2 * capacity);
    return peer.empty_at - now <= capacity || CFS_MUTANT(raft_host_waits_for_hung_leader);
  }

  std::map<NodeId, runtime::Duration> current(runtime::Instant now) const {
    std::map<NodeId, runtime::Duration> blocked;
    for (const auto& [node, peer] : peers_)
      if (now - peer.heard_at < kForgetAfter) blocked[node] = peer.blocked_for;
    return blocked;
  }

 private:
  static constexpr int kCost = 4;  // of a heartbeat, in intervals
  static constexpr runtime::Duration kForgetAfter = std::chrono::seconds(1);
  struct Peer {
    runtime::Instant heard_at, empty_at;
    runtime::Duration blocked_for{};
  };

  runtime::Duration interval_;
  std::map<NodeId, Peer> peers_;
};

}  // namespace claudefs::raft
