// When a leader shares a directory, and how it divides the time between its writers and those who need all of
// it: docs/architecture/shared-directories.md#policy. These choices affect only speed.
#pragma once

#include <map>
#include <set>

#include "base/ids.h"
#include "runtime/env.h"

namespace claudefs::meta {

class SharingPolicy {
 public:
  using Instant = runtime::Instant;

  // --- Observations.
  void note_change(InodeId directory, SessionId session, Instant now);  // of an entry, or a name's delegation
  void note_whole_change(InodeId directory);
  void note_request(InodeId directory, SessionId session, bool without_contention, Instant now);
  void note_conflict(InodeId directory, u64 cookie);
  void forget_idle(Instant now);
  void forget_session(SessionId session) { participants_.erase(session); }

  // --- Decisions.
  bool is_active(InodeId directory, Instant now) const;     // shared leases are granted, and may stay
  bool is_contested(InodeId directory, Instant now) const;  // no write lease is granted
  bool is_polled(InodeId directory, u64 cookie) const;      // the name is not delegated
  runtime::Duration suspended_for(InodeId directory, Instant now) const;

  // --- A drain recalls all shared leases for a reader. None is granted until shortly after its end.
  Instant earliest_drain(InodeId directory, Instant now) const;
  void drain(InodeId directory, SessionId reader, Instant now, Instant deadline);
  bool is_draining(InodeId directory, Instant now) const;
  void end_drain(InodeId directory, Instant now);
  Instant paused_until(InodeId directory) const;

 private:
  struct Directory {
    SessionId last_writer{};
    u32 turns = 0;  // changes by another session than the one before
    Instant last_change{}, last_turn{}, last_request{};
    bool is_requested = false;
    std::set<u64> polled;

    std::set<SessionId> writers;  // since the last drain began
    u64 changes = 0;              // likewise
    u32 wasted_drains = 0;        // in a row
    bool draining = false;
    Instant drain_began{}, paused_until{}, suspended_until{};
    runtime::Duration protection{};  // from the end of the pause
  };
  const Directory& find(InodeId directory) const;

  std::map<InodeId, Directory> directories_;
  std::set<SessionId> participants_;  // they have asked for a shared lease
};

}  // namespace claudefs::meta
