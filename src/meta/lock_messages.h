// The leader's queue of lock waiters, and what it asks of lock holders: docs/architecture/locks.md. None of
// this is stored, so it needs no level. Kinds and methods are on the wire: never renumber.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "meta/lease_operations.h"

namespace claudefs::meta {

// A waiter keeps its place for so long after its last request or renewal.
inline constexpr runtime::Duration kLockPlaceKept{3'000'000'000};
inline constexpr runtime::Duration kLockPlaceRenewed{1'000'000'000};

// Orders the waiters of a file, also across leaders.
struct LockTicket {
  Term term{};
  u64 number = 0;
  explicit operator bool() const { return number != 0; }
  auto operator<=>(const LockTicket&) const = default;
  static auto fields(auto& self) { return field_list(self.term, self.number); }
};

// An older client reads it as a SetLockReply. If only earlier waiters are in the way, it names one lock
// without a session.
struct QueuedLockReply : SetLockReply {
  LockTicket ticket{};  // none: the request is not queued, and must be repeated
  static auto fields(auto& self) { return join_fields(SetLockReply::fields(self), field_list(self.ticket)); }
};
struct SetQueuedLock : SetLock {
  using Reply = QueuedLockReply;
};
// An older client reads it as a LockReleased.
struct LockTurn : LockReleased {
  std::vector<FileLock> locks;  // whose waiters should ask again. None: all, from an older leader
  static auto fields(auto& self) { return join_fields(LockReleased::fields(self), field_list(self.locks)); }
};

// Renews the places of the session's waiters, and restores those that the leader lacks.
// not_found: the session is not attached; unsupported: an older leader
struct KeepLockPlaces {
  static constexpr u16 kKind = 0x04c0;
  struct Reply {
    std::vector<FileLock> turns;  // as in LockTurn, which may have been lost
    static auto fields(auto& self) { return field_list(self.turns); }
  };
  struct Place {
    FileLock lock;
    LockTicket ticket;
    static auto fields(auto& self) { return field_list(self.lock, self.ticket); }
  };
  InodeId inode{};
  std::vector<Place> places;
  std::vector<FileLock> left;  // waits that have ended
  static auto fields(auto& self) { return field_list(self.inode, self.places, self.left); }
};

// From the leader to a holder, before it refuses a lock. The reply says that the locks of all descriptors of
// the file that were closed before are released. unsupported: an older client
struct FinishCloses {
  static constexpr u16 kMethod = 0x04c2;
  using Reply = net::Empty;
  InodeId inode{};
  static auto fields(auto& self) { return field_list(self.inode); }
};

// What only the client knows of a lock's owner. It cannot grow.
struct LockUser {
  std::optional<u32> uid;
  std::string program;
  std::string job;            // a Slurm job or a pod
  std::optional<u64> age_ms;  // of the lock or the wait
  static auto fields(auto& self) { return field_list(self.uid, self.program, self.job, self.age_ms); }
};
struct ListedLock {  // cannot grow
  FileLock lock;
  bool waits = false;
  std::string mount;  // as in KeepAlive::About; empty if the session has ended
  LockUser user;
  static auto fields(auto& self) { return field_list(self.lock, self.waits, self.mount, self.user); }
};
struct LockedFile {  // cannot grow
  InodeId inode{};
  VolumeId volume{};
  std::string path;               // as a holder or waiter knows it; may be empty
  std::vector<ListedLock> locks;  // holders, then waiters in order
  static auto fields(auto& self) { return field_list(self.inode, self.volume, self.path, self.locks); }
};
inline constexpr std::size_t kLocksListed = 1000;  // by one shard

// For administrators, to each shard. unsupported: an older leader
struct ListLocks {
  static constexpr u16 kKind = 0x04c1;
  struct Reply {
    std::vector<LockedFile> files;  // first those with waiters
    u64 omitted = 0;                // locks beyond kLocksListed
    static auto fields(auto& self) { return field_list(self.files, self.omitted); }
  };
  std::vector<VolumeId> volumes;  // empty: all
  InodeId inode{};                // 0: all
  u64 waited_ms = 0;              // if not 0: only files for which somebody has waited so long
  static auto fields(auto& self) { return field_list(self.volumes, self.inode, self.waited_ms); }
};
// From the leader to a client: fills in the paths and users. unsupported: an older client
struct DescribeLocks {
  static constexpr u16 kMethod = 0x04c3;
  struct Reply {
    std::vector<LockedFile> files;
    static auto fields(auto& self) { return field_list(self.files); }
  };
  std::vector<LockedFile> files;  // with only the locks of this session
  static auto fields(auto& self) { return field_list(self.files); }
};

}  // namespace claudefs::meta
