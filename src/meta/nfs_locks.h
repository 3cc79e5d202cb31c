// Share reservations, and locks that outlive their client's state at a gateway. All commands go to the
// inode's shard and need level 3. Kinds are on the wire: never renumber. docs/architecture/nfs.md
#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr u8 kShareRead = 1, kShareWrite = 2;
// How long a reclaim waits for the previous gateway to be fenced, or to see that its client has left.
inline constexpr runtime::Duration kReclaimTimeout{30'000'000'000};

// Two bits of Inode::flags say what reservations may deny, so that opening other files costs no request. A
// bit can outlive its reservation; CheckShare clears it then.
inline constexpr u32 deny_flags(u32 access) { return (access & (kShareRead | kShareWrite)) << 8; }
inline bool may_deny(const Inode& inode, u32 access) { return (inode.flags & deny_flags(access)) != 0; }

struct ShareReply {
  Inode inode;
  bool granted = false;
  bool retry = false;  // of a reclaim: the previous gateway still holds the reservation
  static auto fields(auto& self) { return field_list(self.inode, self.granted, self.retry); }
};
// Replaces the reservation of an owner in the request's session. Without `deny` it keeps none. stale, too_big
struct ReserveShare {
  static constexpr u16 kKind = 0x0174;
  using Reply = ShareReply;
  InodeId inode{};
  u64 owner = 0, identity = 0;  // as in SetLock
  u8 access = 0, deny = 0;
  bool reclaim = false;
  static auto fields(auto& self) {
    return field_list(self.inode, self.owner, self.identity, self.access, self.deny, self.reclaim);
  }
};
// Asks whether reservations allow this access. It is a command because it revokes expired ones. stale
struct CheckShare {
  static constexpr u16 kKind = 0x0175;
  using Reply = ShareReply;
  InodeId inode{};
  u8 access = 0;
  static auto fields(auto& self) { return field_list(self.inode, self.access); }
};
// The request's session no longer serves this owner. Its locks and reservation stay for a reclaim.
struct DetachLocks {
  static constexpr u16 kKind = 0x0176;
  using Reply = Nothing;
  InodeId inode{};
  u64 owner = 0;
  bool expired = false;  // a conflicting request revokes them
  static auto fields(auto& self) { return field_list(self.inode, self.owner, self.expired); }
};

}  // namespace claudefs::meta
