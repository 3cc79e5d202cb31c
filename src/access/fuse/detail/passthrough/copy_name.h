// The name of a cached copy, which is all of its metadata: docs/formats/file-cache.md.
#pragma once

#include <fmt/format.h>

#include <charconv>
#include <optional>

#include "access/fuse/passthrough.h"

namespace claudefs::access::fuse::detail {

struct CopyName {
  CopyKey key;
  u64 checksum = 0;

  std::string text() const {
    return fmt::format("{:x}-{:x}-{:x}-{:x}-{:x}", key.file, key.version_high, key.version_low, key.size,
                       checksum);
  }
  static std::optional<CopyName> parse(std::string_view name) {
    CopyName out;
    const char *at = name.data(), *const end = at + name.size();
    for (u64* field :
         {&out.key.file, &out.key.version_high, &out.key.version_low, &out.key.size, &out.checksum}) {
      at = std::from_chars(at, end, *field, 16).ptr;
      if (at != end) ++at;
    }
    return out.text() == name ? std::optional(out) : std::nullopt;
  }
};

}  // namespace claudefs::access::fuse::detail
