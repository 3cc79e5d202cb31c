// Changes the local volume to what a merge has decided. Every step has preconditions, so what a local program
// changes meanwhile makes the step fail and is merged the next time.
#pragma once

#include "site/detail/draft.h"
#include "site/detail/view.h"

namespace claudefs::site {

struct Target {
  Object object;
  u64 source = 0;  // as in Record
  std::optional<Draft> content;
};
using Failures = std::map<ObjectId, Error>;
// True if a retry will fail too, until someone acts. Other errors come from a race with a program.
bool is_refusal(const Error& why);

// Afterwards the view is out of date.
Task<Result<Failures>> apply_targets(Replica* replica, View* view, std::map<ObjectId, Target> targets);

}  // namespace claudefs::site
