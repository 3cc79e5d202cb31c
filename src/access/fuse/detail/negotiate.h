// INIT: decides on what this session and the kernel agree. Pure.
#pragma once

#include "access/fuse/detail/request.h"
#include "access/fuse/session.h"

namespace claudefs::access::fuse::detail {

// Errors: wrong_version if the kernel is too old (before 7.28, Linux 4.20).
Result<fuse_init_out> negotiate(const fuse_init_in& in, const SessionOptions& options);
// What negotiate() agrees to, for the fixed part of the kernel's INIT.
bool allows_direct_mmap(const Buffer& init);

}  // namespace claudefs::access::fuse::detail
