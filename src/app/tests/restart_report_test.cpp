// Goal: a client chooses neither the kind nor the sender of an event, and cannot flood the history.
#include "app/mount/restart_report.h"

#include <gtest/gtest.h>

namespace claudefs::app {
namespace {

TEST(RestartReport, TheNodeWordsTheEventAndNamesTheSender) {
  const RestartReport report{
      .name = "h:/m'\n\x1b" + std::string(9000, 'x'), .volume = "v\xff", .restarts = 2};
  const events::Topic topic = restart_topic(report, {.kind = net::Subject::Kind::client, .client = 17});
  EXPECT_EQ(topic.kind, "mount_restarted");
  EXPECT_EQ(topic.object, "client 17");
  EXPECT_EQ(topic.volume, "v?");
  EXPECT_TRUE(topic.text.starts_with("client 17 reports: the process of mount 'h:/m???x")) << topic.text;
  EXPECT_LT(topic.text.size(), 500u);
  EXPECT_FALSE(events::Event{.topic = topic}.is_sent());
}

TEST(RestartReport, RepeatedAndExcessiveReportsAreNotRecorded) {
  const auto topic_of = [](u64 client, u32 pid) {
    return restart_topic({.name = "host" + std::to_string(pid), .pid = pid},
                         {.kind = net::Subject::Kind::client, .client = client});
  };
  std::vector<events::Event> history;
  for (u32 report = 0; report < 200; ++report)
    if (const events::Topic topic = topic_of(1, report / 2); is_worth_recording(topic, history, 1000))
      history.push_back({.time = 1000, .topic = topic});
  ASSERT_EQ(history.size(), 20u);
  EXPECT_NE(history[0].topic.text, history[1].topic.text);
  EXPECT_TRUE(is_worth_recording(topic_of(2, 0), history, 1000));
  EXPECT_TRUE(is_worth_recording(topic_of(1, 500), history, 1000 + 86'400));
}

}  // namespace
}  // namespace claudefs::app
