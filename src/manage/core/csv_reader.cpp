#include "manage/core/csv_reader.h"

#include <algorithm>

namespace claudefs::manage {

std::string_view without_spaces_around(std::string_view text) {
  for (std::size_t before = SIZE_MAX; text.size() != before;) {
    before = text.size();
    for (const std::string_view space : {" ", "\t", "\xc2\xa0"}) {
      if (text.starts_with(space)) text.remove_prefix(space.size());
      if (text.ends_with(space)) text.remove_suffix(space.size());
    }
  }
  return text;
}

Result<std::string> CsvReader::quoted_cell() {
  std::string cell;
  while (rest_.starts_with('"')) {
    const std::size_t end = rest_.find('"', 1);
    if (end == rest_.npos) return fail(Errc::invalid_argument, "a quote is not closed");
    cell += rest_.substr(1, end - 1);
    rest_.remove_prefix(end + 1);
    if (rest_.starts_with('"')) cell += '"';
  }
  line_ += static_cast<std::size_t>(std::ranges::count(cell, '\n'));
  return cell;
}

Result<std::vector<std::string>> CsvReader::next() {
  const std::string ends = {separator_, '\r', '\n'};
  for (std::vector<std::string> cells;;) {
    while (rest_.starts_with(' ')) rest_.remove_prefix(1);
    const bool is_quoted = rest_.starts_with('"');
    TRY_ASSIGN(const std::string quoted, quoted_cell());
    const std::size_t end = std::min(rest_.find_first_of(ends), rest_.size());
    const std::string_view plain = without_spaces_around(rest_.substr(0, end));
    if (is_quoted && !plain.empty())
      return fail(Errc::invalid_argument, "text follows a closing quote; write a quote inside quotes twice");
    cells.emplace_back(is_quoted ? std::string_view(quoted) : plain);
    rest_.remove_prefix(end);
    const bool has_more = rest_.starts_with(separator_);
    rest_.remove_prefix(rest_.starts_with("\r\n") ? 2 : std::min<std::size_t>(1, rest_.size()));
    if (has_more) continue;
    ++line_;
    return cells;
  }
}

}  // namespace claudefs::manage
