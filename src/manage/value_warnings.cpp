#include "manage/value_warnings.h"

#include <fmt/format.h>

#include "base/unit_warnings.h"
#include "base/units.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

// "1m:60,1h:24" goes on to longer intervals, so it means minutes. "1d:7,1w:4,1m:12" does not.
std::string schedule_warning(std::string_view schedule) {
  constexpr u64 kMaxIntervalMonths = 12;
  std::string warning;
  for (std::size_t at = 0; at < schedule.size();) {
    std::string_view rule = schedule.substr(at, schedule.find(',', at) - at);
    at += rule.size() + 1;
    while (rule.starts_with(' ')) rule.remove_prefix(1);
    const std::string_view interval = rule.substr(0, rule.find(':'));
    if (std::string doubt = months_warning(interval, kMaxIntervalMonths); !doubt.empty())
      warning = std::move(doubt);
    else if (parse_seconds(interval).value_or(0) < 28 * 86'400)
      warning.clear();
  }
  return warning;
}

std::string policy_warning(std::string_view key, std::string_view value) {
  if (key == "snapshots") return schedule_warning(value);
  if (key == "cache") return fraction_warning(value);
  if (key == "retention") return months_warning(value.substr(value.find(':') + 1));
  return key == "retention-max" || key == "changes" ? months_warning(value) : "";
}

std::string value_warning(const Argument& argument, std::string_view text) {
  if (argument.doubt != nullptr) return argument.doubt(text);
  if (argument.is_policy) return policy_warning(argument.name(), text);
  if (argument.name() == "policy")
    return policy_warning(text.substr(0, text.find('=')), text.substr(text.find('=') + 1));
  if (argument.unit == "days" || argument.unit == "hours") return months_warning(text);
  if (argument.unit == "bytes/s") return bits_warning(text);
  return argument.unit == "bytes" ? fraction_warning(text) : "";
}

}  // namespace

std::string doubt_months(std::string_view text) { return months_warning(text); }

std::vector<std::string> value_warnings(const Arguments& arguments, const Json& given) {
  std::vector<std::string> out;
  for (const Argument& argument : arguments) {
    const auto found = given.find(argument.field());
    if (found == given.end()) continue;
    for (const Json& value : found->is_array() ? *found : Json::array({*found}))
      if (value.is_string())
        if (const std::string warning = value_warning(argument, value.get<std::string>()); !warning.empty())
          out.push_back(printable_path(warning));
  }
  return out;
}

}  // namespace claudefs::manage
