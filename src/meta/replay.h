// Operations with which a client continues after its session has expired: docs/architecture/replay.md. All
// need level 3. Kinds are on the wire: never renumber.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

// Proposed by a leader for an unresponsive session. Like FenceSession, but its locks stay until another
// client asks for them, and its unlinked open files are not purged. FenceSession ends the suspension.
struct SuspendSession {
  static constexpr u16 kKind = 0x0169;
  using Reply = Nothing;
  SessionId session{};
  static auto fields(auto& self) { return field_list(self.session); }
};

// Suspends `expired` if it still lives here, and moves its locks to the sender's session. May be repeated.
struct ResumeSession {
  static constexpr u16 kKind = 0x016a;
  struct Reply {
    std::vector<u64> applied;      // those of `in_doubt` that succeeded; the others never will
    std::vector<InodeId> revoked;  // files whose locks went to another client
    bool all_revoked = false;      // the session had ended for good
    static auto fields(auto& self) { return field_list(self.applied, self.revoked, self.all_revoked); }
  };
  SessionId expired{};
  std::vector<u64> in_doubt;  // sequence numbers of its requests that got no reply
  static auto fields(auto& self) { return field_list(self.expired, self.in_doubt); }
};

// The next two are steps (meta/steps.h) that change nothing. They fail their batch if another client has
// changed what the steps after them rely on.

struct RequireName {  // not_found: the name is gone; stale: it leads to another inode
  static constexpr u16 kKind = 0x016b;
  using Reply = Nothing;
  InodeId parent{};
  std::string name;
  InodeId inode{};  // 0: the name must not exist
  static auto fields(auto& self) { return field_list(self.parent, self.name, self.inode); }
};
// For a write under a range lease, beside which others keep writing.
struct UnwrittenRanges {
  u64 extent_generation = 0;  // these two show that the file was not truncated
  u64 min_size = 0;
  std::vector<CommitWrite::Range> holes;
  static auto fields(auto& self) { return field_list(self.extent_generation, self.min_size, self.holes); }
};
struct RequireFile {  // stale
  static constexpr u16 kKind = 0x016c;
  using Reply = Nothing;
  InodeId inode{};
  std::optional<u64> data_version;
  bool linked = false;         // it must still have a name
  SessionId unlocked_since{};  // no other client may have locked it since this session was suspended
  std::optional<UnwrittenRanges> or_unwritten = {};  // if this holds, the data version may differ
  static auto fields(auto& self) {
    return field_list(self.inode, self.data_version, self.linked, self.unlocked_since, self.or_unwritten);
  }
};

// Makes a private directory for `caller` in the root of a volume, whatever its permissions and quotas are.
// `status` alerts while that directory has entries. To the shard of `parent`.
struct MakeRecoveryDirectory {
  static constexpr u16 kKind = 0x016d;
  using Reply = InodeReply;
  InodeId parent{};  // the root, or its fragment for the name
  Caller caller;
  std::string volume_name;  // for the alert
  static auto fields(auto& self) { return field_list(self.parent, self.caller, self.volume_name); }
};
std::string recovery_directory_name(u32 uid, SessionId session);

}  // namespace claudefs::meta
