// What hosts say to each other. Both methods answer at once: no call waits for a disk.
#pragma once

#include "net/rpc.h"
#include "raft/types.h"

namespace claudefs::raft {

// Messages of any groups, in order. Raft can cope with their loss. Those between main reactors also show that
// the sender is alive: if nothing else was sent for one heartbeat interval, an empty one is sent (PeerWatch).
struct RaftMessages {
  static constexpr u16 kMethod = 0x0101;
  using Reply = net::Empty;
  std::vector<Message> messages;
  u64 boot = 0;  // of the sending process: another number after each start; 0: this is no sign of life
  u32 pace = 0;  // of the sender, microseconds (Pace); 0: not known
  static auto fields(auto& self) { return field_list(self.messages, self.boot, self.pace); }
};

// Sent one way by a node's Watchdog.
struct WatchdogHeartbeat {
  static constexpr u16 kMethod = 0x0104;
  using Reply = net::Empty;
  u64 boot = 0;
  u64 blocked_ms = 0;  // of the reactor that has not ticked for the longest; 0: none is blocked
  static auto fields(auto& self) { return field_list(self.boot, self.blocked_ms); }
};

// A node that may have lost its memory asks the others where they stand, because it has forgotten what it
// acknowledged.
struct GroupStand {
  ShardId group{};
  Term term{};
  LogEnd end;
  static auto fields(auto& self) { return field_list(self.group, self.term, self.end); }
};
struct StandReply {
  bool remembers = false;  // false: this node may have lost its memory too
  std::vector<GroupStand> groups;
  // The configuration of each of `groups`, as this node knows it. Empty: from a version without changes of
  // members.
  std::vector<Configuration> members;
  static auto fields(auto& self) { return field_list(self.remembers, self.groups, self.members); }
};
struct AskStand {
  static constexpr u16 kMethod = 0x0103;
  using Reply = StandReply;
  static auto fields(auto&) { return field_list(); }
};

struct SnapshotReply {
  bool accepted = false;
  bool have = false;  // the receiver needs no snapshot: it has applied this much
  // How much of this snapshot has arrived. A sender that was interrupted goes on there.
  u64 next_offset = 0;
  static auto fields(auto& self) { return field_list(self.accepted, self.have, self.next_offset); }
};
// One piece of a state machine's snapshot; the piece itself is the payload.
struct SnapshotPiece {
  static constexpr u16 kMethod = 0x0102;
  using Reply = SnapshotReply;
  ShardId group{};
  NodeId from{};
  Term term{};  // of the leader
  LogStart start;
  u64 offset = 0;
  bool last = false;
  static auto fields(auto& self) {
    return field_list(self.group, self.from, self.term, self.start, self.offset, self.last);
  }
};

}  // namespace claudefs::raft
