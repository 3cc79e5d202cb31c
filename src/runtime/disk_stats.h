#pragma once

#include "runtime/env.h"

namespace claudefs::runtime {

// The bytes that further reactors have moved through the shared files of `disk`, which is a Reactor's own.
u64 io_reactor_bytes(const Disk& disk);

}  // namespace claudefs::runtime
