// Finds the queued lock steps of a delegated file that would change nothing at the shard:
// docs/architecture/locks.md#local-grants. It lives as long as the delegation of the file's locks.
#pragma once

#include <array>
#include <vector>

#include "client/detail/delegation/step_queue.h"
#include "meta/lease_operations.h"

namespace claudefs::client {

class LockSteps {
 public:
  // Call it when `op` has become the queue's last step. `before` and `after` are all locks on the file.
  void withdraw_undone(StepQueue& queue, const meta::SetLock& op, std::vector<meta::FileLock> before,
                       const std::vector<meta::FileLock>& after);

 private:
  bool note_if_new(const meta::FileLock& lock);

  std::array<std::array<meta::RangeSet, 2>, 2> told_;  // to the shard; by is flock, and is exclusive
  u64 first_step_ = 0;                                 // of those that may be undone; 0: there are none
  std::vector<meta::FileLock> before_first_;
};

}  // namespace claudefs::client
