#include "manage/reports/retention_text.h"

#include <fmt/format.h>

#include "access/s3/dates.h"
#include "base/units.h"

namespace claudefs::manage {
namespace {

constexpr std::pair<char, u64> kPeriodUnits[] = {
    {'y', meta::kSecondsPerYear}, {'d', 86400}, {'h', 3600}, {'m', 60}, {'s', 1}};

Result<meta::RetentionPolicy> parse_retention_default(std::string_view text) {
  meta::RetentionPolicy policy{.enabled = text != "off"};
  if (text == "on" || text == "off") return policy;
  const std::size_t colon = text.find(':');
  if (colon == text.npos)
    return fail(Errc::invalid_argument, "retention is off, on, governance:PERIOD or compliance:PERIOD");
  TRY_ASSIGN(policy.default_mode, parse_retention_mode(text.substr(0, colon)));
  TRY_ASSIGN(policy.default_seconds, parse_period(text.substr(colon + 1)));
  return policy;
}

}  // namespace

Result<u64> parse_period(std::string_view text) {
  const u64 seconds = parse_seconds(text).value_or(0);
  if (seconds != 0 && seconds <= meta::kMaxRetentionSeconds) return seconds;
  return fail(
      Errc::invalid_argument,
      fmt::format("'{}' is no period; write one such as 90s, 30m (minutes), 12h, 30d or 7y, up to 100y",
                  text));
}

std::string format_period(u64 seconds) {
  for (const auto& [unit, size] : kPeriodUnits)
    if (seconds % size == 0) return fmt::format("{}{}", seconds / size, unit);
  std::unreachable();
}

Result<i64> parse_retain_until(std::string_view text) {
  const std::string full = std::string(text) + (text.contains('T') ? "" : "T23:59:59Z");
  if (const std::optional<i64> until = access::s3::parse_iso_date(full); until > 0) return *until;
  return fail(Errc::invalid_argument,
              fmt::format("'{}' is no date; write one such as 2033-12-31 or 2033-12-31T12:00:00Z", text));
}

Result<meta::RetentionMode> parse_retention_mode(std::string_view text) {
  for (const auto mode : {meta::RetentionMode::governance, meta::RetentionMode::compliance})
    if (text == meta::name_of(mode)) return mode;
  return fail(Errc::invalid_argument, fmt::format("the mode is governance or compliance, not '{}'", text));
}

Result<meta::RetentionChange> parse_period_change(const PeriodText& text) {
  if (text.period.empty() == text.until.empty())
    return fail(Errc::invalid_argument, "give either a period (--for 7y) or a date (--until 2033-12-31)");
  meta::RetentionChange change;
  if (!text.mode.empty()) {
    TRY_ASSIGN(change.mode, parse_retention_mode(text.mode));
  }
  if (text.until.empty()) {
    TRY_ASSIGN(change.seconds, parse_period(text.period));
  } else {
    TRY_ASSIGN(change.until, parse_retain_until(text.until));
  }
  return change;
}

Result<void> RetentionWords::take(std::string_view key, std::string_view value) {
  if (key == "retention") {
    TRY_ASSIGN(main, parse_retention_default(value));
  } else if (key == "retention-after") {
    TRY_ASSIGN(idle_seconds, parse_period(value));
  } else if (key == "retention-max") {
    TRY_ASSIGN(max_seconds, parse_period(value));
  } else {
    return fail(
        Errc::invalid_argument,
        fmt::format("'{}' is no policy; there are retention, retention-after and retention-max", key));
  }
  return {};
}

Result<meta::RetentionPolicy> RetentionWords::applied_to(meta::RetentionPolicy policy) const {
  const meta::RetentionPolicy before = std::exchange(policy, main.value_or(policy));
  if (!policy.enabled && (idle_seconds || max_seconds))
    return fail(Errc::invalid_argument, "retention-after and retention-max need retention=on or a default");
  policy.idle_seconds = idle_seconds.value_or(before.idle_seconds);
  policy.max_seconds = max_seconds.value_or(before.max_seconds);
  return policy;
}

std::vector<std::pair<std::string, std::string>> retention_policy_text(const meta::RetentionPolicy& policy) {
  const bool has_default = policy.default_mode != meta::RetentionMode::none;
  std::string main = policy.enabled ? "on" : "";
  if (has_default)
    main = fmt::format("{}:{}", meta::name_of(policy.default_mode), format_period(policy.default_seconds));
  return {{"retention", main},
          {"retention-after", has_default ? format_period(policy.idle_seconds) : ""},
          {"retention-max", policy.enabled ? format_period(policy.max_seconds) : ""}};
}

}  // namespace claudefs::manage
