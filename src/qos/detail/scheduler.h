// mClock (Gulati, Merchant and Varman, OSDI 2010) for one resource, with nested weights. It does no I/O.
#pragma once

#include <array>
#include <functional>
#include <map>
#include <vector>

#include "base/ids.h"
#include "runtime/executor.h"

namespace claudefs::qos {

// What one rule says about the resource, per second. 0: not set.
struct RateClass {
  double max = 0, min = 0;
  runtime::Instant limit_tag, reservation_tag;  // when it may be served again, and when it must
  u64 granted = 0;                              // since the last sample
  u64 rate = 0;
  void sample(runtime::Duration elapsed);
};

class Scheduler {
  struct Share {
    double tag = 0;    // service received, divided by the weight
    double clock = 0;  // the virtual time of its children
    bool used = true;
  };

 public:
  static constexpr std::size_t kLevels = 3;  // tenant, volume, session
  struct Level {
    u64 id = 0;
    double weight = 1;
    Share* share = nullptr;  // set by add()
  };
  struct Request {
    std::vector<RateClass*> classes;
    std::array<Level, kLevels> path;
    bool best_effort = false;
    u64 wanted = 0;
    std::function<void(u64)> grant;  // called at most once; the request is removed by then
  };

  void add(Request& request);
  void remove(Request& request) { std::erase(queue_, &request); }
  void flush();  // grants 0 to all
  // Grants all that is due, and returns when to call it again.
  runtime::Instant dispatch(runtime::Instant now);
  void forget_idle();  // drops the shares without a request since the last call

  // These two do not hold back a minimum.
  RateClass total;
  RateClass best_effort;  // all requests without a latency target

 private:
  using Requests = std::vector<Request*>;
  runtime::Instant due(const Request& request) const;
  void grant_next(runtime::Instant now);
  Request& choose_by_weight(Requests candidates, Requests rivals);
  void serve(Request& request, RateClass* reserved, runtime::Instant now);
  void charge_shares(const Request& request, double amount, double max_lag, bool reserved);

  Requests queue_;
  Share root_;
  std::array<std::map<u64, Share>, kLevels> shares_;
};

}  // namespace claudefs::qos
