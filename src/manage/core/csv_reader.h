// CSV as RFC 4180 and spreadsheets write it, with any separator and line ending.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace claudefs::manage {

class CsvReader {
 public:
  CsvReader(std::string_view text, char separator) : rest_(text), separator_(separator) {}

  bool at_end() const { return rest_.empty(); }
  std::size_t line() const { return line_; }  // on which the next record begins
  // Drops spaces around cells, but not inside quotes. Errors: invalid_argument, for a misplaced quote.
  Result<std::vector<std::string>> next();

 private:
  Result<std::string> quoted_cell();

  std::string_view rest_;
  char separator_;
  std::size_t line_ = 1;
};

std::string_view without_spaces_around(std::string_view text);  // also tabs and no-break spaces

}  // namespace claudefs::manage
