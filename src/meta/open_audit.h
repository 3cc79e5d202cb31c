// The policy audit=opens: clients report opens to the change feed. Level 3. docs/decisions/0053-open-audit.md
#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

struct SetOpenAudit {  // to shard 0. not_found
  static constexpr u16 kKind = 0x00bb;
  using Reply = Nothing;
  VolumeId volume{};
  bool on = false;
  static auto fields(auto& self) { return field_list(self.volume, self.on); }
};
struct GetOpenAudit {  // query, to shard 0
  static constexpr u16 kKind = 0x00bf;
  using Reply = SetOpenAudit;
  VolumeId volume{};
  static auto fields(auto& self) { return field_list(self.volume); }
};

// To the inode's shard, for the session's volume. The inode may be gone, as for a file in a snapshot.
struct RecordOpen {
  static constexpr u16 kKind = 0x00bc;
  using Reply = Nothing;
  InodeId inode{};
  Caller caller;
  bool write = false;
  static auto fields(auto& self) { return field_list(self.inode, self.caller, self.write); }
};

class ReadContext;
bool audits_opens(const ReadContext& context, VolumeId volume);  // in shard 0

}  // namespace claudefs::meta
