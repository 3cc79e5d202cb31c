#include "manage/reports/search_output.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/local/owner_names.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

using search::Column;

std::string readable_cell(const Column& column, const std::string& cell) {
  const bool is_negative = cell.starts_with('-');
  const u64 number = std::strtoull(cell.c_str() + (is_negative ? 1 : 0), nullptr, 10);
  if (column.name == "size" || column.name == "allocated")
    return (is_negative ? "-" : "") + format_size(number);
  if (column.name != "uid" && column.name != "gid") return cell;
  const std::string name =
      owner_name(column.name == "uid" ? OwnerKind::user : OwnerKind::group, static_cast<u32>(number));
  return name.empty() ? cell : fmt::format("{} ({})", cell, name);
}

// Backslashes stay, because cells already spell the bytes that are not UTF-8 as \xNN.
std::string printable_cell(std::string_view cell) {
  std::string out;
  for (const char c : cell) out += c == '\\' ? "\\" : printable_path({&c, 1});
  return out;
}

std::string search_table(const std::vector<Column>& columns, const std::vector<search::Row>& rows,
                         bool readable) {
  std::vector<std::vector<std::string>> table(1);
  for (const Column& column : columns) table[0].push_back(printable_path(column.name));
  for (const search::Row& row : rows) {
    table.emplace_back();
    for (std::size_t i = 0; i < row.size(); ++i)
      table.back().push_back(
          !row[i] ? "NULL" : printable_cell(readable ? readable_cell(columns[i], *row[i]) : *row[i]));
  }
  return format_table(table);
}

std::string search_csv(const std::vector<Column>& columns, const std::vector<search::Row>& rows,
                       bool with_header) {
  std::string out;
  const auto separator = [&](std::size_t i) { return i + 1 == columns.size() ? "\r\n" : ","; };
  for (std::size_t i = 0; with_header && i < columns.size(); ++i)
    out += search::csv_field(columns[i].name) + separator(i);
  for (const search::Row& row : rows)
    for (std::size_t i = 0; i < row.size(); ++i)
      out += (!row[i] ? "" : columns[i].is_numeric() ? *row[i] : search::csv_field(*row[i])) + separator(i);
  return out;
}

Result<std::string> replace_prefix(const std::string& path, const std::string& from, const std::string& to) {
  if (from.empty() || (path + "/").starts_with(from + "/")) return to + path.substr(from.size());
  return fail(Errc::corrupt, fmt::format("the index returned {}, which is not below {}", printable_path(path),
                                         printable_path(from)));
}

}  // namespace

nlohmann::json search_row_json(const std::vector<Column>& columns, const search::Row& row) {
  nlohmann::json out = nlohmann::json::object();
  for (std::size_t i = 0; i < columns.size(); ++i) {
    nlohmann::json& cell = out[columns[i].name];
    if (!row[i]) continue;
    if (columns[i].is_numeric() || columns[i].type == "BOOLEAN")
      cell = nlohmann::json::parse(*row[i], nullptr, false);
    if (cell.is_null() || cell.is_discarded()) cell = *row[i];  // JSON has no NaN
  }
  return out;
}

Result<void> SearchOutput::print(const search::ResultPage& page) {
  TRY_ASSIGN(std::vector<search::Row> rows, search::parse_rows(page));
  const bool is_first = printed_rows == 0;
  std::string out = is_first ? title : "";
  if (format == Format::json && is_first)
    out += fmt::format("{{\"age_seconds\": {}, \"rows\": [", page.age_ms / 1000);
  for (search::Row& row : rows) {
    if (page.columns[0].name == "path" && row[0]) {
      TRY_ASSIGN(row[0], replace_prefix(*row[0], search::escape_invalid_utf8(in_volume),
                                        search::escape_invalid_utf8(prefix)));
    }
    if (format == Format::json)
      out += (printed_rows == 0 ? "\n" : ",\n") + json_text(search_row_json(page.columns, row), -1);
    if (format == Format::paths || format == Format::paths0) {
      TRY_ASSIGN(const std::string path,
                 replace_prefix(search::blob_bytes(row.back().value_or("")), in_volume, prefix));
      out += format == Format::paths ? printable_path(path) + '\n' : path + '\0';
    }
    ++printed_rows;
  }
  if (format == Format::json && page.end) out += "\n]}\n";
  if (format == Format::table) out += search_table(page.columns, rows, readable);
  if (format == Format::csv) out += search_csv(page.columns, rows, is_first);
  if (std::fwrite(out.data(), 1, out.size(), stdout) == out.size() && std::fflush(stdout) == 0) return {};
  return fail_errno(errno, "standard output");
}

}  // namespace claudefs::manage
