// No text crashes the parsers of sizes, counts, durations and CPU lists. Every number fits a signed integer,
// and a list survives formatting.
#include "base/check.h"
#include "base/cpu_list.h"
#include "base/unit_warnings.h"
#include "base/units.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  for (const auto parse : {parse_size, parse_count, parse_seconds})
    CFS_CHECK(parse(text).value_or(0) <= u64{INT64_MAX});
  CFS_CHECK(months_warning(text).empty() || text.ends_with('m'));
  CFS_CHECK(bits_warning(text).empty() || fraction_warning(text).empty());
  if (const auto cpus = parse_cpu_list(text)) CFS_CHECK(parse_cpu_list(format_cpu_list(*cpus)) == cpus);
  return 0;
}
