// Programs protect files such as "db-journal" and "db.tmp" by their lock on "db". After that lock is lost, a
// stale journal would make the next holder roll back newer transactions.
#pragma once

#include <string>
#include <utility>

#include "base/ids.h"

namespace claudefs::client {

using NameInDirectory = std::pair<InodeId, std::string>;

inline bool is_companion(const NameInDirectory& other, const NameInDirectory& locked) {
  return other.first == locked.first &&
         (other.second.starts_with(locked.second + '-') || other.second.starts_with(locked.second + '.'));
}

}  // namespace claudefs::client
