// Bounds speculative work by what applications really do, and counts how much of it they use.
#pragma once

#include <array>
#include <unordered_set>
#include <utility>

#include "client/types.h"
#include "runtime/env.h"

namespace claudefs::client {

// What an application does with each inode of a scan. `cold_read`: of a file that is too large for `read`.
// `extents`: a read for which only these are prefetched.
enum class ScanKind : u8 { read, cold_read, stat, xattr, list, modify, remove, extents, lookup };
template <class T>
using PerScanKind = std::array<T, std::to_underlying(ScanKind::lookup) + 1>;

// Credit is kept per kind, so that an application that only lists never pays for content.
class PrefetchBudget {
 public:
  static constexpr std::size_t kCreditPerAccess = 4;  // inodes

  explicit PrefetchBudget(runtime::Env& env) : env_(env) {}

  std::size_t credit(ScanKind kind) const { return credit_[std::to_underlying(kind)]; }
  void earn(ScanKind kind, std::size_t max_credit);
  void forfeit(ScanKind kind) { credit_[std::to_underlying(kind)] = 0; }
  void spend(ScanKind kind, InodeId inode);       // the inode is being prefetched
  bool use(ScanKind kind, InodeId inode);         // true for the first access after a prefetch
  bool has(ScanKind kind, InodeId inode) const {  // prefetched, and not accessed yet
    return recent_.contains({kind, inode}) || older_.contains({kind, inode});
  }
  PrefetchStats stats();

 private:
  using Prefetch = std::pair<ScanKind, InodeId>;
  struct PrefetchHash {
    std::size_t operator()(const Prefetch& prefetch) const noexcept {
      return prefetch.second.value * PerScanKind<int>().size() + std::to_underlying(prefetch.first);
    }
  };
  void expire();

  runtime::Env& env_;
  PerScanKind<std::size_t> credit_{};
  std::unordered_set<Prefetch, PrefetchHash> recent_, older_;  // two generations of unused prefetches
  runtime::Instant recent_since_{};
  PrefetchStats stats_;
};

}  // namespace claudefs::client
