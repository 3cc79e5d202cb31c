// What a leader asks of a client that holds locks: docs/architecture/locks.md.
#pragma once

#include "client/detail/files/open_file.h"
#include "net/rpc.h"

namespace claudefs::client {

class State;

// Waits until the locks of the file's closed descriptors are released. False: some may be left.
runtime::Task<bool> finish_closes(State* state, FilePtr file);
void add_lock_callbacks(State& state, net::MethodTable& pushes);

}  // namespace claudefs::client
