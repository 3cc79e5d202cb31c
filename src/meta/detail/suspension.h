// What a shard keeps for an unresponsive client that may return: docs/architecture/replay.md.
#pragma once

#include <vector>

#include "meta/context.h"
#include "meta/lease_operations.h"

namespace claudefs::meta {

struct SuspensionRecord {
  Hlc since{};
  std::vector<InodeId> locked;   // files on which it has courtesy locks
  std::vector<InodeId> revoked;  // files whose locks went to another client
  static auto fields(auto& self) { return field_list(self.since, self.locked, self.revoked); }
};
struct LastLockRecord {
  Hlc at{};
  SessionId session{};
  static auto fields(auto& self) { return field_list(self.at, self.session); }
};

std::optional<SuspensionRecord> load_suspension(const ReadContext& context, SessionId session);
Hlc last_suspension(const ReadContext& context);                      // 0: no session is suspended
Hlc last_suspension_in(const ReadContext& context, VolumeId volume);  // volume 0: any
bool has_courtesy_locks(const ReadContext& context, InodeId file);

// Copies the session's locks to courtesy locks, which block nobody. Call it before the session is fenced.
void begin_suspension(ApplyContext& context, SessionId session);
// Turns its courtesy locks into locks of the requesting session.
void restore_locks(ApplyContext& context, SessionId suspended);
// These two do nothing unless the session is suspended.
void revoke_locks(ApplyContext& context, SessionId session, InodeId file);
void end_suspension(ApplyContext& context, SessionId session);

// Call it for each lock that is granted. It revokes the courtesy locks that conflict.
void note_lock_granted(ApplyContext& context, const SetLock& granted);
// An unreachable client may have granted itself a lock that the shard has not heard of.
bool was_locked_by_others(const ApplyContext& context, SessionId suspended, InodeId file);

}  // namespace claudefs::meta
