// Offline inspection and replacement of the Raft log of a node that began all groups alone. Such a node may
// have no peer from which to fetch what its log has lost.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "raft/state_machine.h"
#include "raft/types.h"
#include "runtime/env.h"
#include "store/encryption.h"

namespace claudefs::raft {

// The last entry that each state machine has applied.
using AppliedEnds = std::map<ShardId, LogEnd>;

struct LogInspection {
  std::string damage;             // what is damaged or missing; empty: nothing
  bool has_holes = false;         // the log itself shows the damage, whatever the state machines have
  bool state_is_behind = false;   // the log has dropped entries that a state machine lacks
  bool has_peers = false;         // some group has had other members
  bool has_unreplicated = false;  // some group is known to have no other voter
  // The entries that the state machines have not applied, up to the damage.
  std::map<ShardId, std::vector<Committed>> unapplied;
  Term highest_term{};
};
// Changes nothing. Errors: wrong_version, corrupt (another kind of log), those of the disk.
runtime::Task<Result<LogInspection>> inspect_log(runtime::Env& env, std::string directory,
                                                 AppliedEnds applied, store::CipherPtr cipher = {});

// Writes a log into an empty directory. Each group begins at `applied`, with `self` as its only member.
runtime::Task<Result<void>> create_log(runtime::Env& env, std::string directory, NodeId self,
                                       AppliedEnds applied, Term term);

}  // namespace claudefs::raft
