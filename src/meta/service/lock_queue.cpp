#include "meta/service/lock_queue.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/file_locks.h"
#include "meta/detail/lock_table.h"

namespace claudefs::meta {
namespace {

// Keeps the two modes apart, so that a thousand readers need not be compared with each other.
class LockClaims {
 public:
  void add(const LockClaim& claim) { (claim.lock.exclusive ? exclusive_ : shared_).push_back(&claim); }
  const LockClaim* find_conflict(const LockClaim& wanted, const auto& counts) const {
    const auto is_found = [&](const LockClaim* each) {
      return each->conflicts_with(wanted) && counts(*each);
    };
    if (const auto at = std::ranges::find_if(exclusive_, is_found); at != exclusive_.end()) return *at;
    if (!wanted.lock.exclusive) return nullptr;
    const auto at = std::ranges::find_if(shared_, is_found);
    return at == shared_.end() ? nullptr : *at;
  }

 private:
  std::vector<const LockClaim*> exclusive_, shared_;
};

class LockHolders {
 public:
  explicit LockHolders(const std::vector<LockClaim>& held) {
    for (const LockClaim& claim : held) {
      all_.add(claim);
      by_owner_[owner_of(claim.lock)].add(claim);
    }
  }
  bool blocks(LockOwner holder, const LockClaim& wanted) const {
    const auto its = by_owner_.find(holder);
    return its != by_owner_.end() && its->second.find_conflict(wanted, is_any) != nullptr;
  }
  std::optional<LockOwner> find_blocker(const LockClaim& wanted) const {
    const LockClaim* const found = all_.find_conflict(wanted, is_any);
    return found == nullptr ? std::nullopt : std::optional(owner_of(found->lock));
  }

 private:
  static bool is_any(const LockClaim&) { return true; }
  LockClaims all_;
  std::map<LockOwner, LockClaims> by_owner_;
};

// If a waiter's patience has run out and it is then blocked by somebody else, readers may be starving it. So
// its patience doubles, until it outlasts them.
void follow_blocker(LockQueue::Waiter& waiter, const LockHolders& holders, runtime::Instant now) {
  if (waiter.blocker && holders.blocks(*waiter.blocker, waiter.wanted)) return;
  if (waiter.blocker && now >= waiter.patient_until && !CFS_MUTANT(lock_queue_readers_starve_writer))
    waiter.patience *= 2;
  waiter.blocker = holders.find_blocker(waiter.wanted);
  waiter.patient_until = now + waiter.patience;
}

}  // namespace

bool LockClaim::conflicts_with(const LockClaim& other) const {
  if (!lock.exclusive && !other.lock.exclusive) return false;
  if (lock.flock != other.lock.flock) return lock.flock ? other.is_nfs_flock : is_nfs_flock;
  return !same_holder(lock, other.lock) && lock.start <= other.lock.end && other.lock.start <= lock.end;
}

LockTicket LockQueue::join(const LockClaim& wanted, LockTicket ticket, runtime::Instant now) {
  const auto is_it = [&](const auto& each) { return each.second.wanted.lock == wanted.lock; };
  auto at = waiters_.find(ticket);
  if (at != waiters_.end() && !is_it(*at)) return {};
  if (at == waiters_.end()) at = std::ranges::find_if(waiters_, is_it);
  if (at == waiters_.end()) {
    if (waiters_.size() >= kLocksMax) return {};
    at = waiters_.emplace(ticket, Waiter{.wanted = wanted, .since = now, .renewed = now}).first;
  } else if (ticket < at->first) {
    auto moved = waiters_.extract(at);
    moved.key() = ticket;
    at = waiters_.insert(std::move(moved)).position;
  }
  at->second.renewed = now;
  return at->first;
}

void LockQueue::leave(const FileLock& lock) {
  const auto at =
      std::ranges::find_if(waiters_, [&](const auto& each) { return each.second.wanted.lock == lock; });
  if (at != waiters_.end()) waiters_.erase(at);
}

void LockQueue::drop_session(SessionId session) {
  if (CFS_MUTANT(lock_queue_keeps_absent_waiter)) return;
  std::erase_if(waiters_, [session](const auto& each) { return each.second.wanted.lock.session == session; });
}

std::vector<FileLock> LockQueue::advance(const std::vector<LockClaim>& held, runtime::Instant now) {
  std::erase_if(waiters_, [now](const auto& each) {
    const Waiter& waiter = each.second;
    const bool is_absent =
        now - waiter.renewed >= kLockPlaceKept || (waiter.turn && now - *waiter.turn >= kTurn);
    return is_absent && !CFS_MUTANT(lock_queue_keeps_absent_waiter);
  });
  const LockHolders holders(held);
  LockClaims ahead;
  std::vector<FileLock> woken;
  for (auto& [ticket, waiter] : waiters_) {
    follow_blocker(waiter, holders, now);
    // Nobody stands back for a waiter that it blocks itself.
    const LockOwner owner = owner_of(waiter.wanted.lock);
    const auto goes_first = [&](const LockClaim& earlier) { return !holders.blocks(owner, earlier); };
    if (waiter.blocker ||
        (!waiter.has_claimed && ahead.find_conflict(waiter.wanted, goes_first) != nullptr)) {
      waiter.turn.reset();
      waiter.has_claimed = false;
    } else if (!waiter.turn) {
      waiter.turn = now;
      woken.push_back(waiter.wanted.lock);
    }
    if (waiter.blocker && now >= waiter.patient_until && !CFS_MUTANT(lock_queue_patience_never_ends))
      CFS_PROBE(meta_lock_waiter_overtaken, "later requests no longer stand back for a blocked waiter");
    else if (!CFS_MUTANT(lock_queue_has_no_order))
      ahead.add(waiter.wanted);
  }
  return woken;
}

bool LockQueue::claim_turn(LockTicket ticket) {
  const auto at = waiters_.find(ticket);
  return at != waiters_.end() && (at->second.has_claimed = at->second.turn.has_value());
}

bool LockQueue::is_reserved_against(const LockClaim& wanted) const {
  bool is_reserved = false;
  for (const auto& [ticket, waiter] : waiters_) {
    if (!waiter.turn || !waiter.wanted.conflicts_with(wanted)) continue;
    if (waiter.has_claimed) return false;  // its proposal comes first
    is_reserved = true;
  }
  return is_reserved;
}

}  // namespace claudefs::meta
