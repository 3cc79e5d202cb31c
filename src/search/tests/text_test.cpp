// Goal: patterns match as in a shell, and file names stay text in results.
#include <fnmatch.h>

#include <random>
#include <regex>

#include <gtest/gtest.h>

#include "search/detail/glob.h"

namespace claudefs::search {
namespace {

std::string random_text(std::mt19937& random, const std::vector<std::string_view>& pieces) {
  std::string text;
  for (auto count = random() % 4; count != 0; --count) text += pieces[random() % pieces.size()];
  return text;
}

// For these pieces, RE2's syntax differs from ECMAScript's only in the leading flag.
TEST(SearchText, PatternsMatchAsFnmatchDoes) {
  std::mt19937 random(1);
  for (int round = 0; round < 500; ++round) {
    const std::string glob = random_text(
        random, {"a", "*", "?", ".", "+", "(", "\\*", "[a-c]", "[!a]", "[^b]", "[]]", "[[:digit:]]", "]"});
    const std::regex regex(glob_to_regex(glob).value().substr(std::string_view("(?s)").size()));
    for (int i = 0; i < 50; ++i) {
      const std::string name = random_text(random, {"a", "b", "7", "*", ".", "+", "(", "]"});
      ASSERT_EQ(std::regex_match(name, regex), ::fnmatch(glob.c_str(), name.c_str(), 0) == 0)
          << glob << " " << name;
    }
  }
}

TEST(SearchText, CsvFieldsRunNoFormula) {
  EXPECT_EQ(csv_field("a=\"b\""), "\"a=\"\"b\"\"\"");
  EXPECT_EQ(csv_field(""), "\"\"");
  for (const std::string formula : {"=1", "  +1", "-1", "@A", "\t=1"})
    EXPECT_EQ(csv_field(formula), "\"'" + formula + "\"");
}

TEST(SearchText, InvalidUtf8IsEscapedAndRestored) {
  const std::string name = "\xc3\xa4\xff.\xc3";
  EXPECT_EQ(escape_invalid_utf8(name), "\xc3\xa4\\xff.\\xc3");
  EXPECT_EQ(blob_bytes(escape_invalid_utf8(name)), name);
}

}  // namespace
}  // namespace claudefs::search
