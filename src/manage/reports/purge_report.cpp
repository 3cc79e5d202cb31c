#include "manage/reports/purge_report.h"

#include <cstdio>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "manage/local/owner_names.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "search/query.h"

namespace claudefs::manage {
namespace {

using meta::PurgeVerdict;

constexpr std::pair<PurgeVerdict, const char*> kSparedFor[] = {
    {PurgeVerdict::open, "open"},     {PurgeVerdict::locked, "locked"}, {PurgeVerdict::retained, "retained"},
    {PurgeVerdict::exempt, "exempt"}, {PurgeVerdict::linked, "linked"}, {PurgeVerdict::unknown, "unknown"}};

std::string due_date(i64 seconds) { return fmt::format("{:%F}", fmt::gmtime(seconds)); }

void add_to_sum(PurgeReport::Sum& sum, const meta::PurgeFinding& finding) {
  sum = {sum.files + 1, sum.bytes + finding.bytes, std::min(sum.first_due_at, finding.due_at)};
}

void put_text(const std::string& text) { std::fputs(text.c_str(), stdout); }  // flush() reports errors

}  // namespace

const std::string& PurgeReport::name_of(u32 uid) {
  const auto [entry, is_new] = names_.try_emplace(uid);
  if (is_new) entry->second = owner_name(OwnerKind::user, uid);
  if (entry->second.empty()) entry->second = std::to_string(uid);
  return entry->second;
}

void PurgeReport::begin_row() {
  const bool is_first = !std::exchange(has_begun_, true);
  if (format_ == Format::json) put_text(is_first ? "{\"rows\": [\n" : ",\n");
  if (format_ == Format::csv && is_first)
    put_text(by_owner_ ? "uid,user,files,bytes,first_due\r\n" : "uid,user,bytes,due,path\r\n");
}

void PurgeReport::print_file(const std::string& path, const meta::PurgeFinding& finding) {
  begin_row();
  if (format_ == Format::text) return put_text(printable_path(path) + "\n");
  const std::string text = search::escape_invalid_utf8(path), due = due_date(finding.due_at);
  const std::string& user = name_of(finding.uid);
  if (format_ == Format::csv)
    return put_text(fmt::format("{},{},{},{},{}\r\n", finding.uid, search::csv_field(user), finding.bytes,
                                due, search::csv_field(text)));
  put_text(json_text(
      nlohmann::json{
          {"uid", finding.uid}, {"user", user}, {"bytes", finding.bytes}, {"due", due}, {"path", text}},
      -1));
}

void PurgeReport::add(const std::vector<std::string>& paths, const meta::PurgeFinding& finding) {
  add_to_sum(sums_[std::to_underlying(std::min(finding.verdict, PurgeVerdict::unknown))], finding);
  if (finding.verdict != listed_) return;
  if (by_owner_) return add_to_sum(owners_[finding.uid], finding);
  for (const std::string& path : paths) print_file(path, finding);
}

void PurgeReport::print_owners() {
  std::vector<std::vector<std::string>> table = {{"user", "files", "size", "first due"}};
  for (const auto& [uid, sum] : owners_) {
    begin_row();
    const std::string &user = name_of(uid), due = due_date(sum.first_due_at);
    if (format_ == Format::text)
      table.push_back({printable_path(user), std::to_string(sum.files), format_size(sum.bytes), due});
    else if (format_ == Format::csv)
      put_text(fmt::format("{},{},{},{},{}\r\n", uid, search::csv_field(user), sum.files, sum.bytes, due));
    else
      put_text(json_text(
          nlohmann::json{
              {"uid", uid}, {"user", user}, {"files", sum.files}, {"bytes", sum.bytes}, {"first_due", due}},
          -1));
  }
  if (table.size() > 1) put_text(format_table(table));
}

Result<void> PurgeReport::flush() const {
  if (std::fflush(stdout) == 0 && std::ferror(stdout) == 0) return {};
  return fail(Errc::io_error, "standard output cannot be written, so the purge stops");
}

Result<void> PurgeReport::finish() {
  print_owners();
  if (!has_begun_) begin_row();
  const Sum& listed = sum_of(listed_);
  const bool removes = listed_ == PurgeVerdict::removed;
  nlohmann::json spared;
  std::vector<std::string> reasons;
  for (const auto& [verdict, name] : kSparedFor) {
    spared[name] = sum_of(verdict).files;
    if (sum_of(verdict).files != 0) reasons.push_back(fmt::format("{} {}", sum_of(verdict).files, name));
  }
  if (format_ == Format::json)
    put_text(fmt::format("\n], \"deleted\": {}, \"files\": {}, \"bytes\": {}, \"spared\": {}}}\n", removes,
                         listed.files, listed.bytes, spared.dump()));
  TRY(flush());
  if (format_ != Format::json)
    fmt::print(stderr, "{} {} files, {}{}{}\n", removes ? "deleted" : "would delete", listed.files,
               format_size(listed.bytes), reasons.empty() ? "" : "; spared: ", fmt::join(reasons, ", "));
  return {};
}

}  // namespace claudefs::manage
