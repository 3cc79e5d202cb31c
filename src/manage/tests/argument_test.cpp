// Goal: the arguments of operations take units, and refuse what is out of range or not a choice.
#include "manage/argument.h"

#include <gtest/gtest.h>

namespace claudefs::manage {
namespace argument_test {

Json parsed(const Argument& argument, std::string_view text) {
  return parse_argument(argument, text).value_or(nullptr);
}

TEST(Argument, a_number_of_a_time_unit_is_also_any_duration) {
  const Argument hours = arg::number("--hours", "").in("hours").within(1, 168);
  EXPECT_EQ(parsed(hours, "5"), 5);
  EXPECT_EQ(parsed(hours, "2 days"), 48);
  EXPECT_EQ(parsed(hours, "1w"), 168);
  for (const char* bad :
       {"", "0", "169", "2w", "90m", "-1", "1.5", "nan", "inf", "soon", "18446744073709551617"})
    EXPECT_EQ(parsed(hours, bad), nullptr) << bad;
  EXPECT_EQ(parsed(arg::decimal("--days", "").in("days"), "36h"), 1.5);
  EXPECT_EQ(parsed(arg::number("--rows", ""), "5s"), nullptr);
}

TEST(Argument, sizes_are_binary_and_counts_decimal) {
  EXPECT_EQ(parsed(arg::size("--bytes", ""), "1M"), 1 << 20);
  EXPECT_EQ(parsed(arg::count("--inodes", ""), "1M"), 1'000'000);
  EXPECT_EQ(parsed(arg::count("--inodes", ""), "0x10"), 16);
  EXPECT_EQ(parsed(arg::number("--limit", ""), "9223372036854775807"), INT64_MAX);
  EXPECT_EQ(parsed(arg::number("--limit", ""), "9223372036854775808"), nullptr);
}

TEST(Argument, each_element_of_a_list_is_a_choice) {
  const Argument kinds = arg::texts("-k,--change-kind", "").one_of("a|bc");
  EXPECT_EQ(kinds.field(), "change_kind");
  EXPECT_TRUE(check_argument(kinds, Json::array({"bc", "a"})));
  EXPECT_EQ(check_argument(kinds, Json::array({"a", "b"})).error().text, "must be one of a, bc, not 'b'");
}

}  // namespace argument_test
}  // namespace claudefs::manage
