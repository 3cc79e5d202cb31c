// Goal: a value that may be meant otherwise gets a warning, and its plain spelling gets none.
#include "manage/value_warnings.h"

#include <gtest/gtest.h>

#include "manage/operation.h"

namespace claudefs::manage {
namespace value_warnings_test {

const Argument& argument_of(std::string_view command, std::string_view name) {
  const auto& all = operation_table().operations;
  const Arguments& arguments = std::ranges::find(all, command, &Operation::command)->arguments;
  return *std::ranges::find(arguments, name, &Argument::name);
}

std::string warning(std::string_view command, std::string_view name, const char* text) {
  const Argument& argument = argument_of(command, name);
  const std::vector<std::string> all = value_warnings({argument}, {{argument.field(), text}});
  return all.empty() ? "" : all.front();
}

TEST(ValueWarnings, MinutesThatMayBeMonths) {
  for (const char* word : {"snapshots=1d:7,1w:4,1m:12", "snapshots=1m:12", "snapshots=1w:4, 3m:4,1y:2",
                           "retention=compliance:6m", "retention-max=24m", "changes=1m"})
    EXPECT_TRUE(warning("volume set", "policy", word).contains("means minutes, not months")) << word;
  for (const char* word : {"snapshots=1m:60,1h:24", "snapshots=1d:7,15m:4", "snapshots=1d:7,1min:12",
                           "snapshots=off", "retention=on", "retention-after=5m", "ttl=5m", "1m", ""})
    EXPECT_EQ(warning("volume set", "policy", word), "") << word;
  EXPECT_NE(warning("volume create", "snapshots", "1d:7,1m:12"), "");
  EXPECT_NE(warning("retention set", "for", "6m"), "");
  EXPECT_NE(warning("trash empty", "older-than", "2 m"), "");
  EXPECT_EQ(warning("trash empty", "older-than", "2min"), "");
  EXPECT_EQ(warning("alert silence", "for", "5m"), "");
}

TEST(ValueWarnings, BytesThatMayBeBitsOrLackTheirUnit) {
  for (const char* rate : {"1Gb/s", "100mb", "2.5 Gib/s"})
    EXPECT_TRUE(warning("qos set", "max-read", rate).contains("not bits")) << rate;
  for (const char* rate : {"1GB/s", "1GiB", "1g", "4096", "0"})
    EXPECT_EQ(warning("qos set", "max-read", rate), "") << rate;
  EXPECT_EQ(warning("tenant set", "bytes", "1.5"), "1.5 means 2 bytes: add a unit, such as 1.5GiB");
  for (const char* size : {"1.5T", "10Gb", "1073741824.5", "100", "0"})
    EXPECT_EQ(warning("tenant set", "bytes", size), "") << size;
  EXPECT_TRUE(warning("tenant set", "bytes", "0.4").contains("removes a limit"));
}

TEST(ValueWarnings, KindsThatNothingHas) {
  EXPECT_TRUE(warning("alert silence", "kind", "node_dwon").ends_with("did you mean node_down?"));
  EXPECT_TRUE(warning("events", "kind", "everything\n").contains("everything\\x0a"));
  EXPECT_EQ(warning("alert silence", "kind", "node_down"), "");
}

}  // namespace value_warnings_test
}  // namespace claudefs::manage
