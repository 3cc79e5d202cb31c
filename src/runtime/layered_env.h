// An Env that adds something to the main reactor's, such as timing, and can add the same to the others'.
#pragma once

#include "runtime/io_reactor.h"

namespace claudefs::runtime {

class LayeredEnv {
 public:
  virtual Env& layer_over(IoReactor& reactor) = 0;  // lives as long as this does

 protected:
  ~LayeredEnv() = default;
};

// The counterpart of `main` for the tasks of `reactor`. Call it on the main reactor.
inline Env& env_on(IoReactor& reactor, Env& main) {
  auto* const layered = dynamic_cast<LayeredEnv*>(&main);
  return layered != nullptr ? layered->layer_over(reactor) : reactor.env();
}

}  // namespace claudefs::runtime
