// Asserts that only one reactor uses an object.
#pragma once

#include "runtime/reactors.h"
#include "runtime/running_reactor.h"

namespace claudefs::runtime {

class Owner {
 public:
  explicit Owner(Env& env) : Owner(reactors_of(env).own()) {}
  explicit Owner(IoReactor& reactor) : reactor_{&reactor.main(), &reactor.executor()} {}
  // Fails on another reactor of the process. Offloaded work and a test's own code pass.
  void check() const { CFS_CHECK(!detail::is_sibling_of_running(reactor_)); }

 private:
  detail::ReactorId reactor_;
};

}  // namespace claudefs::runtime
