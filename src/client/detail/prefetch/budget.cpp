#include "client/detail/prefetch/budget.h"

#include <algorithm>

namespace claudefs::client {
namespace {
constexpr runtime::Duration kGenerationTime = std::chrono::seconds(30);
constexpr std::size_t kMaxGenerationSize = 100'000;
}  // namespace

void PrefetchBudget::earn(ScanKind kind, std::size_t max_credit) {
  credit_[std::to_underlying(kind)] = std::min(credit(kind) + kCreditPerAccess, max_credit);
}

void PrefetchBudget::spend(ScanKind kind, InodeId inode) {
  expire();
  if (credit(kind) != 0) --credit_[std::to_underlying(kind)];
  if (!older_.contains({kind, inode}) && recent_.emplace(kind, inode).second) ++stats_.issued;
}

bool PrefetchBudget::use(ScanKind kind, InodeId inode) {
  if (recent_.empty() && older_.empty()) return false;
  expire();
  if (recent_.erase({kind, inode}) == 0 && older_.erase({kind, inode}) == 0) return false;
  ++stats_.hits;
  return true;
}

PrefetchStats PrefetchBudget::stats() {
  expire();
  return stats_;
}

void PrefetchBudget::expire() {
  CFS_CHECK(stats_.issued == stats_.hits + stats_.wasted + recent_.size() + older_.size());
  const runtime::Duration age = env_.now() - recent_since_;
  if (age < kGenerationTime && recent_.size() < kMaxGenerationSize) return;
  if (age >= 2 * kGenerationTime) older_.merge(recent_);
  stats_.wasted += older_.size();
  older_ = std::exchange(recent_, {});
  recent_since_ = env_.now();
}

}  // namespace claudefs::client
