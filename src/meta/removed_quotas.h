// What becomes of the limits of a removed directory: docs/architecture/quotas.md#removed-directories.
// Kinds are on the wire: never renumber.
#pragma once

#include "meta/levels.h"
#include "meta/quota.h"

namespace claudefs::meta {

// To the subject's home: ends the limits of a directory that is gone, and keeps them for a restore.
struct RetireQuota {
  static constexpr u16 kKind = 0x0050;
  using Reply = Nothing;
  QuotaSubject subject;
  Time born;  // 0: not known
  Time removed;
  Hlc version{};  // of the limits, as the sender knew them
  // From the shard that removed the directory. Else a leader found it gone, and `version` is a precondition.
  bool is_message = false;
  bool leaves_enclosing = true;  // the subject no longer counts towards the quota directory around it
  static auto fields(auto& self) {
    return field_list(self.subject, self.born, self.removed, self.version, self.is_message,
                      self.leaves_enclosing);
  }
};

struct ForgetRemovedQuota {  // proposed by the home's leader when no restore can need it
  static constexpr u16 kKind = 0x0051;
  using Reply = Nothing;
  QuotaSubject subject;
  Time born;
  static auto fields(auto& self) { return field_list(self.subject, self.born); }
};

// To the home of `original`: gives `directory` the limits that the original has, or had when it was removed.
// A directory with limits of its own keeps them. Send it again until it is done. not_permitted (not the
// caller's directory), unsupported (below level 5)
struct RestoreQuota {
  static constexpr u16 kKind = 0x0052;
  struct Reply {
    bool done = false;
    static auto fields(auto& self) { return field_list(self.done); }
  };
  QuotaSubject original;
  Time born;            // of the original; its id alone may have been another directory's too
  InodeId directory{};  // 0: only ask; it is done if the original has no limits
  Caller caller;
  static auto fields(auto& self) { return field_list(self.original, self.born, self.directory, self.caller); }
};

}  // namespace claudefs::meta
