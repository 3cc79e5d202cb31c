// Patterns of `find --name`. DuckDB's GLOB matches bytes, and knows neither [^a] nor [[:digit:]].
#pragma once

#include "search/query.h"

namespace claudefs::search {

// Translates a shell pattern to RE2 syntax. Errors: invalid_argument.
Result<std::string> glob_to_regex(std::string_view glob);

}  // namespace claudefs::search
