// A client's copy of the rows runs operations as at level 2, and has the level that it has heard in this row.
#pragma once

#include "meta/detail/keys.h"

namespace claudefs::meta {

inline std::string held_level_key() { return level_key() + "held"; }

}  // namespace claudefs::meta
