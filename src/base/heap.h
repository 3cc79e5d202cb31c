// Settings of jemalloc that `malloc_conf` cannot make, for the executables that are linked with it.
#pragma once

#include <cstddef>
#include <cstdint>

extern "C" __attribute__((weak)) int mallctl(const char* name, void* old, std::size_t* old_length,
                                             void* fresh, std::size_t fresh_length) noexcept;

extern "C" __attribute__((weak)) void* mallocx(std::size_t size, int flags) noexcept;
extern "C" __attribute__((weak)) void dallocx(void* block, int flags) noexcept;

namespace claudefs {

// Buffers from this size on come from arenas of their own, if the executable has made them. The function
// gives the calling thread's flags for mallocx().
inline constexpr std::size_t kLargeBlock = 128 << 10;
inline int (*large_block_flags)() = nullptr;

// jemalloc returns freed extents of 8 MiB and more to the kernel at once, whatever `dirty_decay_ms` says.
// Free neighbours merge into such extents, so megabyte buffers would be mapped and faulted anew each time.
// `oversize_threshold:0` switches this off, but the first arena is created before that option is read.
// Call this first in main().
inline void keep_large_extents() {
  if (mallctl == nullptr) return;  // not jemalloc, for example in sanitizer builds
  std::size_t never = SIZE_MAX;
  (void)mallctl("arena.0.oversize_threshold", nullptr, nullptr, &never, sizeof(never));
}

// Restarts the thread that returns freed pages while the process is idle. This thread does not survive a
// fork().
inline void give_back_in_background() {
  if (mallctl == nullptr) return;
  bool on = true;
  (void)mallctl("background_thread", nullptr, nullptr, &on, sizeof(on));
}

}  // namespace claudefs
