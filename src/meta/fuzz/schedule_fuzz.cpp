// Goal: any text is refused, or is a schedule that reads back the same.
#include "meta/snapshots.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::meta;
  const auto schedule = parse_schedule({reinterpret_cast<const char*>(data), size});
  if (schedule) CFS_CHECK(parse_schedule(format_schedule(*schedule)).value() == *schedule);
  return 0;
}
