#include "manage/argument.h"

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstdlib>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/units.h"

namespace claudefs::manage {
namespace {

constexpr std::pair<std::string_view, double> kSecondsOfUnit[] = {
    {"seconds", 1}, {"minutes", 60}, {"hours", 3600}, {"days", 86'400}};

std::unexpected<Error> bad_argument(std::string why) { return fail(Errc::invalid_argument, std::move(why)); }

// A bare number, or with a unit of time any duration.
Result<double> parse_in_unit(const Argument& argument, const std::string& text) {
  const auto* const unit =
      std::ranges::find(kSecondsOfUnit, argument.unit, [](auto& row) { return row.first; });
  const bool is_time = unit != std::end(kSecondsOfUnit);
  char* end = nullptr;
  if (const double number = std::strtod(text.c_str(), &end); !text.empty() && *end == '\0') {
    if (number < 0)
      return bad_argument(is_time ? "the time must not be negative" : "it must not be negative");
    if (std::isfinite(number)) return number;
  }
  if (!is_time) return bad_argument(fmt::format("'{}' is not a number", text));
  TRY_ASSIGN(const std::chrono::microseconds time, parse_duration(text));
  return std::chrono::duration<double>(time).count() / unit->second;
}

Result<u64> parse_integer(const Argument& argument, const std::string& text) {
  if (argument.parse != nullptr) return argument.parse(argument, text);
  if (argument.type == Argument::Type::size) return parse_size(text);
  if (argument.type == Argument::Type::count && !text.starts_with("0x")) return parse_count(text);
  char* end = nullptr;
  errno = 0;
  const u64 exact = std::strtoull(text.c_str(), &end, text.starts_with("0x") ? 16 : 10);
  if (!text.empty() && !text.contains('-') && *end == '\0' && errno == 0) return exact;
  TRY_ASSIGN(const double number, parse_in_unit(argument, text));
  if (number == std::floor(number) && number < 1e18) return static_cast<u64>(number);
  return bad_argument(fmt::format("'{}' is not a whole number{}{}", text, argument.unit.empty() ? "" : " of ",
                                  argument.unit));
}

}  // namespace

std::string_view Argument::name() const {
  const std::size_t dashes = spelling.find("--");
  return dashes == spelling.npos ? spelling : spelling.substr(dashes + 2);
}

std::string Argument::field() const {
  if (!field_name.empty()) return std::string(field_name);
  std::string out(name());
  std::ranges::replace(out, '-', '_');
  return out;
}

Arguments operator+(Arguments first, const Arguments& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}

std::vector<std::string> split_words(std::string_view words) {
  std::vector<std::string> out;
  for (std::size_t end = 0; !words.empty(); words.remove_prefix(std::min(end, words.size() - 1) + 1)) {
    end = words.find('|');
    out.emplace_back(words.substr(0, end));
  }
  return out;
}

Result<Json> parse_argument(const Argument& argument, std::string_view text) {
  const std::string word(text);
  if (argument.check != nullptr) TRY(argument.check(word));
  Json value = word;
  if (argument.type == Argument::Type::flag) {
    value = word == "true";
  } else if (argument.type == Argument::Type::decimal) {
    TRY_ASSIGN(value, parse_in_unit(argument, word));
  } else if (argument.is_integer()) {
    TRY_ASSIGN(value, parse_integer(argument, word));
  }
  TRY(check_argument(argument, value));
  return value;
}

Result<void> check_argument(const Argument& argument, const Json& value) {
  if (value.is_array()) {
    for (const Json& element : value) TRY(check_argument(argument, element));
  } else if (value.is_number()) {
    const bool fits = value.is_number_unsigned()
                          ? value.get<u64>() >= argument.min && value.get<u64>() <= argument.max
                          : value.get<double>() >= static_cast<double>(argument.min) &&
                                value.get<double>() <= static_cast<double>(argument.max);
    if (!fits) return bad_argument(fmt::format("must be from {} to {}", argument.min, argument.max));
  } else if (value.is_string() && !argument.choices.empty()) {
    const std::vector<std::string> choices = split_words(argument.choices);
    if (std::ranges::count(choices, value.get<std::string>()) == 0)
      return bad_argument(
          fmt::format("must be one of {}, not '{}'", fmt::join(choices, ", "), value.get<std::string>()));
  }
  return {};
}

}  // namespace claudefs::manage
