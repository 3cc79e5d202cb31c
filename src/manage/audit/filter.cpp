#include "manage/audit/filter.h"

#include <fmt/format.h>

#include "access/s3/dates.h"
#include "base/units.h"
#include "manage/reports/change_records.h"

namespace claudefs::manage::audit {
namespace {

std::string text_member(const nlohmann::json& record, const char* key) {
  const auto found = record.find(key);
  if (found == record.end()) return "";
  return found->is_string() ? found->get<std::string>() : found->dump();
}

bool is_by_user(const nlohmann::json& record, const Filter& filter) {
  const std::string name = text_member(record, "user"), uid = text_member(record, "uid");
  return name == filter.user || name.starts_with(filter.user + " as ") ||
         name.ends_with(" as " + filter.user) || uid == filter.user ||
         (filter.uid && uid == std::to_string(*filter.uid));
}

bool touches_tree(const nlohmann::json& record, std::string top) {
  if (!top.ends_with('/')) top += '/';
  return (text_member(record, "path") + "/").starts_with(top) ||
         (text_member(record, "old_path") + "/").starts_with(top);
}

}  // namespace

bool Filter::matches(const Line& line) const {
  if (since && line.time < *since) return false;
  if (text_member(line.record, "change") == "gap") return true;  // it may stand for matching changes
  if (text_member(line.record, "change") == kNewVolumeChange) return true;
  return (user.empty() || is_by_user(line.record, *this)) &&
         (path.empty() || touches_tree(line.record, path)) &&
         (outcome.empty() || text_member(line.record, "outcome") == outcome);
}

Result<i64> parse_since(std::string_view text, i64 now) {
  if (const Result<u64> age = parse_seconds(text)) return now - static_cast<i64>(*age);
  if (const auto time =
          access::s3::parse_iso_date(std::string(text) + (text.contains('T') ? "" : "T00:00:00Z")))
    return *time;
  return fail(Errc::invalid_argument,
              fmt::format("since {}: give an age such as 12h, or 2026-12-31 or 2026-12-31T12:00:00Z", text));
}

// Searches backwards page by page for the first line to show, so that memory does not grow with the log.
Task<Result<void>> read_matching(Log log, Filter filter, u64 count, Log::Visit visit) {
  constexpr u64 kSearchedLines = 2048;
  if (!filter.since && filter.user.empty() && filter.path.empty() && filter.outcome.empty())
    co_return co_await log.read_last(count, std::move(visit)).result();
  const meta::AuditHead head = co_await log.head();
  const u64 first = std::max(head.first, filter.first);
  u64 from = head.next, found = 0;
  bool is_too_old = false;
  const Log::Visit count_line = [&](const std::string& text) -> Result<void> {
    TRY_ASSIGN(const Line line, parse_line(text));
    is_too_old |= line.time < filter.since;
    found += filter.matches(line) ? 1 : 0;
    return {};
  };
  while (from > first && found < count && !is_too_old) {
    const u64 end = std::exchange(from, from - std::min(kSearchedLines, from - first));
    co_await log.read(from, end, count_line);
  }
  const Log::Visit show_line = [&](const std::string& text) -> Result<void> {
    TRY_ASSIGN(const Line line, parse_line(text));
    return filter.matches(line) && found-- <= count ? visit(text) : Result<void>();
  };
  co_return co_await log.read(from, head.next, show_line).result();
}

}  // namespace claudefs::manage::audit
