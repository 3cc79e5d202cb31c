// What the files of one reactor use.
#pragma once

#include <array>
#include <atomic>

#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"

namespace claudefs::runtime::detail {

// The bytes of disk I/O that the further reactors of a process have submitted.
class FurtherDiskBytes {
 public:
  void add(unsigned reactor, u64 bytes) {
    if (reactor != 0) cells_[reactor % cells_.size()].bytes.fetch_add(bytes, std::memory_order_relaxed);
  }
  u64 sum() const {
    u64 out = 0;
    for (const Cell& cell : cells_) out += cell.bytes.load(std::memory_order_relaxed);
    return out;
  }

 private:
  struct alignas(64) Cell {
    std::atomic<u64> bytes = 0;
  };
  std::array<Cell, 32> cells_;
};

struct DiskRing {
  void count(u64 bytes) const { counted.add(reactor, bytes); }

  UringLoop& loop;
  Offload& offload;  // for blocking system calls
  unsigned reactor;
  FurtherDiskBytes& counted;
};

DiskRing& ring_of(Env& env);

}  // namespace claudefs::runtime::detail
