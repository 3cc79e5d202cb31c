#pragma once

#include <string>
#include <vector>

#include "meta/commands.h"
#include "meta/context.h"

namespace claudefs::meta {

// The keys of the rows that `op` would remove.
std::vector<std::string> find_expired(const ReadContext& context, const Expire& op);

}  // namespace claudefs::meta
