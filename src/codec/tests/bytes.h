// Reproducible content for tests.
#pragma once

#include <cstdint>
#include <fstream>
#include <random>
#include <string>

#include "base/buffer.h"

namespace claudefs::codec::test {

using Rng = std::mt19937_64;

inline std::uint64_t between(Rng& rng, std::uint64_t low, std::uint64_t high) {
  return low + rng() % (high - low + 1);
}

inline Buffer random_bytes(Rng& rng, std::size_t size) {
  Buffer out = Buffer::allocate(size);
  for (std::size_t i = 0; i < size; ++i) out.data()[i] = static_cast<std::byte>(rng() >> 56);
  return out;
}

// Words from a small set, which LZ4 compresses to about half.
inline Buffer text_like(Rng& rng, std::size_t size) {
  std::string out;
  while (out.size() < size) out += "word" + std::to_string(rng() % 500) + (rng() % 8 == 0 ? ".\n" : " ");
  out.resize(size);
  return Buffer::adopt(std::move(out));
}

// The bytes of a file of tests/golden; empty if it is missing.
inline Buffer golden(const std::string& name) {
  std::ifstream file(std::string(CLAUDEFS_GOLDEN_DIR) + "/" + name);
  std::string out;
  for (char high = 0, low = 0; file >> high >> low;)
    out += static_cast<char>(std::stoi(std::string{high, low}, nullptr, 16));
  return Buffer::adopt(std::move(out));
}

}  // namespace claudefs::codec::test
