// The little that the reactors of a node share for Raft. Nothing here is on the path of a command.
#pragma once

#include <algorithm>
#include <atomic>
#include <optional>
#include <set>
#include <vector>

#include "net/partition.h"
#include "raft/detail/host/blocked_peers.h"
#include "raft/detail/host/peer_watch.h"
#include "runtime/io_reactor.h"
#include "runtime/thread_lock.h"

namespace claudefs::raft {

class ReactorHost;

struct NodeState {
  // One for each reactor, which writes it. All may read the atomics.
  struct alignas(64) Slot {
    runtime::IoReactor* reactor = nullptr;
    ReactorHost* host = nullptr;  // only for that reactor; null before attach() and after stop()
    std::atomic<Instant> last_tick = Instant::never();  // never: it is not expected to tick
    std::atomic<bool> was_blocked = false;              // set by the watchdog when it reports this reactor
    std::atomic<Duration> total_blocked{};
    std::atomic<Duration> sibling_blocked_for{};  // as of last_tick; 0: none is blocked
    std::atomic<Duration> store_stalled_for{};
    std::atomic<u32> pace = 0;
    alignas(64) std::atomic<std::size_t> proposed_bytes = 0;
  };

  NodeState(unsigned reactor_count, u64 boot_number, Duration heartbeat, Duration election_timeout)
      : reactors(reactor_count),
        boot(boot_number),
        interval(heartbeat),
        watch(election_timeout),
        blocked(heartbeat) {
    unsigned used = 1;
    for (u8 partition = 0; partition < net::kPartitions; ++partition)
      used = std::max(used, net::reactor_of({partition}, reactors) + 1);
    slots = std::vector<Slot>(used);
  }

  unsigned reactor_of(ShardId group) const { return net::reactor_of(net::partition_of(group), reactors); }
  // A reactor that has not ticked for so long counts as blocked.
  Duration block_threshold() const { return interval * 5 / 2; }
  // Blocked for longer than peers defer elections. Its mailbox must not grow for ever.
  bool is_stuck(unsigned reactor, Instant now) const {
    return slots[reactor].last_tick.load() < now - block_threshold() - BlockedPeers::kMaxBurst * interval;
  }
  Instant oldest_tick(Instant now) const {
    for (const Slot& slot : slots) now = std::min(now, slot.last_tick.load());
    return now;
  }

  const unsigned reactors;
  const u64 boot;  // of this process
  const Duration interval;
  std::vector<Slot> slots;
  std::atomic<bool> remembers = false;            // see rejoin.h
  std::atomic<std::size_t> snapshot_streams = 0;  // that this node sends

  mutable runtime::ThreadLock lock;  // for all below
  PeerWatch watch;
  BlockedPeers blocked;
  std::map<NodeId, u32> paces;  // of the other nodes, as they last said; microseconds, 0: not known
  std::set<ShardId> groups;
  std::optional<Error> failure;  // the disk is dead, and this node takes no part any more
};

}  // namespace claudefs::raft
