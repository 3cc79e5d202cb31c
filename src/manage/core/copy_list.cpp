#include "manage/core/copy_list.h"

#include <ctime>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "base/units.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

u64 unix_seconds(meta::Hlc at) { return static_cast<u64>(meta::time_of(at).seconds); }

}  // namespace

std::string copy_time(meta::Hlc at) {
  const std::time_t seconds = meta::time_of(at).seconds;
  std::tm local{};
  ::localtime_r(&seconds, &local);
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}", local);
}

Result<meta::Hlc> parse_copy_time(std::string_view text) {
  struct Form {
    const char* format;
    std::time_t length;  // of what it names
  };
  std::string given(text);
  if (given.size() > 10 && given[10] == ' ') given[10] = 'T';
  for (const Form& form :
       {Form{"%Y-%m-%dT%H:%M:%S", 1}, Form{"%Y-%m-%dT%H:%M", 60}, Form{"%Y-%m-%d", 86'400}}) {
    std::tm local{};
    const char* const end = ::strptime(given.c_str(), form.format, &local);
    if (end == nullptr || *end != '\0') continue;
    local.tm_isdst = -1;
    const std::time_t at = std::mktime(&local);
    if (at < 0) break;
    return meta::Hlc{meta::hlc_of({(at + form.length) * 1'000'000'000}).value - 1};
  }
  return fail(
      Errc::invalid_argument,
      fmt::format("{} is no time: give one such as 2026-12-21T16:40, from `claudefs tier copies`", text));
}

Result<u64> parse_span(std::string_view option, std::string_view text) {
  constexpr u64 kMaxSpanDays = 100'000;
  const Result<u64> seconds = parse_seconds(text);
  if (seconds && *seconds <= kMaxSpanDays * 86'400) return *seconds;
  return fail(Errc::invalid_argument, fmt::format("{} {}: give a time such as 90m, 36h or 7d", option, text));
}

std::string span_text(u64 seconds) {
  if (seconds < 120) return fmt::format("{} s", seconds);
  if (seconds < 7200) return fmt::format("{} min", seconds / 60);
  return seconds < 172'800 ? fmt::format("{} h", seconds / 3600) : fmt::format("{} days", seconds / 86'400);
}

std::string newest_copy_text(const node::AskCopiesReply& copies, u64 now) {
  const std::vector<node::KeptCopy>& kept = copies.copies.kept;
  std::string out = kept.empty() ? "no copy of the metadata yet"
                                 : "newest copy of the metadata: " +
                                       span_text(now - std::min(now, unix_seconds(kept.back().at))) + " old";
  if (!kept.empty() && !kept.back().is_complete()) out += ", incomplete";
  if (!copies.copies.lacks.empty()) out += ": it may lack " + copies.copies.lacks;
  if (!copies.error.empty()) out += "; the last try failed: " + copies.error;
  return out + "\n";
}

std::string copies_text(const node::AskCopiesReply& copies, u64 now) {
  std::string out;
  if (copies.copies.kept.empty()) {
    out = "There is no copy of the metadata yet.\n";
  } else {
    std::vector<std::vector<std::string>> rows = {{"time", "age", "rows"}};
    for (const node::KeptCopy& copy : copies.copies.kept)
      rows.push_back({copy_time(copy.at), span_text(now - std::min(now, unix_seconds(copy.at))),
                      format_size(copy.bytes) + (copy.is_complete() ? "" : " (incomplete)")});
    out = format_table(rows);
  }
  if (!copies.copies.lacks.empty()) out += fmt::format("The newest may lack {}.\n", copies.copies.lacks);
  if (copies.keep != 0) out += fmt::format("Copies are kept for {}.\n", span_text(copies.keep));
  if (!copies.error.empty()) out += fmt::format("The last try failed: {}\n", copies.error);
  return out;
}

nlohmann::json copies_json(const node::AskCopiesReply& copies) {
  nlohmann::json list = nlohmann::json::array();
  for (const node::KeptCopy& copy : copies.copies.kept)
    list.push_back({{"time", copy_time(copy.at)},
                    {"seconds", unix_seconds(copy.at)},
                    {"bytes", copy.bytes},
                    {"complete", copy.is_complete()}});
  return {
      {"copies", list}, {"keep", copies.keep}, {"last_error", copies.error}, {"lacks", copies.copies.lacks}};
}

}  // namespace claudefs::manage
