// Goal: any file gives at worst an error, and no limit below 0.
#include "base/check.h"
#include "manage/core/quota_csv.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  const auto csv = claudefs::manage::parse_quota_csv({reinterpret_cast<const char*>(data), size});
  if (!csv) return 0;
  for (const auto& row : csv->rows)
    for (const auto& cell : row.cells) CFS_CHECK(cell.value_or(0) >= 0);
  return 0;
}
