// Detaches the session from shards in which the client has nothing, so that they need no keep-alives and a
// failover does not wait for it.
#pragma once

#include "client/detail/state.h"

namespace claudefs::client {

Task<void> detach_idle_shards(State* state);  // runs until the file system stops

}  // namespace claudefs::client
