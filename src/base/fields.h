// The fields of a struct, for code that visits them in order, such as the codecs.
#pragma once

namespace claudefs {

// Returns a function that calls its argument with references to all `fields`. It replaces std::tie and
// std::apply, which instantiate dozens of templates for each struct.
template <class... T>
auto field_list(T&... fields) {
  return [&fields...](auto visit) { return visit(fields...); };
}

auto join_fields(auto first, auto second) {
  return first([&](auto&... a) { return second([&](auto&... b) { return field_list(a..., b...); }); });
}

}  // namespace claudefs
