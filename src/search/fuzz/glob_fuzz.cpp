// Goal: any pattern is refused or becomes valid UTF-8 without quotes or NUL.
#include "search/detail/glob.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::search;
  if (const auto regex = glob_to_regex({reinterpret_cast<const char*>(data), size}))
    CFS_CHECK(escape_invalid_utf8(*regex) == *regex && !regex->contains('\'') && !regex->contains('\0'));
  return 0;
}
