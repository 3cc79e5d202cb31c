// Goal: periods, dates and policies mean exactly what was written, because a compliance period cannot be
// undone.
#include "manage/reports/retention_text.h"

#include <gtest/gtest.h>

namespace claudefs::manage {
namespace retention_text_test {

TEST(RetentionText, periods_need_one_known_unit) {
  EXPECT_EQ(parse_period("7y").value(), 7 * 31'557'600u);
  EXPECT_EQ(parse_period("30m").value(), 1800u);
  EXPECT_EQ(format_period(36 * 3600), "36h");
  for (const char* bad :
       {"", "7", "y", "0d", "-1d", "0.5s", "7yy", "6 months", "6M", "101y", "99999999999999999999s"})
    EXPECT_FALSE(parse_period(bad)) << bad;
}

TEST(RetentionText, dates_are_never_rounded_down) {
  EXPECT_EQ(parse_retain_until("1970-01-02").value(), 2 * 86400 - 1);
  EXPECT_EQ(parse_retain_until("1970-01-02T00:00:00.000Z").value(), 86400);
  EXPECT_EQ(parse_retain_until("1970-01-02T00:00:00.001Z").value(), 86401);
  EXPECT_EQ(parse_retain_until("1970-01-02T01:30:00+01:30").value(), 86400);
  for (const char* bad : {"", "2033", "2033-02-30", "2033-1-1", "2033-01-01T24:00:00Z", "2033-01-01T10:00:00",
                          "2033-01-01T10:00:00+1", "1969-01-01"})
    EXPECT_FALSE(parse_retain_until(bad)) << bad;
}

TEST(RetentionText, a_policy_keeps_what_is_not_given) {
  RetentionWords words;
  ASSERT_TRUE(words.take("retention-after", "1h"));
  EXPECT_FALSE(words.applied_to({}));
  ASSERT_TRUE(words.take("retention", "compliance:30d"));
  const meta::RetentionPolicy policy = words.applied_to({.enabled = true, .max_seconds = 86400 * 90}).value();
  const std::vector<std::pair<std::string, std::string>> shown{
      {"retention", "compliance:30d"}, {"retention-after", "1h"}, {"retention-max", "90d"}};
  EXPECT_EQ(retention_policy_text(policy), shown);
  for (const char* bad : {"", "7y", "compliance", "none:7y", "governance:"})
    EXPECT_FALSE(words.take("retention", bad)) << bad;
}

}  // namespace retention_text_test
}  // namespace claudefs::manage
