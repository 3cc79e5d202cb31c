#pragma once

#include <cstdint>

namespace claudefs::runtime::detail {

// The span of the running coroutine (runtime/trace.h); 0: it is not traced. A WaitNode saves it, and the
// executor restores it, so it belongs to the coroutine and not to the thread.
inline constinit thread_local std::uint64_t current_span = 0;

}  // namespace claudefs::runtime::detail
