// Goal: `claudefs tier status` says what lies in the store, and which node has trouble with it.
#include "manage/reports/tier_report.h"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "manage/reports/status_report.h"

namespace claudefs::manage {
namespace tier_report_test {

meta::Tier cold() {
  meta::Tier out;
  out.state = meta::TierState::on;
  out.version = 1;
  out.since = 1'700'000'000;
  out.place = {"https://s3.example.com", "cold", "a/", "us-east-1", 0, ""};
  return out;
}

TEST(TierReport, NamesTheNodeThatHasTrouble) {
  TierReport report{.tier = cold(), .stored = 3_GiB, .away = 1_GiB, .objects = 48};
  node::AskObjectStore::Reply good{.version = 1, .open = true}, bad = good;
  good.figures.put = {48, 3_GiB, 0};
  bad.figures.get = {5, 0, 5};
  bad.figures.last_error = "the store does not know this access key";
  bad.figures.failed_at = 1'700'000'060;
  report.nodes = {{NodeId{1}, good}, {NodeId{2}, bad}, {NodeId{3}, {}}};
  const std::string text = tier_text(report);
  EXPECT_TRUE(text.contains("bucket cold at https://s3.example.com, prefix a/, since 2023-11-14 22:13 UTC"));
  EXPECT_TRUE(text.contains("stored 3.00 GiB in 48 objects, of which 1.00 GiB evicted from flash")) << text;
  EXPECT_TRUE(text.contains("last error of node 2, 2023-11-14 22:14 UTC: the store does not know")) << text;
  EXPECT_FALSE(text.contains("last error of node 1"));
  EXPECT_TRUE(text.contains("does not answer"));
  const nlohmann::json json = tier_json(report);
  EXPECT_EQ(json["nodes"][1]["get"]["errors"], 5);
  EXPECT_EQ(json["nodes"][2]["answers"], false);
  EXPECT_EQ(json["state"], "on");
}

TEST(TierReport, SaysHowLongWhatWaitsWillTake) {
  TierReport report{.tier = cold(), .waiting = 300_MiB};
  report.nodes = {{NodeId{1}, node::AskObjectStore::Reply{}}, {NodeId{2}, {}}};
  EXPECT_TRUE(tier_text(report).contains("; waiting 300.00 MiB\n")) << tier_text(report);
  EXPECT_EQ(tier_json(report)["seconds_left"], 0);
  report.nodes[0].says->put_rate = 10_MiB;
  EXPECT_TRUE(tier_text(report).contains("waiting 300.00 MiB, at 10.00 MiB/s: 30.0 s left"))
      << tier_text(report);
  EXPECT_EQ(tier_json(report)["seconds_left"], 30);
}

TEST(TierReport, CountsTheCostOnlyByPricesThatWereSet) {
  TierReport report{.tier = cold(), .stored = 2'000'000'000'000};
  node::AskObjectStore::Reply says;
  says.figures.put = {10'000, 5'000'000'000, 0};
  says.figures.get = {50'000, 3'000'000'000, 0};
  report.nodes = {{NodeId{1}, says}, {NodeId{2}, says}, {NodeId{3}, {}}};
  EXPECT_FALSE(tier_text(report).contains("cost"));
  EXPECT_TRUE(tier_json(report)["cost"].is_null());
  report.tier.prices = {"EUR", 5'000'000, 400'000, 90'000'000, 20'000'000};
  EXPECT_TRUE(
      tier_text(report).contains("cost in EUR: 0.68 for these requests (writes 0.10, reads 0.04, bytes "
                                 "read 0.54), 40.00 a month for what lies there"))
      << tier_text(report);
  EXPECT_DOUBLE_EQ(tier_json(report)["cost"]["month"], 40);
}

TEST(TierReport, SaysHowOldTheNewestCopyIs) {
  TierReport report{.tier = cold()};
  report.now = 1'700'000'100;
  EXPECT_FALSE(tier_text(report).contains("copy of the metadata")) << "nobody said anything";
  report.copies.emplace();
  EXPECT_TRUE(tier_text(report).contains("no copy of the metadata yet"));
  report.copies->copies.kept = {{1, meta::hlc_of({1'700'000'000'000'000'000}), {}, 10},
                                {2, meta::hlc_of({1'700'000'060'000'000'000}), {}, 10}};
  EXPECT_TRUE(tier_text(report).contains("newest copy of the metadata: 40 s old\n")) << tier_text(report);
  report.copies->error = "a clock was ahead";
  EXPECT_TRUE(tier_text(report).contains("40 s old; the last try failed: a clock was ahead"));
  EXPECT_EQ(tier_json(report)["metadata"]["copies"][1]["seconds"], 1'700'000'060);
}

TEST(TierReport, HasALineInStatusWhileTheTierIsOn) {
  StatusReport report;
  report.storage.away_bytes = 1_GiB;
  EXPECT_FALSE(status_text(report).contains("object store"));
  report.tier = cold();
  EXPECT_TRUE(status_text(report).contains("object store: 0 B stored, 1.00 GiB evicted from flash"));
  EXPECT_EQ(status_json(report)["object_store"]["only_there"], 1_GiB);
}

}  // namespace tier_report_test
}  // namespace claudefs::manage
