// JSON for output.
#pragma once

#include <string>

#include <nlohmann/json.hpp>

namespace claudefs::manage {

// Replaces invalid UTF-8, which paths and host names may have, and on which a plain dump() throws.
template <class Json>
std::string json_text(const Json& value, int indent = 2) {
  return value.dump(indent, ' ', false, Json::error_handler_t::replace);
}

}  // namespace claudefs::manage
