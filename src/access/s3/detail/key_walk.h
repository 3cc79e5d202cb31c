// Walks a bucket's directories in key order, for listings.
#pragma once

#include "access/s3/detail/context.h"

namespace claudefs::access::s3 {

// A common prefix, or a key that may be an object: only its lookup can tell.
struct ListedKey {
  std::string key;
  bool is_prefix = false;
  auto operator<=>(const ListedKey&) const = default;
};

struct KeyFilter {
  std::string prefix, delimiter;
  std::optional<std::string> common_prefix_of(const std::string& key) const;
  // The lowest key that a listing shows after `marker`, which may lie in a common prefix.
  std::string successor(std::string marker) const;
};

// Up to `count` keys, from `lowest` on. `with_history` adds those that have noncurrent versions. Leaves out
// subdirectories that the caller cannot read. Errors: access_denied, for the prefix's own directory.
Task<Result<std::vector<ListedKey>>> walk_keys(const OpenBucket& bucket, KeyFilter filter,
                                               Freshness freshness, std::string lowest, std::size_t count,
                                               bool with_history);

}  // namespace claudefs::access::s3
