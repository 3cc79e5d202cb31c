// Records which locks clients wait for and were told that they hold. It complains if two holders exclude each
// other, if a waiter is overtaken, or if waiters sleep while nothing is locked.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "simulator/content_oracle.h"

namespace claudefs::simulator {

class LockOracle {
 public:
  struct Held {
    InodeId file{};
    bool flock = false;
    bool exclusive = false;
    u64 start = 0, end = 0;  // inclusive
    Process by;
  };
  // A wait is judged only while its client and the leader reach each other promptly, which probe() shows.
  void begin_wait(u64 number, const Held& lock, Instant at) { waits_[number] = {lock, at, at, at, at}; }
  void sleeps(u64 number, Instant at);  // the leader has refused it, and it waits for its turn
  // A test for all locks of the wait's kind has returned. `is_free`: nothing if it has failed.
  void probe(u64 number, std::optional<bool> is_free, Instant at);
  void end_wait(u64 number) { waits_.erase(number); }  // after granted()
  bool is_waiting(u64 number) const { return waits_.contains(number); }

  // The client was told so at `at`. `number` identifies the lock.
  void granted(u64 number, const Held& lock, Instant at);
  void released(u64 number) { held_.erase(number); }  // call before the release is sent
  // `by` died or lost a session. The servers released its locks, perhaps before it knew.
  void lost(Process by);
  // Call when all deaths and lost sessions are known.
  std::optional<std::string> judge_suspicions();

 private:
  struct Suspicion {
    Process one, other;
    std::string text;
  };
  struct Wait {
    Held lock;
    Instant began, probed, slept, idle_since;
    std::optional<Instant> queued{};
    bool is_disturbed = false;
  };
  void check_order(u64 number, const Wait& served, Instant at);

  std::map<u64, Held> held_;
  std::map<u64, Wait> waits_;
  std::set<Process> lost_;
  std::vector<Suspicion> suspicions_;
};

}  // namespace claudefs::simulator
