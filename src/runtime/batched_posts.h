// A further reactor's bookkeeping for the main one, such as metrics. It is sent in batches, so that a request
// does not cost the main reactor a wake-up.
#pragma once

#include "runtime/per_reactor.h"

namespace claudefs::runtime {

template <class T>
class BatchedPosts {
 public:
  BatchedPosts(Env& env, PerReactor<T> all) : all_(std::move(all)), scope_(env.executor()) {}

  // Runs `work` on the main reactor's object within a few milliseconds, unless either side ends first.
  void add(std::function<void(T&)> work) {
    batch_.push_back(std::move(work));
    if (batch_.size() == 1) scope_.spawn(send_later());
  }

 private:
  Task<void> send_later() {
    co_await scope_.executor().sleep(std::chrono::milliseconds(4));
    all_.post(0, [batch = std::exchange(batch_, {})](T& main) {
      for (const auto& work : batch) work(main);
    });
  }

  PerReactor<T> all_;
  std::vector<std::function<void(T&)>> batch_;
  Scope scope_;
};

}  // namespace claudefs::runtime
