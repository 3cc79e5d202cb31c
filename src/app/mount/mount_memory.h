// The memory that all processes of a mount share, from the mount to the unmount: docs/formats/mount-state.md.
#pragma once

#include <memory>

#include "base/result.h"
#include "client/record_store.h"

namespace claudefs::app {

enum class MountPhase : u32 {
  starting = 0,  // no supervisor acts yet
  serving = 1,
  pausing = 2,     // for an upgrade
  upgrading = 3,   // a new executable has the mount, and the supervisor still has the old one
  restarting = 4,  // until a successor has answered the resent requests
};

struct MountLife {
  static constexpr u32 kMaxFailedRestarts = 20;  // then the mount ends
  void enter(MountPhase next);                   // checks the transition
  bool is_settled() const { return phase == MountPhase::serving || phase == MountPhase::pausing; }

  std::atomic<MountPhase> phase;
  std::atomic<u32> supervisor, last_supervisor;  // numbers; only the first may start a successor
  std::atomic<int> server;                       // its process ID, as the supervisor sees it; 0: unknown
  std::atomic<int> stop, fault;                  // signals that asked for an unmount, and crashed the server
  std::atomic<u32> restarts, failed_restarts, crashes;  // the last two in a row
  std::atomic<bool> ends_with_server;                   // recovery=off, or there are no records
};
static_assert(sizeof(MountLife) == 40);

// The descriptor and the mapping stay for the life of the process, because buffers may refer to them.
class MountMemory {
 public:
  static constexpr unsigned kSites = 2;  // a mount with --failover has a client for each

  static Result<MountMemory> create(bool has_records);
  static Result<MountMemory> open(int descriptor);

  int descriptor() const { return descriptor_; }  // -1: nothing is shared
  MountLife& life() const;
  bool has_records() const;
  // Null without records. The first call loads them, so no earlier process may use them any more.
  const std::shared_ptr<client::RecordStore>& records(unsigned site);

 private:
  int descriptor_ = -1;
  MutableByteSpan bytes_;
  std::array<std::shared_ptr<client::RecordStore>, kSites> records_;
};

}  // namespace claudefs::app
