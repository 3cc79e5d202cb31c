// Goal: `claudefs status` names every problem and its remedy, and no problem that does not exist.
#include <algorithm>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "manage/reports/clock_report.h"
#include "manage/reports/event_report.h"
#include "manage/reports/status_alerts.h"

namespace claudefs::manage {
namespace {

using cluster::NodeState;
using namespace std::chrono_literals;

StatusReport healthy(u16 nodes = 3) {
  StatusReport report;
  report.map.name = "test";
  report.map.shards.resize(8);
  report.longest_up = 3600;
  for (u16 i = 1; i <= nodes; ++i) {
    cluster::NodeView node;
    node.id = NodeId{i};
    node.address = fmt::format("host{}:7700", i);
    node.state = NodeState::up;
    node.stats.raw_total = 100_GiB;
    node.stats.raw_used = 10_GiB;
    report.map.nodes.push_back(std::move(node));
    report.map.clocks_ahead.push_back(0);
    report.devices.push_back({{"data", "/srv", 10_GiB, 100_GiB, 90_GiB, ""}});
    report.roles.emplace_back();
  }
  return report;
}
StatusReport judged(StatusReport report) {
  judge(report);
  return report;
}
bool has_alert(const StatusReport& report, const std::string& text) {
  return std::ranges::any_of(report.alerts, [&](const std::string& alert) { return alert.contains(text); });
}

TEST(Status, HasNoAlertWhenAllIsWell) {
  const StatusReport report = judged(healthy());
  EXPECT_EQ(report.state, "healthy");
  EXPECT_TRUE(report.alerts.empty());
}

TEST(Status, NamesTheEarliestExpiryAndAlertsInTime) {
  constexpr u64 kDay = 86'400;
  StatusReport report = healthy();
  report.expiry.expiries = {{meta::Credential::server_certificate, "the S3 gateway on a:9000", 0, 90 * kDay}};
  report.expiry.now = 75 * kDay;
  EXPECT_TRUE(status_text(report).contains(
      "earliest expiry: 1970-04-01 00:00 UTC, the certificate of the S3 gateway on a:9000\n"));
  EXPECT_EQ(status_json(report)["expiries"][0]["expires"], 90 * kDay);
  EXPECT_TRUE(judged(report).alerts.empty());
  report.expiry.now = 77 * kDay;
  EXPECT_TRUE(has_alert(judged(report), "a:9000 expires on 1970-04-01"));
  EXPECT_EQ(judged(report).state, "healthy");
  report.expiry.now = 90 * kDay;
  EXPECT_TRUE(has_alert(judged(report), "a:9000 expired on"));
  EXPECT_EQ(judged(report).state, "degraded");
}

TEST(Status, CountsUsableAndRawSpaceOfTheSameNodes) {
  StatusReport report = healthy();
  for (cluster::NodeView& node : report.map.nodes) node.stats.shard_bytes_max = 90_GiB;
  for (cluster::NodeView& node : report.map.nodes) {
    node.state = NodeState::down;
    const nlohmann::json space = status_json(judged(report))["space"];
    EXPECT_LE(space["usable_total"], space["raw_total"]) << space;
    EXPECT_LE(space["usable_free"], space["usable_total"]) << space;
  }
}

TEST(Status, ForecastsWhenTheClusterIsFull) {
  StatusReport report = healthy();
  for (cluster::NodeView& node : report.map.nodes) {
    node.stats.shard_bytes_max = 90_GiB + 68_MiB;  // with the servers' reserve
    node.stats.shard_bytes = 30_GiB;
  }
  EXPECT_TRUE(status_text(report).contains("usable: 120.00 GiB free of 180.00 GiB\n")) << status_text(report);
  report.growth_per_day = -5;
  EXPECT_EQ(status_json(report)["space"]["days_until_full"], nullptr);
  report.growth_per_day = 10_GiB;
  EXPECT_EQ(status_json(report)["space"]["days_until_full"], 12);
  EXPECT_TRUE(judged(report).alerts.empty());
  report.growth_per_day = 40_GiB;
  EXPECT_TRUE(has_alert(judged(report), "full in 3.0 days"));
  report.tier.state = meta::TierState::on;
  EXPECT_TRUE(judged(report).alerts.empty());
}

TEST(Status, GivesEachAlertAKindAndANode) {
  StatusReport report = healthy();
  report.map.nodes[1].state = NodeState::down;
  report.devices[1].clear();
  report.devices[2] = {{"data", "/a", 0, 1_GiB, 1_GiB, "EIO"}, {"data2", "/b", 0, 1_GiB, 1_GiB, "EIO"}};
  report.storage.degraded = 1;
  const events::Observation seen = observation_of(judged(report));
  std::string all;
  for (const events::Topic& topic : seen.alerts)
    all += fmt::format("{} {}{}, ", topic.kind, topic.node, topic.object);
  EXPECT_EQ(all, "node_down 2, disk_failed 3/a, disk_failed 3/b, data_degraded 0, ");
  EXPECT_EQ(seen.silent_nodes, std::vector{NodeId{2}});
  report.shards_without_leader = 1;
  EXPECT_TRUE(observation_of(judged(report)).figures.empty());
}

TEST(Status, MailKeepsTheTextOfAnAlertOnItsLine) {
  const events::Event event{.type = events::EventType::raised,
                            .topic = {.kind = "k", .text = "a\n.\n~!b\xff"}};
  const std::string mail = events_mail("c\r\nBcc: x", {event});
  EXPECT_EQ(std::ranges::count(mail, '\n'), 5) << mail;
  EXPECT_TRUE(nlohmann::json::accept(events_webhook_body("c", {event})));
}

TEST(Status, SaysHowManyFailuresTheClusterSurvives) {
  StatusReport report = healthy(6);
  for (cluster::ShardView& shard : report.map.shards) shard.replicas = {NodeId{1}, NodeId{2}, NodeId{3}};
  report.storage.failures_survived = 2;
  EXPECT_TRUE(status_text(report).contains("survives: 1 more failed node (metadata 1, data 2)\n"));
  for (cluster::ShardView& shard : report.map.shards)
    shard.replicas.insert(shard.replicas.end(), {NodeId{4}, NodeId{5}});
  EXPECT_EQ(status_json(report)["redundancy"]["failures_survived"], 2);
  report.map.nodes[0].state = NodeState::down;
  report.storage.behind = {NodeId{2}};
  EXPECT_EQ(failures_survived(report).all(), 0);
  report.shards_without_leader = 1;
  EXPECT_TRUE(status_text(report).contains("some files are unavailable now"));
}

TEST(Status, WarnsOfOptionalTlsAndOfMaintenance) {
  StatusReport report = healthy();
  report.tls = {{NodeId{1}, "required"}, {NodeId{2}, "unknown"}};
  EXPECT_TRUE(judged(report).alerts.empty());
  report.tls[NodeId{3}] = "offered";
  report.map.maintained = {NodeId{2}};
  judge(report);
  EXPECT_EQ(report.state, "healthy");
  EXPECT_TRUE(has_alert(report, "TLS is not required"));
  EXPECT_TRUE(has_alert(report, "node 2 is in maintenance"));
}

TEST(Status, TellsOfAnotherBeginning) {
  StatusReport report = healthy(1);
  report.map.strangers = {NodeId{2}, NodeId{3}};
  judge(report);
  EXPECT_EQ(report.state, "degraded");
  EXPECT_TRUE(has_alert(report, "begun twice, and the other incarnation has nodes 2, 3"));
}

TEST(Status, NamesTheNodesThatHoldAnUpgradeBack) {
  StatusReport report = healthy();
  EXPECT_TRUE(status_text(report).contains("level: 1\n"));
  report.map.formats = {{2, 1, 1}, {1, 1, 1}, {2, 1, 1}};
  EXPECT_TRUE(status_text(report).contains("level: 1; 2 once these nodes run the newer release, too: 2\n"));
  EXPECT_EQ(status_json(report)["upgrade"]["older_nodes"], nlohmann::json({2}));
  report.map.formats[1].reads = 2;
  EXPECT_TRUE(status_text(report).contains("level: 1; 2 a day after the upgrade, or now with"));
  for (cluster::NodeFormats& node : report.map.formats) node = {2, 2, 2};
  EXPECT_TRUE(status_text(report).contains("level: 2\n"));
}

TEST(Status, NamesTheNodeWhoseClockIsWrong) {
  StatusReport report = healthy();
  report.map.clocks_ahead[1] = 172'800'000;
  report = judged(std::move(report));
  EXPECT_EQ(report.state, "degraded");
  ASSERT_EQ(report.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(report, "node 2's clock is 2.0 days ahead of the others'")) << report.alerts[0];
  EXPECT_TRUE(status_text(report).contains("clocks: differ by 2.0 days"));
  EXPECT_EQ(status_json(report)["nodes"][1]["clock_ahead"], 172'800.0);
  report.map.clocks_ahead.clear();  // an older node answers
  EXPECT_EQ(judged(std::move(report)).state, "healthy");
}

TEST(Status, TellsThatTwoClocksDiffer) {
  StatusReport report = healthy(2);
  report.map.clocks_ahead = {5'000, 0};
  report = judged(std::move(report));
  ASSERT_EQ(report.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(report, "node 1's clock is 5.0 s ahead of node 2's")) << report.alerts[0];
}

TEST(Status, TellsOfAClockThatIsLeftOut) {
  StatusReport report = healthy(2);
  constexpr i64 kYears = -i64{24} * 365 * 30 * 3'600'000;
  report.map.clocks_ahead = {0, kYears};
  const StatusReport one = judged(report);
  ASSERT_EQ(one.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(one, "node 2's clock is 10950.0 days behind the others', which are followed"))
      << one.alerts[0];
  report.map.clocks_ahead = {kYears, kYears};
  const StatusReport both = judged(report);
  ASSERT_EQ(both.alerts.size(), 2u);
  EXPECT_TRUE(has_alert(both, "node 1's clock is 10950.0 days behind the last changes, and is not followed"))
      << both.alerts[0];
}

TEST(Status, NamesTheDiskThatOthersFill) {
  StatusReport report = healthy();
  report.devices[2][0].free = 5_MiB;
  report = judged(std::move(report));
  ASSERT_EQ(report.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(report, "the disk of node 3's data directory /srv is nearly full: 5.00 MiB left"))
      << report.alerts[0];
}

TEST(Status, NamesOneDiskOfSeveralThatANodeGoesOnWithout) {
  StatusReport report = healthy();
  report.devices[1].push_back({"data2", "/mnt/b", 0, 0, 0, "its data disk /mnt/b failed a write: EIO"});
  report = judged(std::move(report));
  EXPECT_EQ(report.state, "degraded");
  ASSERT_EQ(report.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(report, "node 2 runs without its disk /mnt/b: its data disk /mnt/b failed a write"))
      << report.alerts[0];
  EXPECT_EQ(status_json(report)["nodes"][1]["devices"][1]["name"], "data2");
  EXPECT_TRUE(status_text(report).contains("out of service"));
}

// What a node reserves for its logs is gone first, so no shard fits although a tenth of the disk is free.
TEST(Status, NamesTheDiskThatOthersFillAlsoWhenOnlyTheLogsFit) {
  StatusReport report = healthy();
  report.devices[2][0].free = 15_GiB;
  report.map.nodes[2].stats.shard_bytes = 1_MiB;
  report.map.nodes[2].stats.shard_bytes_max = 1_MiB;
  report = judged(std::move(report));
  ASSERT_EQ(report.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(report, "the disk of node 3's data directory /srv is nearly full: 15.00 GiB left"))
      << report.alerts[0];
}

TEST(Status, BlamesNobodyElseForADiskThatTheNodeFillsItself) {
  StatusReport report = healthy();
  report.devices[2][0].used = 92_GiB;
  report.devices[2][0].free = 3_GiB;  // ext4 keeps the rest
  report.map.nodes[2].stats.raw_used = 92_GiB;
  report.map.nodes[2].stats.raw_total = 95_GiB;
  report = judged(std::move(report));
  ASSERT_EQ(report.alerts.size(), 1u);
  EXPECT_TRUE(has_alert(report, "node 3 is over 90 % full: delete data or add a node")) << report.alerts[0];
}

TEST(Status, ExplainsAFullNodeThatShowsFreeSpace) {
  StatusReport report = healthy();
  report.map.nodes[2].stats.shard_bytes = 19_GiB;
  report.map.nodes[2].stats.shard_bytes_max = 20_GiB;
  EXPECT_TRUE(has_alert(judged(std::move(report)), "file data takes 19.00 GiB of 20.00 GiB"));
}

TEST(Status, SaysWhatIsNotCounted) {
  StatusReport report = healthy();
  report.map.nodes[0].state = report.map.nodes[1].state = NodeState::down;
  report.shards_without_leader = 4;
  report = judged(std::move(report));
  EXPECT_EQ(report.state, "unavailable");
  EXPECT_TRUE(status_text(report).contains("not counted: 4 of 8 shards, which have no leader"));
  EXPECT_EQ(status_json(report)["counts"]["shards_not_counted"], 4);
}

TEST(Status, IsNotHealthyWhileANodeCatchesUp) {
  StatusReport report = healthy();
  report.storage.behind = {NodeId{2}};
  report = judged(std::move(report));
  EXPECT_EQ(report.state, "degraded");
  EXPECT_TRUE(has_alert(report, "node 2 is catching up"));
}

TEST(Status, OfANewClusterIsStarting) {
  StatusReport report = healthy();
  report.longest_up = 3;
  report.shards_without_leader = 8;
  report.map.nodes[2].state = NodeState::unknown;
  report.storage.unchecked = {NodeId{1}, NodeId{2}};
  EXPECT_EQ(judged(report).state, "starting");
  EXPECT_TRUE(judged(report).alerts.empty());
  report.longest_up = 60;
  EXPECT_EQ(judged(report).state, "unavailable");
  report.longest_up = 3;
  report.map.nodes[2].state = NodeState::down;  // it has already been missing for some seconds
  EXPECT_EQ(judged(report).state, "unavailable");
}

TEST(Status, TimeSpansAreReadable) {
  EXPECT_EQ(format_time_span(-3ms), "3 ms");
  EXPECT_EQ(format_time_span(90s), "90.0 s");
  EXPECT_EQ(format_time_span(10min), "10.0 minutes");
  EXPECT_EQ(format_time_span(-36h), "36.0 hours");
}

}  // namespace
}  // namespace claudefs::manage
