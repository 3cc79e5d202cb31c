// Numbers and structs of the Network Lock Manager, version 4, and of the status monitor (X/Open XNFS,
// chapters 10, 11 and 14).
#pragma once

#include "access/nfs/detail/byte_range.h"
#include "access/nfs/xdr.h"

namespace claudefs::access::nfs::nlm {

constexpr u32 kLockManager = 100021, kLockManagerVersion = 4;
constexpr u32 kStatusMonitor = 100024, kStatusMonitorVersion = 1;

enum class Procedure : u32 {
  nothing = 0,
  test = 1,
  lock = 2,
  cancel = 3,
  unlock = 4,
  granted = 5,  // a server calls a client
  share = 20,
  unshare = 21,
  lock_unmonitored = 22,
  free_all = 23,
};
enum class MonitorProcedure : u32 { nothing = 0, state = 1, notify = 6 };

enum class Status : u32 {
  granted = 0,
  denied = 1,
  no_locks = 2,  // there is no room for more
  blocked = 3,   // the client is called when it has the lock
  grace = 4,     // the client asks again later
  deadlock = 5,
  read_only = 6,
  stale = 7,
  range_too_big = 8,
  failed = 9,
};

constexpr std::size_t kNameMost = 1024;  // bytes of a machine's or an owner's name

// Who locks what. A client calls itself, its programs and their numbers as it likes.
struct Place {
  std::string machine;
  Buffer file;
  Buffer owner;
  u32 process = 0;
  detail::ByteRange range;
  static auto fields(auto& self) {
    return field_list(self.machine, self.file, self.owner, self.process, self.range);
  }
};
struct Test {  // and GRANTED
  Buffer cookie;
  bool exclusive = false;
  Place place;
  static auto fields(auto& self) { return field_list(self.cookie, self.exclusive, self.place); }
};
struct LockArgs {
  Buffer cookie;
  bool waits = false;
  bool exclusive = false;
  Place place;
  bool reclaim = false;
  u32 state = 0;  // grows when the client's machine starts
  static auto fields(auto& self) {
    return field_list(self.cookie, self.waits, self.exclusive, self.place, self.reclaim, self.state);
  }
};
struct Cancel {
  Buffer cookie;
  bool waits = false;
  bool exclusive = false;
  Place place;
  static auto fields(auto& self) { return field_list(self.cookie, self.waits, self.exclusive, self.place); }
};
struct Unlock {
  Buffer cookie;
  Place place;
  static auto fields(auto& self) { return field_list(self.cookie, self.place); }
};
struct Holder {  // of a lock that is in the way
  bool exclusive = false;
  u32 process = 0;
  Buffer owner;
  detail::ByteRange range;
  static auto fields(auto& self) { return field_list(self.exclusive, self.process, self.owner, self.range); }
};
// How DOS opens a file: what it does with it, and what it denies to others.
struct Share {
  Buffer cookie;
  std::string machine;
  Buffer file;
  Buffer owner;
  u32 denies = 0, access = 0;
  bool reclaim = false;
  static auto fields(auto& self) {
    return field_list(self.cookie, self.machine, self.file, self.owner, self.denies, self.access,
                      self.reclaim);
  }
};
// A machine has started anew, so its locks are nobody's.
struct Started {
  std::string machine;
  u32 state = 0;
  static auto fields(auto& self) { return field_list(self.machine, self.state); }
};

}  // namespace claudefs::access::nfs::nlm
