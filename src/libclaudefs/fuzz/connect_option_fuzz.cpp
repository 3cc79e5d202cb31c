// An option of claudefs_connect().
#include "libclaudefs/detail/options.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::libclaudefs;
  Options options;
  if (apply_option(options, {reinterpret_cast<const char*>(data), size}))
    CFS_CHECK(options.threads != 0 && options.tree.umask <= 0777);
  return 0;
}
