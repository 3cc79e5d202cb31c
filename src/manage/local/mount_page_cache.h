// What a mount tells `claudefs status` about its use of the kernel's page cache.
#pragma once

#include <string>

#include "base/fields.h"

namespace claudefs::manage {

struct MountPageCache {      // it cannot grow
  std::string used, wanted;  // values of the policy `page-cache`
  static auto fields(auto& self) { return field_list(self.used, self.wanted); }
};

// Why the two differ.
inline constexpr std::string_view kPageCacheFallback =
    "this kernel cannot map descriptors that use direct I/O; Linux 6.6 and later can";

}  // namespace claudefs::manage
