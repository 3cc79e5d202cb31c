// The rates at which a node serves a held client without credit. All its reactors share them.
#pragma once

#include <algorithm>
#include <map>
#include <memory>

#include "qos/detail/usage.h"
#include "runtime/thread_lock.h"

namespace claudefs::qos {

class Floor {
 public:
  static constexpr runtime::Duration kBurst = std::chrono::seconds(8);
  // True if the amounts taken stay within `rate` per second.
  bool take(i64 amount, i64 rate, runtime::Instant now) {
    const std::lock_guard lock(lock_);
    if (next_ > now) return false;
    next_ = std::max(next_, now - kBurst) + runtime::Duration(std::chrono::seconds(1)) * amount / rate;
    return true;
  }

 private:
  runtime::ThreadLock lock_;
  runtime::Instant next_;
};

struct AccountFloors {
  Floor always, during_recalls;
};

class Floors {
 public:
  // They last while any reactor has an account that refers to them.
  std::shared_ptr<AccountFloors> of(const Payer& payer, Resource resource) {
    const std::lock_guard lock(lock_);
    if (known_.size() > 2 * size_after_sweep_) {
      std::erase_if(known_, [](const auto& each) { return each.second.expired(); });
      size_after_sweep_ = known_.size();
    }
    std::weak_ptr<AccountFloors>& known = known_[{payer, resource}];
    std::shared_ptr<AccountFloors> floors = known.lock();
    if (floors == nullptr) known = floors = std::make_shared<AccountFloors>();
    return floors;
  }

 private:
  runtime::ThreadLock lock_;
  std::map<std::pair<Payer, Resource>, std::weak_ptr<AccountFloors>> known_;
  std::size_t size_after_sweep_ = 0;
};

}  // namespace claudefs::qos
