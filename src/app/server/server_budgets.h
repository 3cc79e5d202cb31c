// Defaults that follow a server's hardware: docs/sizing.md#budgets.
#pragma once

#include "app/manage.h"
#include "bootstrap/hardware.h"
#include "store/kv.h"

namespace claudefs::app {

// parse_capacity() for an amount of memory. Logs a warning if this process cannot get that much.
Result<u64> parse_memory(std::string_view option, std::string_view text, u64 least);

// `cache_bytes` 0: derived from the hardware. Pure.
store::RocksOptions rocks_budget(const bootstrap::Hardware& hardware, u64 cache_bytes);

}  // namespace claudefs::app
