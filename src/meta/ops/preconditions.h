// The preconditions that Unlink, RemoveDirectory, Rename and SetXattr can carry.
#pragma once

#include "meta/level.h"

namespace claudefs::meta {

// False while replicas of an older release may skip them.
bool checks_preconditions(const ReadContext& context);

inline std::unexpected<Error> unmet_precondition() {
  return fail(Errc::exists, "another client has changed it meanwhile");
}

}  // namespace claudefs::meta
