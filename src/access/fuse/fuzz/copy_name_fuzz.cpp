// Goal: any name in the passthrough directory is parsed or refused, and an accepted one is no path.
#include "access/fuse/detail/passthrough/copy_name.h"
#include "base/check.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view name(reinterpret_cast<const char*>(data), size);
  if (claudefs::access::fuse::detail::CopyName::parse(name))
    CFS_CHECK(name.find_first_not_of("0123456789abcdef-") == std::string_view::npos);
  return 0;
}
