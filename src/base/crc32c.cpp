#include "base/crc32c.h"

// ISA-L's header says that the length is an `int`, so a compiler may leave any bits in the upper half of its
// register. But ISA-L's assembly reads the whole register, and then gigabytes of memory. So we pass 64 bits.
extern "C" std::uint32_t isal_crc32c(const std::byte* data, std::uint64_t length,
                                     std::uint64_t seed) asm("crc32_iscsi");

namespace claudefs {
std::uint32_t crc32c(ByteSpan bytes, std::uint32_t seed) {
  if (bytes.empty()) return seed;
  return ~isal_crc32c(bytes.data(), bytes.size(), ~seed);
}
}  // namespace claudefs
