// Content for tests that does not compress, and that the same seed gives again.
#pragma once

#include "base/buffer.h"
#include "base/ids.h"

namespace claudefs {

// Tests make gigabytes of this, also in builds that are not optimised. So the loop (SplitMix64) calls
// nothing and has no checks.
__attribute__((no_sanitize("address", "undefined"))) inline Buffer noise(std::size_t size, u64 seed) {
  const std::size_t words = (size + 7) / 8;
  Buffer out = Buffer::allocate(words * 8);
  auto* const word = reinterpret_cast<u64*>(out.data());
  for (std::size_t i = 0; i < words; ++i) {
    u64 x = seed += 0x9E3779B97F4A7C15ull;
    x = (x ^ (x >> 30)) * 0xBF58476D1CE4E5B9ull;
    x = (x ^ (x >> 27)) * 0x94D049BB133111EBull;
    word[i] = x ^ (x >> 31);
  }
  // The block has the exact size, so that a sanitizer sees a read past its end.
  return size % 8 == 0 ? out : Buffer::copy_of(out.span().first(size));
}

inline std::string noise_text(std::size_t size, u64 seed) { return std::string(noise(size, seed).text()); }

}  // namespace claudefs
