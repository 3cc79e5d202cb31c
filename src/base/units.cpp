#include "base/units.h"

#include <cctype>
#include <charconv>
#include <cmath>
#include <optional>

#include <fmt/format.h>

namespace claudefs {
namespace {

constexpr double kMaxQuantity = 9e18;  // fits an i64

struct Quantity {
  double number = 0;
  std::string unit;  // in lower case
};

std::optional<Quantity> split_quantity(std::string_view text) {
  Quantity out;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out.number);
  if (error != std::errc() || !(out.number >= 0)) return std::nullopt;  // also rejects "nan"
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  while (text.starts_with(' ')) text.remove_prefix(1);
  for (const char each : text) out.unit += static_cast<char>(std::tolower(static_cast<unsigned char>(each)));
  return out;
}

// Moves a leading k, m, g, t or p from the unit into the number. Returns true if there was one.
bool apply_prefix(Quantity& quantity, double base) {
  const std::size_t power = std::string_view("kmgtp").find(quantity.unit.empty() ? ' ' : quantity.unit[0]);
  if (power == std::string_view::npos) return false;
  for (std::size_t i = 0; i <= power; ++i) quantity.number *= base;
  quantity.unit.erase(0, 1);
  return true;
}

struct TimeUnit {
  std::string_view symbol, abbreviation, word;  // the last two may have a plural s
  double microseconds;
};
constexpr TimeUnit kTimeUnits[] = {{"us", "usec", "microsecond", 1}, {"ms", "msec", "millisecond", 1e3},
                                   {"s", "sec", "second", 1e6},      {"m", "min", "minute", 60e6},
                                   {"h", "hr", "hour", 3600e6},      {"d", "day", "day", 86'400e6},
                                   {"w", "wk", "week", 604'800e6},   {"y", "yr", "year", 31'557'600e6}};

const TimeUnit* find_time_unit(std::string_view name) {
  const std::string_view singular = name.substr(0, name.size() - (name.ends_with('s') ? 1 : 0));
  for (const TimeUnit& unit : kTimeUnits)
    if (name == unit.symbol || singular == unit.abbreviation || singular == unit.word) return &unit;
  return nullptr;
}

}  // namespace

Result<u64> parse_size(std::string_view text) {
  if (std::optional<Quantity> size = split_quantity(text)) {
    if (apply_prefix(*size, 1024) && size->unit.starts_with('i')) size->unit.erase(0, 1);
    const std::string& unit = size->unit;
    if ((unit.empty() || unit == "b" || unit == "byte" || unit == "bytes") && size->number < kMaxQuantity)
      return static_cast<u64>(std::llround(size->number));
  }
  return fail(Errc::invalid_argument,
              fmt::format("'{}' is no size; write bytes, or a number with K, M, G or T: 10GiB", text));
}

Result<u64> parse_count(std::string_view text) {
  i64 exact = 0;  // a double would round it
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), exact);
  if (error == std::errc() && end == text.data() + text.size() && exact >= 0) return static_cast<u64>(exact);
  if (std::optional<Quantity> count = split_quantity(text);
      count && apply_prefix(*count, 1000) && count->unit.empty() && count->number < kMaxQuantity &&
      std::abs(count->number - std::round(count->number)) < 1e-3)
    return static_cast<u64>(std::llround(count->number));
  return fail(Errc::invalid_argument,
              fmt::format("'{}' is not a count; write a whole number such as 1000, 500k or 2M", text));
}

Result<std::chrono::microseconds> parse_duration(std::string_view text) {
  const std::optional<Quantity> time = split_quantity(text);
  const TimeUnit* const unit = time ? find_time_unit(time->unit) : nullptr;
  if (unit != nullptr && time->unit == "m" && text.ends_with('M'))
    return fail(Errc::invalid_argument,
                fmt::format("'{}' could be minutes or months; write m for minutes, or d for days", text));
  if (unit == nullptr || time->number * unit->microseconds >= kMaxQuantity)
    return fail(Errc::invalid_argument,
                fmt::format("'{}' is not a duration; write one such as 90s, 30m, 12h, 7d, 2w or 1y", text));
  return std::chrono::microseconds(std::llround(time->number * unit->microseconds));
}

Result<u64> parse_seconds(std::string_view text) {
  TRY_ASSIGN(const std::chrono::microseconds time, parse_duration(text));
  if (time.count() % 1'000'000 == 0) return static_cast<u64>(time.count() / 1'000'000);
  return fail(Errc::invalid_argument, fmt::format("'{}' is not a whole number of seconds", text));
}

}  // namespace claudefs
