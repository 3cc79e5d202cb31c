// A lock for the little state that reactors share. It blocks the thread, so never hold it across a
// suspension. In the simulator it is never contended.
#pragma once

#include <mutex>

namespace claudefs::runtime {

class ThreadLock {
 public:
  void lock() {
    // Most holders need less time than a sleep and a wake-up would.
    for (int attempt = 0; attempt < kSpins; ++attempt)
      if (mutex_.try_lock()) return;
    mutex_.lock();
  }
  void unlock() { mutex_.unlock(); }

 private:
  static constexpr int kSpins = 100;
  std::mutex mutex_;
};

}  // namespace claudefs::runtime
