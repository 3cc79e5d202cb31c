#pragma once

#include "runtime/env.h"

namespace claudefs::runtime {

// Like Env::offload(), for work that reads a disk through a library. It has threads of its own, so a hung
// disk delays no computation or TLS handshake. On the reactor of `env`.
Offload& disk_readers(Env& env);

}  // namespace claudefs::runtime
