// Values that base/units.h reads one way, and that their writer may have meant another. Releases have
// accepted them, so they keep their meaning. Each function returns a warning, or "".
#pragma once

#include <string>
#include <string_view>

#include "base/ids.h"

namespace claudefs {

// "6m", for a time that may be months long. Larger numbers than `max_months` are taken for minutes.
std::string months_warning(std::string_view duration, u64 max_months = 120);
std::string bits_warning(std::string_view rate);      // "1Gb/s"
std::string fraction_warning(std::string_view size);  // "1.5", whose unit was probably left out

}  // namespace claudefs
