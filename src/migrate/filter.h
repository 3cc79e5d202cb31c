// Exclude patterns with rsync's rules: docs/migration.md.
#pragma once

#include <bitset>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace claudefs::migrate {

class Filter {
 public:
  Result<void> exclude(std::string_view pattern);  // errors: invalid_argument
  // A user's text file, with one pattern a line. Skips empty lines, and those that begin with '#' or ';'.
  Result<void> exclude_lines(std::string_view file);
  // `path` starts at the root of the transfer, without a slash. Time: path length times pattern length.
  bool excludes(std::string_view path, bool is_directory) const;

 private:
  struct Token {
    std::bitset<256> bytes;
    bool repeats = false;  // any number of times, also none
  };
  struct Pattern {
    std::vector<Token> tokens;
    bool anchored = false;
    bool only_directories = false;
    bool only_name = false;  // no token matches a slash
    // A slash is put before the path, so that "**/a" matches "a"; after a directory, so that "a/***" does.
    bool slash_before = false, slash_after = false;
  };
  static bool matches(const Pattern& pattern, std::string_view path);
  std::vector<Pattern> patterns_;
};

}  // namespace claudefs::migrate
