// Which inodes belong to the main reactor, because it has state about them. Any other inode may be claimed by
// the reactor that looks it up: docs/architecture/mount-reactors.md#cold-lookups.
#pragma once

#include <array>
#include <atomic>

#include "base/id_table.h"
#include "runtime/thread_lock.h"

namespace claudefs::client {

// It observes each table whose rows could forbid a loan.
class KnownInodes final : public RowObserver<InodeId> {
 public:
  void on_insert(InodeId inode) override {
    const std::lock_guard lock(lock_);
    ++rows_[inode];
  }
  void on_erase(InodeId inode) override {
    const std::lock_guard lock(lock_);
    if (--rows_[inode] == 0) rows_.erase(inode);
    touched_at_[slot_of(inode)] = ++clock_;
  }
  // Fails the claims of lookups that have begun already.
  void touch(InodeId inode) {
    const std::lock_guard lock(lock_);
    touched_at_[slot_of(inode)] = ++clock_;
  }

  u64 now() const { return clock_; }
  // Calls `publish` if the inode has been unknown and untouched since `began`. The main reactor sees its
  // effects before its own next call returns. The claim counts as a row until on_erase().
  template <class Publish>
  bool try_claim(InodeId inode, u64 began, Publish publish) {
    const std::lock_guard lock(lock_);
    if (rows_.find(inode) != nullptr || touched_at_[slot_of(inode)] > began) return false;
    ++rows_[inode];
    publish();
    return true;
  }

 private:
  static constexpr unsigned kSlotBits = 14;  // a collision only fails a claim
  static std::size_t slot_of(InodeId inode) {
    return inode.value * 0x9e3779b97f4a7c15ULL >> (64 - kSlotBits);
  }

  runtime::ThreadLock lock_;
  IdTable<InodeId, u32> rows_;  // how many tables have one
  std::atomic<u64> clock_ = 0;
  std::array<u64, 1 << kSlotBits> touched_at_{};
};

}  // namespace claudefs::client
