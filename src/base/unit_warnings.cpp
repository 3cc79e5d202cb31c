#include "base/unit_warnings.h"

#include <charconv>
#include <cmath>

#include <fmt/format.h>

#include "base/units.h"

namespace claudefs {
namespace {

// Returns 0 if `text` begins with none, and leaves the unit in `text`.
double take_leading_number(std::string_view& text) {
  double number = 0;
  const char* const end = std::from_chars(text.data(), text.data() + text.size(), number).ptr;
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  while (text.starts_with(' ')) text.remove_prefix(1);
  return std::isfinite(number) ? number : 0;
}

}  // namespace

std::string months_warning(std::string_view duration, u64 max_months) {
  std::string_view unit = duration;
  const double number = take_leading_number(unit);
  if (unit != "m" || number <= 0 || number > static_cast<double>(max_months)) return "";
  return fmt::format("{} means minutes, not months: write {}min for that, or days such as {}d", duration,
                     number, std::ceil(30 * number));
}

std::string bits_warning(std::string_view rate) {
  std::string_view unit = rate;
  const double number = take_leading_number(unit);
  if (unit.ends_with("/s")) unit.remove_suffix(2);
  if (number <= 0 || unit.size() < 2 || !unit.ends_with('b') || !parse_size(fmt::format("1{}", unit)))
    return "";
  return fmt::format("{} means bytes a second, not bits: write B for that, or divide bits by 8", rate);
}

std::string fraction_warning(std::string_view size) {
  constexpr double kPlausibleBytes = 4096;  // from here on, a script may have computed it
  std::string_view unit = size;
  const double number = take_leading_number(unit);
  if (!unit.empty() || number <= 0 || number >= kPlausibleBytes || number == std::floor(number)) return "";
  return fmt::format("{0} means {1} bytes{2}: add a unit, such as {0}GiB", size, std::round(number),
                     number < 0.5 ? ", which removes a limit" : "");
}

}  // namespace claudefs
