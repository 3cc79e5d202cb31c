#pragma once

#include "runtime/env.h"

namespace claudefs::runtime {

// The bytes of reads and writes that were submitted on the rings of I/O reactors.
u64 io_reactor_bytes(const Disk& disk);

}  // namespace claudefs::runtime
