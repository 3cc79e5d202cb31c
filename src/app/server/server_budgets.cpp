#include "app/server/server_budgets.h"

#include <algorithm>

#include <fmt/format.h>

#include "app/process/process.h"
#include "base/log.h"
#include "manage/reports/text.h"

namespace claudefs::app {

Result<u64> parse_memory(std::string_view option, std::string_view text, u64 least) {
  TRY_ASSIGN(const u64 bytes, parse_capacity(option, text, least));
  if (const u64 memory = bootstrap::probe_hardware().memory; bytes > memory)
    log::warn("options", fmt::format("{} {} exceeds the {} of memory that this process may use: reduce it, "
                                     "or the kernel may kill the process",
                                     option, text, format_size(memory)));
  return bytes;
}

store::RocksOptions rocks_budget(const bootstrap::Hardware& hardware, u64 cache_bytes) {
  store::RocksOptions rocks;
  // The filters of a store that fills its disk take about this share of it.
  const u64 useful = std::min(hardware.memory / 16, hardware.metadata_disk / 64);
  rocks.cache_bytes = cache_bytes != 0 ? cache_bytes : std::clamp<u64>(useful, 64_MiB, 64_GiB);
  // A checkpoint flushes the write buffer every ten seconds, so more than this is never filled.
  rocks.write_buffer_bytes = std::clamp<u64>(
      std::min({rocks.cache_bytes, useful, hardware.metadata_disk / 512}) / 16, 16_MiB, 256_MiB);
  // A table is as large as a write buffer, and a lookup in a closed one first reads its index.
  const u64 tables = std::min(hardware.metadata_disk / rocks.write_buffer_bytes, hardware.descriptors / 4);
  rocks.open_tables = static_cast<int>(std::clamp<u64>(tables, 512, 65'536));
  rocks.background_jobs = static_cast<int>(std::clamp(hardware.cores / 4, 2u, 16u));
  return rocks;
}

}  // namespace claudefs::app
