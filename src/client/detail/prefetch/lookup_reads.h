// Tracks whether applications read the small files that they look up.
#pragma once

#include <algorithm>
#include <array>
#include <utility>

#include "base/ids.h"

namespace claudefs::client {

class LookupReads {
 public:
  void note_lookup(InodeId file) {
    if (std::exchange(unread_[file.value % unread_.size()], file) == file) return;
    score_ -= std::min(score_, 1u);
    if (std::exchange(awaits_read_, true)) streak_ = 0;
  }
  void note_read(InodeId file) {
    InodeId& unread = unread_[file.value % unread_.size()];
    if (unread != file) return;
    unread = {};
    score_ = std::min(score_ + kLookupsPerRead, kMaxScore);
    awaits_read_ = false;
    streak_ = std::min(streak_ + 1, kMinStreak);
  }
  bool reads_some() const { return score_ != 0; }            // extents are cheap
  bool reads_each() const { return streak_ == kMinStreak; }  // chunks are not

 private:
  static constexpr u32 kLookupsPerRead = 4, kMaxScore = 16, kMinStreak = 4;

  std::array<InodeId, 251> unread_{};  // direct-mapped
  u32 score_ = 0;
  u32 streak_ = 0;  // lookups that were each followed by their read
  bool awaits_read_ = false;
};

}  // namespace claudefs::client
