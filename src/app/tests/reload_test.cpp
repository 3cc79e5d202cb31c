// Goal: a running server takes over the options that it can, and names those for which it must start again.
#include "app/server/reload.h"

#include <gtest/gtest.h>

namespace claudefs::app {
namespace {

TEST(Reload, TellsOptionsThatItTakesFromThoseThatNeedARestart) {
  const OptionTexts before = {
      {"cache", "64MiB"}, {"log-level", "info"}, {"scrub-days", "14"}, {"size", ""}, {"token", "abc"}};
  EXPECT_EQ(compare_options(before, before).taken, "");
  EXPECT_EQ(compare_options(before, before).restarts, "");
  const OptionTexts now = {
      {"cache", "1GiB"}, {"log-level", "debug"}, {"scrub-days", "7"}, {"size", "1TiB"}, {"token", ""}};
  EXPECT_EQ(compare_options(before, now).taken, "log-level, scrub-days");
  EXPECT_EQ(compare_options(before, now).restarts, "cache, size");
}

TEST(Reload, ReadsWhatEachOptionSaysOrItsDefault) {
  CLI::App app;
  std::string text = "64MiB", other;
  std::vector<std::string> list;
  bool flag = false;
  app.add_option("--cache", text)->capture_default_str();
  app.add_option("--listen", other);
  app.add_option("--data", list);
  app.add_flag("--tls", flag);
  app.parse("--data a --data b --tls");
  const OptionTexts expected = {
      {"cache", "64MiB"}, {"data", "a,b"}, {"help", ""}, {"listen", ""}, {"tls", "true"}};
  EXPECT_EQ(texts_of(app), expected);
}

}  // namespace
}  // namespace claudefs::app
