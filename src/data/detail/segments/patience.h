// How long a read waits for the holder of a shard before it rebuilds the bytes from other shards.
#pragma once

#include <algorithm>

#include "runtime/executor.h"

namespace claudefs::data {

inline constexpr runtime::Duration kReadTimeout = std::chrono::seconds(5);

// On a busy cluster or a full line every answer is slow, and rebuilding would only add to that. So the limit
// grows with the usual time of an answer. The average rises too slowly for a burst, so the latest answer
// counts too.
class Patience {
 public:
  void note_answer(runtime::Duration took) {
    usual_ += (took - usual_) / 8;
    latest_ = took;
  }
  runtime::Duration usual() const { return usual_; }
  runtime::Duration limit() const {
    return std::clamp<runtime::Duration>(std::max(8 * usual_, 3 * latest_), kLeast, kMost);
  }

 private:
  static constexpr runtime::Duration kLeast = std::chrono::milliseconds(200);
  static constexpr runtime::Duration kMost = std::chrono::seconds(2);
  runtime::Duration usual_{0}, latest_{0};
};

}  // namespace claudefs::data
