#pragma once

#include <string_view>

namespace claudefs {

// The name of a class without its namespace, for diagnostics.
template <class T>
consteval std::string_view type_name() {
  std::string_view name = __PRETTY_FUNCTION__;
  name = name.substr(0, name.find_first_of(";]"));
  return name.substr(name.find_last_of(": ") + 1);
}

}  // namespace claudefs
