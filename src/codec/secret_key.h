// Secret keys: 32 bytes that are erased when they go out of scope and compared in constant time.
//
// Copies are allowed; each is erased separately. Never log a key. The output of wire::encode for a key is
// secret too.
#pragma once

#include <array>
#include <cstddef>
#include "base/fields.h"

namespace claudefs::codec {

struct SecretKey {
  std::array<std::byte, 32> bytes{};

  ~SecretKey();
  bool operator==(const SecretKey& other) const;
  static auto fields(auto& self) { return field_list(self.bytes); }
};

// The secret of one dedupe domain; all volumes that may share chunks have the same one. It is random, and
// every other key of a chunk is derived from it (docs/formats/chunk.md).
struct DomainKey : SecretKey {};

}  // namespace claudefs::codec
