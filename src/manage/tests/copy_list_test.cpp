// Goal: people can name a copy by the time that a list shows, or by a rougher one.
#include "manage/core/copy_list.h"

#include <gtest/gtest.h>

#include <ctime>

namespace claudefs::manage {
namespace copy_list_test {

meta::Hlc at_second(i64 seconds) { return meta::hlc_of({seconds * 1'000'000'000 + 500'000'000}); }

TEST(CopyList, AShownTimeNamesItsCopy) {
  ::setenv("TZ", "UTC", 1);
  ::tzset();
  const meta::Hlc copy = at_second(1'700'000'003);
  EXPECT_EQ(copy_time(copy), "2023-11-14T22:13:23");
  EXPECT_GE(*parse_copy_time(copy_time(copy)), copy);
  EXPECT_LT(*parse_copy_time(copy_time(copy)), at_second(1'700'000'004));
  EXPECT_EQ(*parse_copy_time("2023-11-14 22:13"), *parse_copy_time("2023-11-14T22:13:59"));
  EXPECT_EQ(*parse_copy_time("2023-11-14"), *parse_copy_time("2023-11-14T23:59:59"));
  for (const char* wrong : {"", "yesterday", "2023-11-14T22:13:23Z", "2023-11-14T", "-1"})
    EXPECT_EQ(parse_copy_time(wrong).error().code, Errc::invalid_argument) << wrong;
}

TEST(CopyList, SpansHaveAUnit) {
  EXPECT_EQ(*parse_span("--keep", "90m"), 5400u);
  EXPECT_EQ(*parse_span("--keep", "36h"), 36u * 3600);
  EXPECT_EQ(*parse_span("--keep", "7d"), 7u * 86'400);
  for (const char* wrong : {"", "7", "d", "7M", "-7d", "7dd", "999999999d", "1.5s"})
    EXPECT_TRUE(parse_span("--keep", wrong).error().text.contains("--keep")) << wrong;
  EXPECT_EQ(span_text(40), "40 s");
  EXPECT_EQ(span_text(7 * 86'400), "7 days");
}

}  // namespace copy_list_test
}  // namespace claudefs::manage
