// Semaphores for limits that hold over all reactors of a process. For background work: each use takes a lock.
#pragma once

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <string>

#include "runtime/sync.h"
#include "runtime/thread_lock.h"

namespace claudefs::runtime {

// First come, first served. Any reactor may use it, and copies share the permits.
class SharedSemaphore {
  struct Claim;
  struct State;

 public:
  explicit SharedSemaphore(std::size_t permits) : state_(std::make_shared<State>(permits)) {}

  class [[nodiscard]] Permit {
   public:
    Permit(std::shared_ptr<State> state, std::shared_ptr<Claim> claim)
        : state_(std::move(state)), claim_(std::move(claim)) {}
    Permit(Permit&&) noexcept = default;
    Permit& operator=(Permit&&) = delete;
    ~Permit() {
      if (state_) state_->withdraw(claim_);
    }

   private:
    std::shared_ptr<State> state_;
    std::shared_ptr<Claim> claim_;
  };

  // `executor` is the caller's.
  Task<Permit> acquire(Executor& executor) const { return acquire(state_, &executor); }

 private:
  struct Claim {
    explicit Claim(Executor& of) : executor(of), woken(of) {}
    Executor& executor;
    Event woken;
    bool is_granted = false;  // under the lock
  };

  struct State {
    explicit State(std::size_t permits) : free(permits) {}

    bool grant_or_queue(const std::shared_ptr<Claim>& claim) {
      const std::lock_guard held(lock);
      claim->is_granted = free != 0;
      if (claim->is_granted)
        --free;
      else
        waiting.push_back(claim);
      return claim->is_granted;
    }

    void withdraw(const std::shared_ptr<Claim>& claim) {
      const std::lock_guard held(lock);
      if (!claim->is_granted) {
        std::erase(waiting, claim);
      } else if (waiting.empty()) {
        ++free;
      } else {
        const std::shared_ptr<Claim> next = std::move(waiting.front());
        waiting.pop_front();
        next->is_granted = true;
        next->executor.post_remote([weak = std::weak_ptr(next)] {
          if (const auto waiter = weak.lock()) waiter->woken.set();
        });
      }
    }

    ThreadLock lock;
    std::size_t free;
    std::deque<std::shared_ptr<Claim>> waiting;
  };

  static Task<Permit> acquire(std::shared_ptr<State> state, Executor* executor) {
    const auto claim = std::make_shared<Claim>(*executor);
    const bool is_granted = state->grant_or_queue(claim);
    Permit permit(std::move(state), claim);
    if (!is_granted) co_await claim->woken.wait();
    co_return std::move(permit);
  }

  std::shared_ptr<State> state_;
};

// Lets the instances of a class on several reactors find the same semaphore. Copies share them.
class NamedSemaphores {
 public:
  SharedSemaphore get(const std::string& name, std::size_t permits) const {
    const std::lock_guard held(all_->lock);
    return all_->by_name.try_emplace(name, permits).first->second;
  }

 private:
  struct All {
    ThreadLock lock;
    std::map<std::string, SharedSemaphore> by_name;
  };
  std::shared_ptr<All> all_ = std::make_shared<All>();
};

}  // namespace claudefs::runtime
