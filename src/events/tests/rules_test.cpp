// Goal: maps, alert texts and samples give the right events, topics and forecast, and the formats stay
// readable.
#include <fmt/format.h>

#include "events/detail/alert_events.h"
#include "events/detail/alert_limits.h"
#include "events/detail/node_events.h"
#include "events/detail/rows.h"
#include "events/usage.h"
#include "wire/tests/golden.h"

namespace claudefs::events {
namespace {

TEST(NodeEvents, FollowTheMap) {
  cluster::ClusterMap map;
  const auto add_node = [&map](u16 id) {
    map.nodes.push_back(
        {NodeId{id}, "host", cluster::NodeState::up, {.version = "0.4.0", .incarnation = 77}});
  };
  EventState state;
  const auto kinds = [&] {
    const RecordEvents op = compare_nodes(state, map, 0);
    state.topology = op.topology.value_or(state.topology);
    std::string all;
    for (const Event& event : op.events) all += event.topic.kind + " ";
    return all;
  };
  add_node(1);
  EXPECT_EQ(kinds(), "history_started ");
  add_node(2);
  EXPECT_EQ(kinds(), "node_joined ");
  ++map.nodes[1].stats.incarnation;  // a disk has failed
  EXPECT_EQ(kinds(), "");
  map.nodes[1].stats = {.version = "0.5.0", .incarnation = 5};
  EXPECT_EQ(kinds(), "node_restarted node_upgraded ");
  map.nodes[1] = {NodeId{2}};
  EXPECT_EQ(kinds(), "");
  map.nodes[1].state = cluster::NodeState::down;
  map.draining = map.maintained = {NodeId{2}};
  EXPECT_EQ(kinds(), "maintenance_started drain_started node_down ");
  map.nodes.pop_back();
  map.formats = {{5, 5, 5}};
  EXPECT_EQ(kinds(), "node_removed level_raised ");
}

TEST(Topics, ComeFromNamesAndNotFromFigures) {
  const auto topic = [](const char* text) { return topic_of("lag", Severity::warning, text); };
  const Topic first = topic("the consumer 'node 9' of the volume 'v' is 5 s behind node 3's log");
  EXPECT_EQ(first.node, NodeId{3});
  EXPECT_EQ(first.volume, "v");
  EXPECT_TRUE(first.is_same(topic("the consumer 'node 9' of the volume 'v' is 2 min behind node 3's log")));
  EXPECT_FALSE(first.is_same(topic("the consumer 'other' of the volume 'v' is 5 s behind node 3's log")));
}

std::vector<Topic> many_alerts(const char* kind, const char* text, int count) {
  std::vector<Topic> all;
  for (int number = 1; number <= count; ++number)
    all.push_back(topic_of(kind, Severity::warning, fmt::format(fmt::runtime(text), number)));
  return all;
}

TEST(AlertLimits, KeepEveryKindAndPreferWhatIsSevereOrClusterWide) {
  std::vector<Topic> alerts = many_alerts("cause", "the volume 'v' fails on node {}", 700);
  std::ranges::copy(many_alerts("node_down", "node {} is down", 700), std::back_inserter(alerts));
  alerts.push_back(topic_of("worst", Severity::critical, "the volume 'v' is lost"));
  const std::vector<Topic> merged = merge_alerts(alerts, {});
  EXPECT_LE(merged.size(), kMaxRaisedAlerts);
  EXPECT_EQ(merged.front().text, alerts.back().text);
  EXPECT_EQ(std::ranges::count(merged, "node_down", &Topic::kind), 400);
  EXPECT_EQ(std::ranges::count(merged, "cause", &Topic::kind), 1);
}

// As an earlier release leaves them.
TEST(AlertLimits, MakeRoomAmongAlertsThatCannotBeObserved) {
  EventState state;
  const std::vector<Topic> old = many_alerts("cause", "the volume 'v{}' fails", kMaxRaisedAlerts);
  for (const Topic& topic : old) state.alerts.push_back({topic});
  const Observation partial{.alerts = many_alerts("node_down", "node {} is down", 1)};
  const RecordEvents op = compare_alerts(state, partial.alerts, partial, 0).op;
  ASSERT_EQ(op.events.size(), 2u);
  EXPECT_EQ(op.events[0].topic.kind, "node_down");
  EXPECT_TRUE(op.events[1].topic.text.contains("may still hold"));
  EXPECT_EQ(op.alerts->size(), kMaxRaisedAlerts);
  EXPECT_EQ(op.alerts->front().topic.kind, "node_down");

  const RecordEvents later = compare_alerts(state, old, {.alerts = old, .is_complete = true}, 0).op;
  EXPECT_EQ(later.alerts->size(), kMaxAlertsOfKind + 1);
  EXPECT_TRUE(later.events.front().topic.text.contains("may still hold"));
}

TEST(Growth, IsThatOfTheUsedSpace) {
  std::vector<Sample> samples;
  for (u64 hour = 0; hour < 12; ++hour) {
    EXPECT_EQ(growth_per_day(samples).has_value(), hour > 6);
    const u64 total = hour < 8 ? 1000000_GiB : 2000000_GiB;  // nodes are added
    samples.push_back(
        {static_cast<i64>(1'800'000'000 + hour * 3600), {total, total - 500000_GiB - hour * 1_GiB}});
  }
  EXPECT_NEAR(growth_per_day(samples).value_or(0), static_cast<double>(24_GiB), 1e3);
}

TEST(Golden, Events) {
  wire::GoldenLines lines("events.txt");
  lines.check<Event>("Event");
  lines.check<Topology>("Topology");
  lines.check<AlertsRow>("AlertsRow");
  lines.check<SilencesRow>("SilencesRow");
  lines.check<SampleRow>("SampleRow");
  lines.check<ChannelState>("ChannelState");
  lines.check<RecordUsage>("RecordUsage");
  lines.check_with_reply<ReadUsage>("ReadUsage");
  lines.check_with_reply<ReadEventState>("ReadEventState");
  lines.check_with_reply<RecordEvents>("RecordEvents");
  lines.check_with_reply<ReadEvents>("ReadEvents");
  lines.check_with_reply<AddSilence>("AddSilence");
  lines.check<RemoveSilence>("RemoveSilence");
  lines.check_with_reply<ReadChannel>("ReadChannel");
  lines.check_with_reply<UpdateChannel>("UpdateChannel");
  lines.check<AddSample>("AddSample");
  lines.check_with_reply<ReadSamples>("ReadSamples");
}

}  // namespace
}  // namespace claudefs::events
