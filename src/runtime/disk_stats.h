#pragma once

#include "runtime/env.h"

namespace claudefs::runtime {

// The bytes of reads and writes that were submitted on the rings of I/O reactors. `disk` is a Reactor's own.
u64 io_reactor_bytes(const Disk& disk);

}  // namespace claudefs::runtime
