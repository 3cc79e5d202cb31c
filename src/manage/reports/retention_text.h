// Retention periods, dates and policies as people write and read them: docs/retention.md.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "meta/retention.h"

namespace claudefs::manage {

// "90s", "30m", "12h", "30d" or "7y", up to 100y. Returns seconds. Errors of all parsers: invalid_argument.
Result<u64> parse_period(std::string_view text);
std::string format_period(u64 seconds);
// "2033-12-31", which is the end of that day in UTC, or "2033-12-31T12:00:00Z". Returns seconds since 1970.
Result<i64> parse_retain_until(std::string_view text);
Result<meta::RetentionMode> parse_retention_mode(std::string_view text);

// Of the empty ones none was given.
struct PeriodText {
  std::string period, until, mode;
};
Result<meta::RetentionChange> parse_period_change(const PeriodText& text);

struct RetentionWords {  // the given ones of a volume's policies retention, retention-after and retention-max
  std::optional<meta::RetentionPolicy> main;  // only `enabled` and the default count
  std::optional<u64> idle_seconds, max_seconds;
  bool empty() const { return !main && !idle_seconds && !max_seconds; }
  Result<void> take(std::string_view key, std::string_view value);
  Result<meta::RetentionPolicy> applied_to(meta::RetentionPolicy policy) const;
};
// An empty value: it does not apply.
std::vector<std::pair<std::string, std::string>> retention_policy_text(const meta::RetentionPolicy& policy);

}  // namespace claudefs::manage
