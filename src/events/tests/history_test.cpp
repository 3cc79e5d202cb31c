// Goal: whatever fails, each alert is recorded and sent once, and an outage leaves a trace. Method: recorders
// and notifiers on the servers of a simulated cluster, with alerts that the test switches on and off.
#include "events/history.h"

#include <gtest/gtest.h>

#include "base/log.h"
#include "base/mutant.h"
#include "events/detail/alert_limits.h"
#include "events/notifier.h"
#include "events/recorder.h"
#include "sim/run.h"
#include "simulator/cluster.h"

namespace claudefs::events {
namespace {
using namespace std::chrono_literals;
using runtime::Task;
using simulator::Server;
using Lines = std::vector<std::string>;

std::string line_of(const Event& event) {
  return fmt::format("{} {} {}", name_of(event.type), event.topic.kind, event.topic.node);
}

struct History : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
#ifdef CLAUDEFS_MUTANTS
    if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) Mutant::select(bug);
#endif
    cluster.on_serving([this] {
      for (const auto& each : cluster.servers())
        if (each->serves() && std::exchange(lives[each->number], each->life) != each->life)
          each->scope->spawn(serve(each.get()));
    });
  }
  void start_all() {
    for (const auto& each : cluster.servers()) cluster.start_server(*each);
    world.run_for(30s);
  }
  Server& server(u32 id) { return *cluster.servers()[id - 1]; }
  Server& leader() {
    for (const auto& each : cluster.servers())
      if (each->serves() && each->node->service().leads(kEventsShard)) return *each;
    return server(1);
  }

  Task<void> serve(Server* at) {
    node::Node& node = *at->node;
    const auto router = cluster::Router::create(node.env(), node.rpc(), cluster.mount_settings("").seeds,
                                                {.give_up_after = 3s});
    const Recorder recorder(
        {node.clock().env(), *router, [&node] { return node.service().leads(kEventsShard); },
         [&node] { return node.membership().map(); }, [this] { return observe(); }, load});
    const Notifier notifier({node.clock().env(), *router, node.options().self, Channel::webhook,
                             [] { return true; }, [&node](NodeId id) { return node.membership().is_up(id); },
                             std::bind_front(&History::send, this, at)});
    runtime::Event never(node.env().executor());
    co_await never.wait();
  }
  Task<Result<Observation>> observe() { co_return seen; }
  static Task<Result<LoadRates>> load() { co_return LoadRates{.read_bytes = 100}; }
  Task<Result<void>> send(Server* at, std::vector<Event> batch) {
    co_await at->machine->executor().sleep(4s);
    if (refused.contains(at->number + 1)) co_return fail(Errc::unavailable, "refused");
    for (const Event& event : batch) sent.push_back(line_of(event));
    co_return Result<void>();
  }

  template <class Op>
  Result<typename Op::Reply> call(Op op) {
    return sim::run(world, *leader().machine, leader().node->router().call(kEventsShard, std::move(op)))
        .value();
  }
  Lines recorded(EventFilter filter = {}) {
    const auto events = sim::run(world, *leader().machine,
                                 read_events(leader().node->router(), std::move(filter), UINT64_MAX));
    Lines lines;
    for (const Event& event : events.value().value()) lines.push_back(line_of(event));
    std::ranges::reverse(lines);
    return lines;
  }
  void set_alerts(const Lines& texts) {
    seen.alerts.clear();
    for (const std::string& text : texts) seen.alerts.push_back(topic_of("disk", Severity::warning, text));
    world.run_for(45s);
  }

  Observation seen{.is_complete = true, .figures = {1000, 400}};
  std::set<u32> refused;  // nodes that cannot reach the receiver
  Lines sent;
  std::map<u32, u64> lives;
  simulator::Cluster cluster{{.seed = 5, .clients = 0, .shards = 1}};
  sim::World& world = cluster.world();
};

TEST_F(History, RecordsAndSendsEachAlertOnceWhileLeadersFail) {
  start_all();
  Lines expected;
  for (int round = 0; round < 3; ++round) {
    set_alerts({"node 2 has 5 MiB left"});
    Server& failed = leader();
    cluster.crash_server(failed);
    set_alerts({"node 2 has 4 MiB left"});
    set_alerts({});
    cluster.start_server(failed);
    expected.insert(expected.end(), {"raised disk 2", "cleared disk 2"});
  }
  world.run_for(15s);
  EXPECT_EQ(recorded({.kind = "disk"}), expected);
  EXPECT_EQ(sent, expected);
  EXPECT_EQ(recorded({.kind = "node_down"}).size(), 3u);
  EXPECT_EQ(recorded({.kind = "node_up"}).size(), 3u);
  EXPECT_EQ(recorded({.kind = "outage"}), Lines());
}

TEST_F(History, RetriesOnAnyNodeAndKeepsAlertsThatItCannotObserve) {
  start_all();
  refused = {1, 2, 3};
  set_alerts({"node 2 is full"});
  EXPECT_EQ(sent, Lines());
  refused = {1, 2};
  seen.silent_nodes = {NodeId{2}};
  set_alerts({});
  seen.silent_nodes.clear();
  seen.is_complete = false;
  set_alerts({});
  EXPECT_EQ(sent, Lines{"raised disk 2"});
}

TEST_F(History, MergesTheAlertsOfManyVolumesAndStillSendsOthers) {
  start_all();
  Lines texts;
  for (int volume = 0; volume < 600; ++volume) texts.push_back(fmt::format("the volume 'v{}' fails", volume));
  set_alerts(texts);
  texts.emplace_back("node 3 does not answer");
  set_alerts(texts);
  Lines expected(kMaxAlertsOfKind + 1, "raised disk 0");
  expected.emplace_back("raised disk 3");
  EXPECT_EQ(sent, expected);
  const std::vector<RaisedAlert> raised = call(ReadEventState()).value().alerts;
  ASSERT_EQ(raised.size(), expected.size());
  EXPECT_TRUE(raised[kMaxAlertsOfKind].topic.text.starts_with("590 more"));

  // Neither another order nor another volume changes which ones are separate.
  std::ranges::reverse(texts);
  texts.emplace_back("the volume 'a' fails");
  set_alerts(texts);
  EXPECT_EQ(sent, expected);
  set_alerts({});
  world.run_for(45s);
  EXPECT_EQ(sent.size(), 2 * expected.size());
}

TEST_F(History, SendsAnAlertOnlyIfItOutlastsItsSilence) {
  start_all();
  ASSERT_TRUE(call(AddSilence{{.id = 1, .kind = "disk", .node = NodeId{2}}, 150}));
  set_alerts({"node 2 is full", "node 2 lacks 'a'", "node 3 is full"});
  set_alerts({"node 2 is full", "node 3 is full"});
  EXPECT_EQ(sent, Lines{"raised disk 3"});
  EXPECT_EQ(recorded({.kind = "disk"}).size(), 4u);
  world.run_for(100s);
  EXPECT_EQ(sent, (Lines{"raised disk 3", "raised disk 2"}));
}

TEST_F(History, ShowsOutagesAndReportsALostQuorumWhileItLasts) {
  start_all();
  for (const auto& each : cluster.servers()) cluster.crash_server(*each);
  start_all();
  EXPECT_EQ(sent, Lines{"event outage 0"});
  cluster.crash_server(server(1));
  cluster.crash_server(server(2));
  world.run_for(120s);
  EXPECT_EQ(sent, (Lines{"event outage 0", "raised no_quorum 0"}));
  cluster.start_server(server(1));
  world.run_for(30s);
  EXPECT_EQ(sent, (Lines{"event outage 0", "raised no_quorum 0", "event outage 0"}));
  const auto samples = call(ReadSamples{Series::minutes, 0, INT64_MAX}).value().samples;
  ASSERT_GE(samples.size(), 2u);
  EXPECT_GT(samples.back().time - samples.front().time, 60 * (std::ssize(samples) - 1)) << "a gap";
  EXPECT_EQ(samples.front()[kReadBytes], 100u);
}

TEST_F(History, IsBoundedAndIgnoresARepeatedRequest) {
  start_all();
  RecordEvents op{.events = std::vector<Event>(kKeptEvents + 1, Event{.topic = {"many"}})};
  op.version = call(ReadEventState()).value().head.version;
  ASSERT_TRUE(call(op));
  EXPECT_FALSE(call(op));
  EXPECT_EQ(recorded(), Lines(kKeptEvents, "event many 0"));

  constexpr i64 kDay = 86'400, kStart = 100 * kDay;
  for (const auto& [time, value] :
       {std::pair<i64, u64>(0, 10), {1, 99}, {60, 30}, {kDay, 7}, {31 * kDay + 3600, 8}})
    ASSERT_TRUE(call(AddSample{{kStart + time, {value}}}));
  const auto values = [&](Series series) {
    std::vector<u64> all;
    const ReadSamples::Reply reply = call(ReadSamples{series, kStart, 2 * kStart}).value();
    for (const Sample& sample : reply.samples) all.push_back(sample[kUsableTotal]);
    return all;
  };
  EXPECT_EQ(values(Series::minutes), (std::vector<u64>{30, 7, 8}));
  EXPECT_EQ(values(Series::hours), (std::vector<u64>{20, 7, 8}));
}

TEST_F(History, BeginsOnlyWhenAllNodesKnowIt) {
  server(3).reads = meta::kEventsLevel - 1;
  start_all();
  set_alerts({"node 2 is full"});
  EXPECT_EQ(call(ReadEventState()).error().code, Errc::unsupported);
  EXPECT_EQ(call(AddSilence{{.id = 1}, 60}).error().code, Errc::unsupported);
  EXPECT_EQ(sent, Lines());
}

}  // namespace
}  // namespace claudefs::events
