// The reactor that the calling thread runs. Executors set it, and the simulator switches it with each event.
#pragma once

#include <utility>

namespace claudefs::runtime {
class Executor;
}

namespace claudefs::runtime::detail {

struct ReactorId {
  Executor* main = nullptr;  // identifies the process
  Executor* executor = nullptr;
};
inline constinit thread_local ReactorId running_reactor;

inline bool is_sibling_of_running(const ReactorId& reactor) {
  return running_reactor.executor != reactor.executor && running_reactor.main == reactor.main;
}

class RunningAs {
 public:
  explicit RunningAs(ReactorId reactor) : previous_(std::exchange(running_reactor, reactor)) {}
  ~RunningAs() { running_reactor = previous_; }
  RunningAs(const RunningAs&) = delete;
  RunningAs& operator=(const RunningAs&) = delete;

 private:
  ReactorId previous_;
};

}  // namespace claudefs::runtime::detail
