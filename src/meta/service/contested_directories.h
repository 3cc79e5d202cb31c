// The directories that several sessions change in turn. None is delegated, so each change of a name in them
// is committed before its reply: docs/architecture/shared-directories.md#one-winner.
#pragma once

#include <map>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::meta {

class ContestedDirectories {
 public:
  void note_change(InodeId directory, SessionId session, runtime::Instant now);  // of an entry
  bool contains(InodeId directory, runtime::Instant now) const;
  void forget_idle(runtime::Instant now);

 private:
  struct Directory {
    SessionId last_writer{};
    u32 turns = 0;  // changes by another session than the one before
    runtime::Instant last_change{}, last_turn{};
  };
  std::map<InodeId, Directory> directories_;
};

}  // namespace claudefs::meta
