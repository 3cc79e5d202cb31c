// What a Raft group replicates. raft/ knows nothing of file systems.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/task.h"

namespace claudefs::raft {

struct Committed {
  LogIndex index{};
  Term term{};
  Buffer command;  // empty: a leader's no-op or a change of members. Apply it as nothing, but count it
};

// An entry that this release does not know.
struct UnknownEntry {
  LogIndex index{};
  std::string name;  // "command 0x154"
};

// A consistent view of a state machine, read in pieces while the machine goes on.
class SnapshotSource {
 public:
  virtual ~SnapshotSource() = default;
  virtual LogIndex index() const = 0;
  // The next piece, about 1 MiB at most; empty at the end. The same index always gives the same pieces.
  virtual Result<Buffer> next() = 0;
};

// Called on the reactor's thread only. It must be deterministic: equal commands in equal order give equal
// states and replies.
class StateMachine {
 public:
  virtual ~StateMachine() = default;
  // Applies entries in order, in one atomic write that also stores the last index. Returns one reply per
  // entry.
  virtual std::vector<Buffer> apply(const std::vector<Committed>& entries) = 0;
  // Computes the effect of the next apply() ahead, off the reactor. The state does not change, and apply()
  // need not follow. Meanwhile the host neither applies nor installs anything.
  virtual runtime::Task<void> prepare(const std::vector<Committed>& /*entries*/) { co_return; }
  // The first of `entries` that this release does not know. The replica applies what is before it, and then
  // stops: to skip it would make its state differ from that of the others.
  virtual std::optional<UnknownEntry> first_unknown(const std::vector<Committed>& entries) const {
    (void)entries;
    return std::nullopt;
  }
  virtual LogIndex applied() const = 0;
  virtual Term applied_term() const = 0;
  // The last index that is sure to survive a crash. The log must be kept from there on.
  virtual LogIndex durable() const = 0;

  virtual Result<std::unique_ptr<SnapshotSource>> snapshot() = 0;
  // To install a snapshot: begin (which drops the old state), add the pieces in order, finish. After a crash
  // in between, the machine has either its old state or one whose applied() is 0, so that the leader starts
  // again. A piece that install() refuses changes nothing and is sent again. finish_install() ends when
  // everything is durable: only then does the log drop the entries that the snapshot covers.
  virtual Result<void> begin_install() = 0;
  virtual Result<void> install(const Buffer& piece) = 0;
  virtual runtime::Task<Result<void>> finish_install(LogIndex index, Term term) = 0;

  // This replica now leads (all earlier entries are applied), or no longer leads.
  virtual void on_leadership(bool leader, Term term) = 0;
};

}  // namespace claudefs::raft
