// Which descriptors use the kernel's page cache: docs/architecture/kernel.md#descriptors.
#pragma once

#include "base/ids.h"

namespace claudefs::access::fuse {

enum class PageCache : u8 {
  readers,   // read-only descriptors of files that nobody is writing
  mappings,  // none; only mappings do
  all,       // all that can be mapped
};

}  // namespace claudefs::access::fuse
