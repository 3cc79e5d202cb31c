// The dates of Object Lock, which the command line takes too.
#pragma once

#include <optional>
#include <string_view>

#include "base/ids.h"

namespace claudefs::access::s3 {

// 2033-12-31T12:00:00Z, or with an offset such as +01:00. Returns seconds since 1970, rounding a fraction up.
std::optional<i64> parse_iso_date(std::string_view text);

}  // namespace claudefs::access::s3
