// Makes new work wait for credit from the cluster's scheduler. It only delays, and never fails. Until rules
// are announced it sends nothing. docs/decisions/0050-qos.md
#pragma once

#include <memory>

#include "cluster/shard_call.h"
#include "meta/qos.h"

namespace claudefs::qos {

using Resource = meta::QosResource;

class Gate {
  struct State;

 public:
  // Measures an operation against the volume's latency target, until it is destroyed.
  class Timer {
   public:
    Timer() = default;
    explicit Timer(const std::shared_ptr<State>& state);
    Timer(Timer&&) = default;
    ~Timer();

   private:
    std::weak_ptr<State> state_;
    runtime::Instant start_;
  };

  // A client passes the methods that nodes may call on it, once they include meta::Recall.
  Gate(runtime::Env& env, cluster::Router& router, net::MethodTable* pushes = nullptr);

  // Call this before taking a lease or a lock.
  runtime::Task<Timer> admit(Resource resource = Resource::ops, u64 amount = 1);
  Timer timer() const;  // for an operation that needs no credit
  // Instead of the constructor's `pushes`, if the handler of recalls is added later than that.
  void listen(net::MethodTable& pushes);
  bool is_free(Resource resource) const;  // its use needs neither credit nor a timer now
  void announce(u64 version, SessionId session);
  void stop();  // nothing waits from now on

 private:
  std::shared_ptr<State> state_;
};

}  // namespace claudefs::qos
