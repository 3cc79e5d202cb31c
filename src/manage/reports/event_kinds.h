#pragma once

#include <string>
#include <string_view>

namespace claudefs::manage {

// A warning if no alert or event has this kind, or "". It is no error: the nodes may run a newer release.
std::string unknown_kind_warning(std::string_view kind);

}  // namespace claudefs::manage
