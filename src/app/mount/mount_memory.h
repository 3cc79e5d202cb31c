// The memory of a mount that outlasts its process: docs/architecture/crash-recovery.md.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <memory>

#include "base/result.h"
#include "client/record_store.h"

namespace claudefs::app {

// What the processes of one mount tell their successors.
struct MountLife {
  std::atomic<pid_t> process;
  std::atomic<u64> watchdogs;  // counts them
  std::atomic<u64> watchdog;   // the number of the only one whose successor may continue
  std::atomic<int> fault;      // the signal with which `process` has crashed; 0: none
  std::atomic<u64> restarts;
  std::atomic<u32> failed_restarts, crashes;  // both in a row
};

class MountMemory {
 public:
  static constexpr unsigned kSites = 2;  // a mount with --failover has a client for each

  static Result<std::shared_ptr<MountMemory>> create();
  static Result<std::shared_ptr<MountMemory>> open(int descriptor);  // and owns it
  MountMemory(int descriptor, MutableByteSpan bytes);
  ~MountMemory();
  MountMemory(const MountMemory&) = delete;
  MountMemory& operator=(const MountMemory&) = delete;

  int descriptor() const { return descriptor_; }
  MountLife& life() const { return *reinterpret_cast<MountLife*>(bytes_.data()); }
  // The first call loads them, so no earlier process may run any more.
  const std::shared_ptr<client::RecordStore>& records(unsigned site);

 private:
  int descriptor_;
  MutableByteSpan bytes_;
  std::array<std::shared_ptr<client::RecordStore>, kSites> records_;
};

}  // namespace claudefs::app
