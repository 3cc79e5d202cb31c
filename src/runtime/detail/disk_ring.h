// What the files of one reactor use.
#pragma once

#include <array>
#include <atomic>

#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"

namespace claudefs::runtime::detail {

// The bytes that other reactors have moved through one reactor's shared files.
class SharedFileBytes {
 public:
  void add(unsigned reactor, u64 bytes) {
    cells_[reactor % cells_.size()].bytes.fetch_add(bytes, std::memory_order_relaxed);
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
  UringLoop& loop;
  Offload& offload;  // for blocking system calls
  std::shared_ptr<SharedFileBytes> shared_bytes = std::make_shared<SharedFileBytes>();
};

// That of the reactor of `env`, for a transfer of `bytes` through a shared file.
DiskRing& ring_for_transfer(Env& env, SharedFileBytes& counted, u64 bytes);

}  // namespace claudefs::runtime::detail
