// The waiters for the locks of one file, in the leader's memory. It decides only who may ask next: the log
// alone decides who holds a lock. docs/architecture/locks.md#the-queue
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "meta/lock_messages.h"

namespace claudefs::meta {

// A lock that is held or wanted.
struct LockClaim {
  FileLock lock;
  bool is_nfs_flock = false;  // it conflicts with both kinds of locks
  bool conflicts_with(const LockClaim& other) const;
};

class LockQueue {
 public:
  // A waiter that was woken must ask within this time, or loses its place.
  static constexpr runtime::Duration kTurn = std::chrono::seconds(2);
  // How long later requests first stand back for a waiter that is itself blocked. Its blocker may be waiting
  // for one of them, in a way that no file system can see.
  static constexpr runtime::Duration kFirstPatience = std::chrono::seconds(1);

  struct Waiter {
    LockClaim wanted;
    runtime::Instant since, renewed;
    std::optional<LockOwner> blocker{};  // one of the holders in its way
    runtime::Duration patience = kFirstPatience;
    runtime::Instant patient_until{};
    std::optional<runtime::Instant> turn{};  // since when it may take the lock
    bool has_claimed = false;                // its turn, so its proposal is under way
  };

  const std::map<LockTicket, Waiter>& waiters() const { return waiters_; }
  // Returns the waiter's ticket: `ticket`, unless it has an earlier one. None if the queue is full.
  LockTicket join(const LockClaim& wanted, LockTicket ticket, runtime::Instant now);
  void leave(const FileLock& lock);
  void drop_session(SessionId session);
  // Gives a turn to each waiter that neither holders nor earlier waiters keep out. Returns the new ones.
  std::vector<FileLock> advance(const std::vector<LockClaim>& held, runtime::Instant now);
  bool claim_turn(LockTicket ticket);  // false: it is not this waiter's turn
  // True if `wanted` would take the lock from a waiter that was woken and has not asked yet.
  bool is_reserved_against(const LockClaim& wanted) const;

 private:
  std::map<LockTicket, Waiter> waiters_;
};

}  // namespace claudefs::meta
