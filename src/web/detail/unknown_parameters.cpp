#include "web/detail/unknown_parameters.h"

#include <algorithm>
#include <cctype>

#include <fmt/format.h>

namespace claudefs::web {
namespace {

constexpr std::string_view kDryRunNames[] = {"check",    "checkmode",    "dry",     "dryrun",   "noop",
                                             "plan",     "pretend",      "preview", "simulate", "test",
                                             "validate", "validateonly", "whatif"};
constexpr std::size_t kMaxWarningNames = 200;  // bytes

bool is_letter_or_digit(char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0; }

// Equal for dry_run, dry-run and dryRun.
std::string folded_name(std::string_view name) {
  std::string out;
  for (const char c : name)
    if (is_letter_or_digit(c)) out += static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return out;
}

}  // namespace

http::Fields take_unknown_parameters(const Route& route, http::Fields& query) {
  http::Fields unknown = std::exchange(query, {});
  for (const std::string& name : route.parameters) query.insert(unknown.extract(name));
  return unknown;
}

Result<void> check_ignorable(const Route& route, const http::Fields& unknown) {
  for (const auto& [name, value] : unknown) {
    const std::string folded = folded_name(name);
    const bool asks_for_dry_run =
        std::ranges::count(kDryRunNames, folded) != 0 && value != "false" && value != "0";
    if (!asks_for_dry_run && std::ranges::count(route.restrictions, folded, folded_name) == 0) continue;
    if (std::ranges::count(route.fields, name, &Field::name) != 0)
      return fail(Errc::invalid_argument, fmt::format("'{}' belongs in the body", name));
    return fail(Errc::invalid_argument,
                fmt::format("unknown query parameter '{}', without which the change could do more than you "
                            "meant: see /api/v1/openapi.json",
                            name));
  }
  return {};
}

// The names are the client's bytes, and must not end the field or its quoted text.
std::string warning_about(const http::Fields& unknown) {
  std::string names;
  for (const auto& parameter : unknown) {
    if (!names.empty()) names += ", ";
    for (const char c : parameter.first) names += is_letter_or_digit(c) || c == '_' || c == '-' ? c : '?';
  }
  return fmt::format("299 - \"unknown query parameters were ignored: {}\"",
                     names.substr(0, kMaxWarningNames));
}

}  // namespace claudefs::web
