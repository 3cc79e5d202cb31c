// A relay for two sites that cannot accept connections. It has no key and stores nothing.
#pragma once

#include "runtime/env.h"

namespace claudefs::site {

struct ConduitStats {
  u64 links = 0, waiting = 0, bytes = 0;
};

// Serves until the listener is closed.
runtime::Task<void> run_conduit(runtime::Env* env, runtime::Listener* listener, ConduitStats* stats);

}  // namespace claudefs::site
