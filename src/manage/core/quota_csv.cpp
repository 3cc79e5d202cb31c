#include "manage/core/quota_csv.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "base/units.h"
#include "manage/core/csv_reader.h"
#include "manage/core/quota_admin.h"
#include "manage/reports/text.h"
#include "search/query.h"

namespace claudefs::manage {
namespace {

constexpr std::size_t kGraceColumn = 4;
constexpr std::size_t kMaxLinesAboveHeader = 100;
constexpr i64 kSecondsPerGraceDay = 86'400;
using CsvCells = std::vector<std::string>;
using CsvColumns = std::map<std::string, std::size_t>;

bool is_bytes_column(std::size_t column) { return column < 2; }
auto bad_csv(std::string why) { return fail(Errc::invalid_argument, std::move(why)); }

// "Soft bytes" is soft_bytes.
std::string csv_keyword(std::string_view text) {
  std::string word(without_spaces_around(text));
  for (char& c : word) c = c == ' ' || c == '-' ? '_' : static_cast<char>(std::tolower(static_cast<u8>(c)));
  return word;
}

// Undoes what search::csv_field() adds to keep a spreadsheet from taking text for a formula.
std::string_view without_text_mark(std::string_view cell) {
  const std::size_t first = cell.find_first_not_of(' ', 1);
  const bool is_marked =
      cell.starts_with('\'') && first != cell.npos && cell.find_first_of("=+-@\t\r\n") == first;
  return cell.substr(is_marked ? 1 : 0);
}

// Removes thousands separators and turns a decimal comma into a point.
Result<std::string> plain_number(std::string number) {
  for (const std::string_view space : {"\xc2\xa0", "\xe2\x80\xaf", "\xe2\x80\x99", "'"})
    for (std::size_t at = 0; (at = number.find(space, at)) != number.npos;)
      number.replace(at, space.size(), " ");
  number.erase(number.find_last_not_of(' ') + 1);
  const std::size_t last = number.find_last_of(" ,.");
  if (last == number.npos) return number;
  const char mark = number[last];
  const bool is_single = mark != ' ' && number.find(mark) == last;
  if (is_single && number.find_first_of(" ,.") == last && last - 1 < 3 && number[0] != '0' &&
      number.size() - last == 4)
    return bad_csv(
        fmt::format("could have a decimal or a thousands separator; write it without the '{}'", mark));
  std::string whole = number.substr(0, is_single ? last : number.size());
  if (const std::size_t first = whole.find_first_of(" ,."); first != whole.npos) {
    const char separator = whole[first];
    for (std::size_t i = 0; i < whole.size(); ++i)
      if ((whole[i] == separator) != ((whole.size() - i) % 4 == 0))
        return bad_csv("has misplaced separators");
    std::erase(whole, separator);
  }
  return is_single ? whole + "." + number.substr(last + 1) : whole;
}

Result<u64> parse_limit_cell(std::size_t column, std::string_view cell) {
  if (cell.front() < '0' || cell.front() > '9')
    return bad_csv("is not a limit; write a number, or 0 for none");
  const auto is_letter = [](char c) { return (c | 0x20) >= 'a' && (c | 0x20) <= 'z'; };
  const std::string unit(std::ranges::find_if(cell, is_letter), cell.end());
  if (unit.starts_with('E') || unit.starts_with('e'))
    return bad_csv("was rounded by a spreadsheet; write all its digits, or use a unit such as 2TiB");
  TRY_ASSIGN(const std::string number, plain_number(std::string(cell.substr(0, cell.size() - unit.size()))));
  if (column == kGraceColumn) {
    const Result<std::chrono::microseconds> time = parse_duration(number + (unit.empty() ? "d" : unit));
    if (!time || *time > std::chrono::seconds(kMaxGraceSeconds))
      return bad_csv("is not a grace period; write up to 3650 days, or a time such as 36h");
    return static_cast<u64>(std::chrono::round<std::chrono::seconds>(*time).count());
  }
  const std::size_t point = number.find('.');
  const bool is_whole = point == number.npos || number.find_first_not_of('0', point + 1) == number.npos;
  const std::string text = number.substr(0, is_whole ? point : number.npos) + unit;
  const Result<u64> value = is_bytes_column(column) ? parse_size(text) : parse_count(text);
  if (value && (is_whole || (!unit.empty() && *value != 0))) return *value;
  return bad_csv(is_bytes_column(column) ? "is not a size; write whole bytes, or a size such as 1.5TiB"
                                         : "is not a count; write one such as 1000, 500k or 2M");
}

Result<void> parse_csv_subject(std::string_view kind, std::string_view id, QuotaCsv::Row& row) {
  std::string word = csv_keyword(kind);
  std::ranges::replace(word, '_', '-');
  const std::optional<meta::QuotaSubject> sample = subject_of_kind(word);
  if (!sample)
    return bad_csv(
        fmt::format("the kind '{}' is not user, group, directory, volume, default-user or default-group",
                    printable_path(kind)));
  row.kind = sample->kind;
  row.is_default = meta::is_default_subject(*sample);
  if (row.kind == meta::QuotaKind::directory) {
    if (row.name.starts_with('/')) return {};
    return bad_csv("a directory's name is its path from the volume's root, such as /projects/genome");
  }
  row.name = std::string(without_text_mark(without_spaces_around(row.name)));
  if (row.is_default || row.kind == meta::QuotaKind::volume) {
    if (row.name.empty() && id.empty()) return {};
    return bad_csv(
        fmt::format("a row of the kind {} has no name or id; the volume has its own column", word));
  }
  if (id.empty()) return row.name.empty() ? bad_csv("the name is missing") : Result<void>();
  const auto [end, error] = std::from_chars(id.data(), id.data() + id.size(), row.id.emplace());
  if (error == std::errc() && end == id.data() + id.size()) return {};
  return bad_csv(fmt::format("'{}' is not an ID; write only its digits", printable_path(id)));
}

Result<QuotaCsv::Row> parse_csv_row(const CsvColumns& columns, const CsvCells& cells) {
  const auto cell = [&](const char* name) {
    const auto column = columns.find(name);
    return column == columns.end() ? std::string_view() : std::string_view(cells[column->second]);
  };
  QuotaCsv::Row row{.volume = std::string(without_spaces_around(cell("volume"))),
                    .name = std::string(cell("name"))};
  TRY(parse_csv_subject(cell("kind"), without_spaces_around(cell("id")), row));
  for (std::size_t i = 0; i < kLimitColumns.size(); ++i) {
    const std::string_view text = without_spaces_around(cell(kLimitColumns[i]));
    if (text.empty()) continue;
    const Result<u64> value = parse_limit_cell(i, text);
    if (!value)
      return bad_csv(fmt::format("{} '{}' {}", kLimitColumns[i], printable_path(text), value.error().text));
    row.cells[i] = static_cast<i64>(*value);
  }
  return row;
}

// Returns a reader that stands behind the header. A title may be above it.
Result<CsvReader> find_csv_header(std::string_view text, CsvCells& header) {
  for (const char separator : {',', ';', '\t', '|'})
    for (CsvReader reader(text, separator); !reader.at_end() && reader.line() <= kMaxLinesAboveHeader;) {
      Result<CsvCells> cells = reader.next();
      if (!cells) break;
      if (cells->size() < 2 || std::ranges::count(*cells, "kind", csv_keyword) == 0) continue;
      header = std::move(*cells);
      while (csv_keyword(header.back()).empty()) header.pop_back();
      return reader;
    }
  return bad_csv("no line names the columns; begin with one such as kind,name,soft_bytes,limit_bytes");
}

Result<CsvColumns> read_csv_header(const CsvCells& header, QuotaCsv& csv) {
  constexpr std::string_view kOthers[] = {"volume", "kind", "name", "id", "used_bytes", "used_inodes", ""};
  CsvColumns columns;
  for (std::size_t i = 0; i < header.size(); ++i) {
    const std::string name = csv_keyword(header[i]);
    if (const auto* limit = std::ranges::find(kLimitColumns, name); limit != kLimitColumns.end())
      csv.has_column[static_cast<std::size_t>(limit - kLimitColumns.begin())] = true;
    else if (std::ranges::count(kOthers, name) == 0)
      csv.unknown_columns.push_back(printable_path(header[i]));
    if (!name.empty() && !columns.emplace(name, i).second)
      return bad_csv(fmt::format("the column '{}' appears twice", printable_path(name)));
  }
  if (std::ranges::count(csv.has_column, true) != 0) return columns;
  return bad_csv(fmt::format("no column has limits; they are named {}", fmt::join(kLimitColumns, ", ")));
}

}  // namespace

LimitCells cells_of(const meta::QuotaLimits& limits) {
  return {limits.soft.bytes, limits.hard.bytes, limits.soft.inodes, limits.hard.inodes,
          static_cast<i64>(limits.grace_seconds)};
}

// Spreadsheets round long numbers, but leave one with a unit alone.
std::string limit_cell_text(std::size_t column, i64 value) {
  if (column == kGraceColumn)
    return value % kSecondsPerGraceDay == 0 ? std::to_string(value / kSecondsPerGraceDay)
                                            : fmt::format("{}s", value);
  if (!is_bytes_column(column) || value == 0) return std::to_string(value);
  constexpr const char* kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB"};
  std::size_t unit = 0;
  for (; value % 1024 == 0 && unit + 1 < std::size(kUnits); ++unit) value /= 1024;
  return fmt::format("{}{}", value, kUnits[unit]);
}

std::optional<meta::QuotaLimits> QuotaCsv::limits_after(const Row& row,
                                                        const std::optional<meta::QuotaLimits>& own,
                                                        const meta::QuotaLimits& defaults) const {
  const LimitCells inherited = cells_of(defaults);
  LimitCells cells = cells_of(own.value_or(defaults));
  for (std::size_t i = 0; i < cells.size(); ++i)
    if (has_column[i]) cells[i] = row.cells[i].value_or(inherited[i]);
  const bool is_empty = std::ranges::none_of(row.cells, [](const auto& cell) { return cell.has_value(); });
  if (is_empty && std::equal(cells.begin(), cells.begin() + kGraceColumn, inherited.begin()))
    return std::nullopt;
  return meta::QuotaLimits{{cells[1], cells[3]}, {cells[0], cells[2]}, static_cast<u64>(cells[kGraceColumn])};
}

Result<QuotaCsv> parse_quota_csv(std::string_view text) {
  if (text.contains('\0')) return bad_csv("this is not text; save it as CSV in UTF-8");
  QuotaCsv csv;
  CsvCells header;
  TRY_ASSIGN(CsvReader reader, find_csv_header(text, header));
  TRY_ASSIGN(const CsvColumns columns, read_csv_header(header, csv));
  const auto is_filled = [](const std::string& cell) { return !without_spaces_around(cell).empty(); };
  while (!reader.at_end()) {
    const std::size_t line = reader.line();
    const auto at_line = [line](const std::string& why) {
      return bad_csv(fmt::format("line {}: {}", line, why));
    };
    const Result<CsvCells> cells = reader.next();
    if (!cells) return at_line(cells.error().text);
    if (std::ranges::none_of(*cells, is_filled)) continue;
    // A missing cell is not an empty one, because that would remove a limit if the file was cut off.
    if (cells->size() < header.size() ||
        std::any_of(cells->begin() + std::ssize(header), cells->end(), is_filled))
      return at_line(fmt::format("it has {} cells, and the header has {}", cells->size(), header.size()));
    if (std::equal(header.begin(), header.end(), cells->begin())) continue;
    Result<QuotaCsv::Row> row = parse_csv_row(columns, *cells);
    if (!row) return at_line(row.error().text);
    csv.rows.emplace_back(std::move(*row)).line = line;
  }
  return csv;
}

std::string quotas_to_csv(const nlohmann::json& rows) {
  constexpr const char* kMembers[] = {"soft_bytes", "limit_bytes", "soft_inodes", "limit_inodes",
                                      "grace_seconds"};
  std::string out =
      fmt::format("volume,kind,name,id,used_bytes,used_inodes,{}\r\n", fmt::join(kLimitColumns, ","));
  for (const nlohmann::json& row : rows) {
    const std::string kind = row["kind"];
    const std::string name = row.value(kind == "directory" ? "path" : kind + "_name", "");
    if (kind == "tenant" || (kind == "directory" && name.empty())) continue;
    out += fmt::format("{},{},{},{},{},{}", search::csv_field(row["volume_name"].get<std::string>()), kind,
                       name.empty() || kind == "volume" ? "" : search::csv_field(name),
                       kind == "user" || kind == "group" ? row["id"].dump() : "", row["bytes"].get<i64>(),
                       row["inodes"].get<i64>());
    for (std::size_t i = 0; i < kLimitColumns.size(); ++i)
      out += "," + (row["limits_from"] == "own" ? limit_cell_text(i, row[kMembers[i]]) : "");
    out += "\r\n";
  }
  return out;
}

}  // namespace claudefs::manage
