// Sends name changes in few commands, because each takes a flush, and several if it spans shards.
#pragma once

#include "site/detail/replica.h"

namespace claudefs::site {

inline constexpr std::size_t kMaxNamesPerCommand = 128;

struct NameStep {
  meta::NameChange change;
  bool follows = false;                 // it takes the name that the previous step leaves
  std::optional<Result<void>> outcome;  // nothing: it follows, and could not share the command of that step
};

// Except for those that follow, the steps must be valid in any order.
Task<Result<void>> send_name_changes(Replica* replica, std::vector<NameStep>* steps);

}  // namespace claudefs::site
