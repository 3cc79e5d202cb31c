// What a client may use of quotas before it tells the shard: docs/architecture/quotas.md. Kinds are on the
// wire: never renumber.
#pragma once

#include "meta/quota.h"

namespace claudefs::meta {

// Who pays for an inode. The directories with quotas around `directory` do so, too.
struct Payers {
  VolumeId volume{};
  u32 uid = 0;
  u32 gid = 0;
  InodeId directory{};
  auto operator<=>(const Payers&) const = default;
  static auto fields(auto& self) { return field_list(self.volume, self.uid, self.gid, self.directory); }
};
inline Payers payers_of(const Inode& inode) {
  return {inode.volume, inode.uid, inode.gid, inode.quota_directory};
}

struct TakeAllowanceReply {
  // Whether any of them has a limit in this shard. Nothing is set aside of what has none.
  bool bytes_limited = false;
  bool inodes_limited = false;
  QuotaUse got;
  static auto fields(auto& self) { return field_list(self.bytes_limited, self.inodes_limited, self.got); }
};
// Sets aside quota for what the session will make (ApplySteps) or write (TimedWrite::set_aside) at the cost
// of `payers`. quota_exceeded: there is less than `least`. unsupported: the cluster has nodes that do not
// know this yet.
struct TakeAllowance {  // command
  static constexpr u16 kKind = 0x0194;
  using Reply = TakeAllowanceReply;
  Payers payers;
  QuotaUse back;  // of what it has; this goes first
  QuotaUse least;
  QuotaUse most;  // if there is plenty
  static auto fields(auto& self) { return field_list(self.payers, self.back, self.least, self.most); }
};

}  // namespace claudefs::meta
