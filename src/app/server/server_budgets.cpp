#include "app/server/server_budgets.h"

#include <algorithm>

#include <fmt/format.h>

#include "app/process/process.h"
#include "base/log.h"
#include "manage/reports/text.h"

namespace claudefs::app {

Result<u64> parse_memory(std::string_view option, std::string_view text, u64 least) {
  TRY_ASSIGN(const u64 bytes, parse_capacity(option, text, least));
  if (const u64 memory = probe_hardware().memory; bytes > memory)
    log::warn("options", fmt::format("{} {} exceeds the {} of memory that this process may use: reduce it, "
                                     "or the kernel may kill the process",
                                     option, text, format_size(memory)));
  return bytes;
}

store::RocksOptions rocks_budget(const Hardware& hardware, u64 cache_bytes) {
  store::RocksOptions rocks;
  // Metadata takes about that share of a disk with data, so a larger cache would stay empty.
  const u64 useful = std::min(hardware.memory / 16, hardware.metadata_disk / 512);
  rocks.cache_bytes = cache_bytes != 0 ? cache_bytes : std::clamp<u64>(useful, 64_MiB, 16_GiB);
  // A checkpoint flushes the write buffer every ten seconds, so more than this is never filled.
  rocks.write_buffer_bytes = std::clamp<u64>(std::min(rocks.cache_bytes, useful) / 16, 16_MiB, 256_MiB);
  rocks.background_jobs = static_cast<int>(std::clamp(hardware.cores / 4, 2u, 16u));
  return rocks;
}

}  // namespace claudefs::app
