#pragma once

#include "runtime/env.h"

namespace claudefs::runtime {

// The bytes of disk I/O that further reactors have submitted. `disk` is a Reactor's own.
u64 io_reactor_bytes(const Disk& disk);

}  // namespace claudefs::runtime
