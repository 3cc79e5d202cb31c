// Walks a bucket's directories in key order, for listings.
#pragma once

#include "access/s3/detail/objects.h"

namespace claudefs::access::s3 {

// A common prefix, or a key that may be an object: only its lookup can tell.
struct ListedKey {
  std::string key;
  bool is_prefix = false;
  InodeId file{};  // the regular file that has the key, if that is known without a lookup
};

struct KeyFilter {
  std::string prefix, delimiter;
  std::optional<std::string> common_prefix_of(const std::string& key) const;
  // The lowest key that a listing shows after `marker`, which may lie in a common prefix.
  std::string successor(std::string marker) const;
};

// Locates each directory of consecutive keys once. The attributes of a split directory are merged from all
// its fragments, so fetching them for each key would take quadratic time.
class NearbyDirectories {
 public:
  // For locate(); valid as long as this. It may be null.
  Task<Result<const Location*>> of(const OpenBucket& bucket, ListedKey listed);

 private:
  std::deque<Location> located_;
};

// Up to `count` keys, from `lowest` on. `with_history` adds those that have noncurrent versions. Leaves out
// subdirectories that the caller cannot read, and adds their prefixes to `unreadable`. Errors: access_denied,
// for the prefix's own directory.
Task<Result<std::vector<ListedKey>>> walk_keys(const OpenBucket& bucket, KeyFilter filter,
                                               Freshness freshness, std::string lowest, std::size_t count,
                                               bool with_history,
                                               std::set<std::string>* unreadable = nullptr);

}  // namespace claudefs::access::s3
