// TiB-months by tenant, volume, group or project directory. docs/chargeback.md
#include <charconv>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "events/usage.h"
#include "manage/core/usage_meter.h"
#include "manage/local/owner_names.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "search/query.h"

namespace claudefs::manage {
namespace {

constexpr const char* kChargeColumns[] = {"tib_months", "flash_tib_months", "bucket_tib_months",
                                          "unclassified_tib_months"};

Result<u32> parse_month(std::string_view text) {
  const auto number = [text](std::size_t at, std::size_t digits) {
    u32 value = 0;
    const char* const end = text.data() + at + digits;
    return std::from_chars(text.data() + at, end, value).ptr == end ? value : 0;
  };
  if (text.size() != 7 || text[4] != '-' || number(0, 4) < 1970 || number(5, 2) < 1 || number(5, 2) > 12)
    return fail(Errc::invalid_argument,
                fmt::format("'{}' is no month: write it as 2026-12, or give `last` or `this`", text));
  return (number(0, 4) - 1970) * 12 + number(5, 2) - 1;
}

std::vector<const char*> chargeback_keys(const std::string& by) {
  if (by == "tenant") return {"tenant"};
  if (by == "volume") return {"tenant", "volume"};
  if (by == "group") return {"tenant", "volume", "gid", "group"};
  return {"tenant", "volume", "path"};
}

// Rows with the same names are added up, such as those of a directory that was made again.
class Charges {
 public:
  Charges(std::string by, u64 month_seconds)
      : by_(std::move(by)), unit_(0x1p40 * static_cast<double>(month_seconds)) {}

  meta::QuotaKind kind() const {
    using enum meta::QuotaKind;
    return by_ == "group" ? group : by_ == "project" ? directory : volume;
  }

  void add(const events::MonthlyUsage& usage) {
    Sums& sums = sums_[{usage.names.tenant, by_ == "tenant" ? "" : usage.names.volume,
                        by_ == "group" ? static_cast<u32>(usage.subject.id) : 0, usage.names.path}];
    const double seen = usage.flash.value() + usage.bucket.value();
    const double classified = seen == 0 ? 0 : usage.sampled.value();
    const double bucket = seen == 0 ? 0 : classified * (usage.bucket.value() / seen);
    const Sums more{usage.total.value(), classified - bucket, bucket, usage.total.value() - classified};
    for (std::size_t i = 0; i < sums.size(); ++i) sums[i] += more[i] / unit_;
  }

  Json rows() const {
    Json rows = Json::array();
    for (const auto& [key, sums] : sums_) {
      const auto& [tenant, volume, gid, path] = key;
      const Json names{
          {"tenant", tenant},
          {"volume", volume},
          {"gid", gid},
          {"group", by_ == "group" ? search::escape_invalid_utf8(owner_name(OwnerKind::group, gid)) : ""},
          {"path", search::escape_invalid_utf8(path)}};
      Json& row = rows.emplace_back();
      for (const char* column : chargeback_keys(by_)) row[column] = names[column];
      for (std::size_t i = 0; i < sums.size(); ++i) row[kChargeColumns[i]] = sums[i];
    }
    return rows;
  }

 private:
  using Sums = std::array<double, std::size(kChargeColumns)>;
  const std::string by_;
  const double unit_;
  std::map<std::tuple<std::string, std::string, u32, std::string>, Sums> sums_;
};

Reply get_chargeback(Context* context, Call call) {
  const std::string given = text_of(call, "month");
  const u32 present = events::month_at(context->env.wall_now().ns / 1'000'000'000);
  u32 month = given == "last" ? present - 1 : present;
  if (given != "this" && given != "last") month = co_await parse_month(given);
  if (call.flag("fresh")) co_await record_usage(context->cluster());
  const auto month_seconds = static_cast<u64>(events::month_begin(month + 1) - events::month_begin(month));
  Charges charges(text_of(call, "by"), month_seconds);
  events::ReadUsage ask{month, {charges.kind()}};
  u64 covered = 0;
  for (bool has_more = true; has_more;) {
    const events::ReadUsage::Reply page = co_await context->router.call(ShardId{0}, ask);
    covered = page.covered_seconds;
    for (const events::MonthlyUsage& usage : page.rows)
      if (usage.subject.kind == charges.kind()) charges.add(usage);
    has_more = !page.rows.empty() && page.rows.back().subject.kind == charges.kind();
    if (has_more) ask.after = page.rows.back().subject;
  }
  const std::string name = fmt::format("{}-{:02}", 1970 + month / 12, month % 12 + 1);
  if (covered < month_seconds)
    context->warn(fmt::format("claudefs: only {} of the {} hours of {} are recorded, and charged\n",
                              covered / 3600, month_seconds / 3600, name));
  co_return Json{{"month", name},
                 {"month_seconds", month_seconds},
                 {"covered_seconds", covered},
                 {"rows", charges.rows()}};
}

std::string chargeback_text(const Json& result, const Call& call) {
  const bool is_csv = call.flag("csv");
  const std::vector<const char*> keys = chargeback_keys(text_of(call, "by"));
  std::vector<std::vector<std::string>> table(1);
  if (is_csv) table[0].emplace_back("month");
  table[0].insert(table[0].end(), keys.begin(), keys.end());
  if (is_csv)
    table[0].insert(table[0].end(), std::begin(kChargeColumns), std::end(kChargeColumns));
  else
    table[0].insert(table[0].end(), {"TiB-months", "on flash", "only in the bucket", "unclassified"});
  for (const Json& row : result["rows"]) {
    std::vector<std::string>& cells = table.emplace_back();
    if (is_csv) cells.push_back(result["month"]);
    for (const char* key : keys) {
      const std::string text = row[key].is_string() ? row[key].get<std::string>() : row[key].dump();
      cells.push_back(!row[key].is_string() ? text
                      : is_csv              ? search::csv_field(text)
                      : text.empty()        ? "-"
                                            : printable_path(text));
    }
    for (const char* column : kChargeColumns)
      cells.push_back(fmt::format("{:.{}f}", row[column].get<double>(), is_csv ? 9 : 3));
  }
  if (!is_csv) return format_table(table);
  std::string out;
  for (const std::vector<std::string>& cells : table) out += fmt::format("{}\r\n", fmt::join(cells, ","));
  return out;
}

}  // namespace

void add_chargeback_operations(Table& table) {
  table.add(
      {.command = "chargeback",
       .summary = "show a month's TiB-months by tenant, volume, group or project directory",
       .access = {Role::admin, Tenants::refused, Audit::never},
       .arguments = {arg::text("--by", "a project is a directory with a quota")
                         .one_of("tenant|volume|group|project")
                         .by_default("tenant"),
                     arg::text("--month", "such as 2026-12, in UTC; or `last` or `this`").by_default("last"),
                     arg::flag("--fresh", "first measure the time since the last measurement"),
                     arg::flag("--csv", "for spreadsheets").excludes("--json")},
       .run = get_chargeback,
       .text = chargeback_text});
}

}  // namespace claudefs::manage
