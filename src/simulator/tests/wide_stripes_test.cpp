// Goal: wide stripes cost little space and few calls, and follow a cluster that grows, shrinks and fails.
// Method: 11 to 24 simulated servers.
#include "data/census.h"
#include "data/layouts.h"
#include "meta/data_path.h"
#include "meta/nodes.h"
#include "meta/remove_node.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace wide_stripes_test {

using namespace std::chrono_literals;
using Layouts = std::set<std::string>;

struct Rig : FileRig {
  explicit Rig(u32 servers, ClusterOptions options = {}) : FileRig(shaped(servers, std::move(options))) {}
  static ClusterOptions shaped(u32 servers, ClusterOptions options) {
    options.servers = servers;
    options.clients = 0;
    options.shards = 1;
    return options;
  }
  // With the cache of a real mount, on which readahead depends.
  void remount() {
    client::ClusterMount::Settings settings = cluster.mount_settings(meta::kDefaultVolumeName);
    settings.chunks.cache_bytes = 64_MiB;
    ExtraMachine& machine = machines.emplace_back();
    machine.start(world, "mount" + std::to_string(machines.size()));
    machine.mount = run(mount_at(machine.node, std::move(settings)));
  }
  // `between` runs after each MiB, with the bytes written so far.
  void stream(const std::string& name, const Buffer& content, const std::function<void(u64)>& between = {}) {
    client::OpenFlags flags;
    flags.write = true;
    const client::HandleId file =
        run(files().create_file({.parent = root(), .name = name, .mode = 0644}, flags)).value().handle;
    for (u64 at = 0; at < content.size(); at += 1_MiB) {
      ASSERT_TRUE(run(files().write(file, at, content.slice(at, 1_MiB))));
      if (between) between(at + 1_MiB);
    }
    EXPECT_TRUE(run(files().fsync(file)));
    EXPECT_TRUE(run(files().release(file)));
  }
  bool streams_back(const std::string& name, const Buffer& content) {
    remount();
    const client::HandleId file = run(files().open(find(name).value().id, {})).value().handle;
    for (u64 at = 0; at < content.size(); at += 1_MiB)
      if (Buffer::join(run(files().read(file, at, 1_MiB)).value().pieces) != content.slice(at, 1_MiB))
        return false;
    return run(files().release(file)).has_value();
  }
  u64 calls() { return machines.back().mount->rpc_stats().calls_made; }
  u64 raw_bytes() {
    u64 sum = 0;
    for (const auto& server : cluster.servers()) sum += server->node->shards().used_bytes();
    return sum;
  }
  u64 node_bytes() { return leader().node->membership().map().nodes[leader().number].stats.shard_bytes_max; }
  u64 percent_full() { return 100 * raw_bytes() / cluster.servers().size() / node_bytes(); }
  void fill_to(u64 percent) {
    for (int file = 0; percent_full() < percent && !::testing::Test::HasFailure(); ++file) {
      stream(std::to_string(file), noise_for(std::to_string(file), 7_MiB));
      write(fmt::format("{} short", file), noise_for(fmt::format("{} short", file), 1_MiB));
      world.run_for(200ms);
    }
  }
  Server& leader() {
    return **std::ranges::find_if(cluster.servers(),
                                  [](const auto& server) { return server->serves() && server->leads({}); });
  }
  std::vector<data::SegmentRecord> segments() {
    std::vector<data::SegmentRecord> all =
        data::take_index_census(cluster.machine(leader(), {})->reader()).segments;
    std::erase_if(all, [](const data::SegmentRecord& each) { return each.live_bytes <= 0; });
    return all;
  }
  Layouts layouts(u64 least_length = 3_MiB) {
    Layouts out;
    for (const data::SegmentRecord& each : segments())
      if (each.length >= least_length)
        out.insert(fmt::format("{}+{}", each.layout.data_shards, each.layout.parity_shards));
    return out;
  }
  data::StorageSummaryReply summary() {
    const cluster::ClusterMap map = leader().node->membership().map();
    const auto total = static_cast<u16>(map.nodes.size() - map.draining.size());
    return call({}, data::StorageSummary{.up = map.up(), .nodes_total = total}).value();
  }
  // Metadata and short segments survive only two failures, so these spare them a third.
  void crash_holders(const data::SegmentRecord& segment, std::size_t count) {
    const std::vector<NodeId> voters = leader().node->raft().status({}).voters;
    const std::vector<data::SegmentRecord> all = segments();
    std::set<NodeId> crashed;
    for (const NodeId node : segment.nodes) {
      const auto would_lose = [&](const data::SegmentRecord& other) {
        return std::ranges::count_if(other.nodes, [&](NodeId its) {
                 return its == node || crashed.contains(its);
               }) > other.layout.parity_shards;
      };
      if (count == 0 || std::ranges::count(voters, node) != 0 || std::ranges::any_of(all, would_lose))
        continue;
      crashed.insert(node);
      cluster.crash_server(*cluster.servers()[node.value - 1]);
      --count;
    }
    ASSERT_EQ(count, 0u);
  }
};

TEST(WideStripes, a_stream_at_16_2_takes_little_space_and_few_calls) {
  constexpr u64 kMiB = 192;
  Rig rig(18);
  ASSERT_TRUE(rig.call({}, meta::SetRedundancy{meta::kDefaultVolumeName, {16, 2}}));
  rig.world.run_for(2s);
  for (const runtime::Duration pause : {0ms, 10ms}) {
    const std::string name = fmt::format("every {} ms", pause / 1ms);
    SCOPED_TRACE(name);
    const Buffer content = noise_for(name, kMiB << 20);
    rig.remount();
    const u64 raw = rig.raw_bytes(), calls = rig.calls();
    rig.stream(name, content, [&](u64) { rig.world.run_for(pause); });
    EXPECT_LE(rig.calls() - calls, 3 * kMiB);
    EXPECT_LE(rig.raw_bytes() - raw, content.size() * 115 / 100);
    EXPECT_TRUE(rig.streams_back(name, content));
    EXPECT_LE(rig.calls(), 2 * kMiB);
  }
  rig.write("short", noise_for("short", 300_KiB));
  rig.world.run_for(10s);
  EXPECT_TRUE(rig.layouts(0).contains("4+2"));
  EXPECT_EQ(rig.summary().degraded + rig.summary().repair_bytes + rig.summary().restripe_bytes, 0u);
}

TEST(WideStripes, a_grown_cluster_frees_what_it_announces) {
  Rig rig(11);
  const Buffer content = noise_for("file", 15_MiB);
  rig.stream("file", content);
  rig.write("short", noise_for("short", 1_MiB));
  rig.world.run_for(5s);
  EXPECT_EQ(rig.layouts(0), Layouts{"4+2"});
  EXPECT_EQ(rig.summary().restripe_bytes, 0u);
  const u64 raw = rig.raw_bytes();
  // Nothing is rewritten while a node is down.
  Server& down = *rig.cluster.servers()[rig.leader().number == 10 ? 9 : 10];
  rig.cluster.crash_server(down);
  rig.world.run_for(10s);
  rig.cluster.add_server();
  rig.world.run_for(25s);
  const data::StorageSummaryReply before = rig.summary();
  EXPECT_GT(before.restripe_bytes, 14_MiB);
  EXPECT_LT(before.restripe_bytes, 16_MiB);
  EXPECT_EQ(rig.layouts(0), Layouts{"4+2"});
  rig.cluster.start_server(down);
  rig.world.run_for(40s);
  EXPECT_EQ(rig.layouts(), Layouts{"8+2"});
  EXPECT_EQ(rig.summary().restripe_bytes + rig.summary().degraded, 0u);
  EXPECT_NEAR(static_cast<double>(raw - rig.raw_bytes()), static_cast<double>(before.restripe_frees),
              400_KiB);
  EXPECT_TRUE(rig.streams_back("file", content));
}

TEST(WideStripes, an_upgraded_cluster_widens_only_when_its_operator_chooses) {
  Rig rig(12, {.older_servers = 0xfff});
  const Buffer old = noise_for("old", 8_MiB), content = noise_for("new", 8_MiB);
  rig.stream("old", old);
  EXPECT_FALSE(rig.call({}, meta::SetDataPath{meta::kLargeDataLevel}));
  for (const auto& server : rig.cluster.servers()) {
    server->reads = store::kNewestFormat;
    rig.cluster.restart_server(*server);
  }
  rig.world.run_for(1min);
  rig.remount();
  rig.stream("new", content);
  rig.world.run_for(10s);
  EXPECT_EQ(rig.layouts(0), Layouts{"4+2"});
  EXPECT_EQ(rig.layouts(data::kSmallSegmentMax + 1), Layouts{});
  ASSERT_TRUE(rig.call({}, meta::SetDataPath{meta::kLargeDataLevel}));
  rig.world.run_for(20s);
  EXPECT_EQ(rig.layouts(1536_KiB), Layouts{"8+2"});
  EXPECT_TRUE(rig.streams_back("old", old));
  EXPECT_TRUE(rig.streams_back("new", content));
}

TEST(WideStripes, of_24_nodes_three_fail_during_a_write_and_then_three_more) {
  Rig rig(24);
  const Buffer first = noise_for("first", 14_MiB), second = noise_for("second", 28_MiB);
  rig.stream("first", first);
  rig.world.run_for(2s);
  rig.stream("second", second, [&](u64 written) {
    if (written == 14_MiB) rig.crash_holders(rig.segments().front(), 3);
  });
  EXPECT_TRUE(rig.streams_back("first", first));
  rig.world.run_for(90s);
  EXPECT_EQ(rig.layouts(), Layouts{"16+3"});
  EXPECT_EQ(rig.summary().degraded + rig.summary().at_risk, 0u);
  rig.crash_holders(rig.segments().front(), 3);
  rig.write("third", noise_for("third", 4_MiB));
  rig.world.run_for(90s);
  EXPECT_TRUE(rig.layouts().contains("8+3"));
  EXPECT_GE(rig.summary().failures_survived, 2);
  EXPECT_TRUE(rig.streams_back("first", first));
  EXPECT_TRUE(rig.streams_back("second", second));
}

TEST(WideStripes, one_lost_strip_of_three_spare_ones_is_rebuilt) {
  Rig rig(24);
  rig.stream("file", noise_for("file", 4_MiB));
  rig.world.run_for(2s);
  rig.crash_holders(rig.segments().front(), 1);
  rig.world.run_for(80s);
  EXPECT_EQ(rig.summary().failures_survived, 3);
}

TEST(WideStripes, a_shrunk_cluster_narrows_and_a_long_segment_gains_parity) {
  Rig rig(18, {.fast_devices = true, .raw_servers = 0x15555});
  ASSERT_TRUE(rig.call({}, meta::SetRedundancy{meta::kDefaultVolumeName, {16, 2}}));
  rig.world.run_for(2s);
  const Buffer content = noise_for("file", 14_MiB);
  rig.stream("file", content);
  for (u16 node = 18; node > 15; --node)
    ASSERT_TRUE(rig.call({}, meta::DrainNode{NodeId{node}, true, false}));
  rig.world.run_for(30s);
  EXPECT_EQ(rig.layouts(), Layouts{"13+2"});
  ASSERT_TRUE(rig.call({}, meta::SetRedundancy{meta::kDefaultVolumeName, {1, 3}}));
  rig.world.run_for(2s);
  rig.stream("copy", content);
  rig.world.run_for(30s);
  EXPECT_EQ(rig.layouts(5_MiB), Layouts{"2+3"}) << "one strip would be too long";
  EXPECT_TRUE(rig.streams_back("file", content));
}

TEST(WideStripes, a_drain_keeps_the_stripes_that_still_fit) {
  Rig rig(12);
  const Buffer content = noise_for("file", 15_MiB);
  rig.stream("file", content);
  const NodeId drained = rig.segments().front().nodes.front();
  ASSERT_TRUE(rig.call({}, meta::DrainNode{drained, true, false}));
  rig.world.run_for(30s);
  EXPECT_EQ(rig.layouts(), Layouts{"8+2"});
  for (const data::SegmentRecord& each : rig.segments())
    EXPECT_EQ(std::ranges::count(each.nodes, drained), 0);
  EXPECT_TRUE(rig.streams_back("file", content));
}

TEST(WideStripes, a_rebuild_uses_other_racks_when_its_own_is_full) {
  Rig rig(15, {.racks = 5, .server_bytes = 64_MiB});
  rig.fill_to(72);
  ASSERT_TRUE(rig.layouts().contains("8+2"));
  rig.crash_holders(rig.segments().front(), 1);
  rig.world.run_for(4min);
  EXPECT_EQ(rig.summary().degraded + rig.summary().at_risk, 0u);
}

// With hardly any narrow stripes, balancing cannot make room in that rack afterwards.
TEST(WideStripes, a_rebuild_does_not_fill_the_rest_of_its_rack) {
  Rig rig(15, {.racks = 5, .server_bytes = 64_MiB});
  for (int file = 0; rig.percent_full() < 68 && !HasFailure(); ++file) {
    rig.stream(std::to_string(file), noise_for(std::to_string(file), 8_MiB));
    rig.world.run_for(200ms);
  }
  rig.crash_holders(rig.segments().front(), 1);
  rig.world.run_for(4min);
  EXPECT_EQ(rig.summary().degraded + rig.summary().at_risk, 0u);
  for (const auto& server : rig.cluster.servers())
    if (server->serves()) EXPECT_LT(server->node->shards().used_bytes(), rig.node_bytes() * 9 / 10);
}

TEST(WideStripes, balancing_does_not_fill_the_rest_of_a_failed_rack) {
  Rig rig(15, {.racks = 5, .server_bytes = 64_MiB});
  for (int file = 0; rig.percent_full() < 66; ++file)
    rig.write(std::to_string(file), noise_for(std::to_string(file), 1_MiB));
  rig.crash_holders(rig.segments().front(), 1);
  rig.world.run_for(4min);
  for (const auto& server : rig.cluster.servers())
    if (server->serves()) EXPECT_LT(server->node->shards().used_bytes(), rig.node_bytes() * 9 / 10);
}

TEST(WideStripes, a_drain_is_refused_if_narrower_stripes_would_not_fit) {
  Rig rig(12, {.server_bytes = 64_MiB});
  rig.fill_to(62);
  rig.world.run_for(10s);
  for (u16 node = 12; node > 10; --node)
    ASSERT_TRUE(rig.call({}, meta::DrainNode{NodeId{node}, true, false}));
  const auto last = rig.call({}, meta::DrainNode{NodeId{10}, true, false});
  ASSERT_FALSE(last);
  EXPECT_TRUE(last.error().text.contains("narrower")) << last.error().text;
  rig.cluster.crash_server(*rig.cluster.servers()[9]);
  rig.world.run_for(20s);
  const auto failed = rig.call({}, meta::DrainNode{NodeId{10}, true, false});
  EXPECT_TRUE(failed) << failed.error().text;
}

TEST(WideStripes, a_drain_that_narrows_stripes_counts_on_eviction) {
  Rig rig(12, {.server_bytes = 64_MiB, .tier = data::TierPace{.store_after = 10s}});
  rig.fill_to(62);
  rig.world.run_for(1min);
  for (u16 node = 12; node > 9; --node) ASSERT_TRUE(rig.call({}, meta::DrainNode{NodeId{node}, true, false}));
  rig.world.run_for(3min);
  for (const data::SegmentRecord& each : rig.segments()) EXPECT_LE(each.nodes.size(), 6u);
}

TEST(WideStripes, a_drain_that_narrows_stripes_ends_if_it_was_accepted) {
  Rig rig(12, {.server_bytes = 64_MiB});
  rig.fill_to(52);
  rig.world.run_for(10s);
  for (u16 node = 12; node > 9; --node) ASSERT_TRUE(rig.call({}, meta::DrainNode{NodeId{node}, true, false}));
  rig.world.run_for(3min);
  EXPECT_EQ(rig.layouts(), Layouts{"4+2"});
}

TEST(WideStripes, a_mount_with_old_records_reads_flash_while_the_store_is_out) {
  Rig rig(11, {.tier = data::TierPace{.store_after = 10s}});
  const Buffer content = noise_for("file", 15_MiB);
  rig.stream("file", content);
  rig.world.run_for(40s);
  ASSERT_GE(rig.summary().stored_bytes, content.size());
  rig.remount();
  const client::HandleId file = rig.run(rig.files().open(rig.find("file").value().id, {})).value().handle;
  const auto read_pages_from = [&](u64 first) {
    for (u64 at = first; at < content.size(); at += 2_MiB)
      EXPECT_EQ(Buffer::join(rig.run(rig.files().read(file, at, 4_KiB)).value().pieces),
                content.slice(at, 4_KiB));
  };
  read_pages_from(512_KiB);
  rig.cluster.add_server();
  rig.world.run_for(65s);
  ASSERT_EQ(rig.layouts(), Layouts{"8+2"});
  rig.cluster.store()->go_out(10min);
  const runtime::Instant began = rig.world.now();
  read_pages_from(1536_KiB);
  EXPECT_LT(rig.world.now() - began, 1s);
}

TEST(WideStripes, compaction_leaves_those_that_would_grow) {
  Rig rig(12);
  rig.stream("file", noise_for("file", 7_MiB));
  rig.world.run_for(2s);
  ASSERT_TRUE(rig.call({}, meta::DrainNode{NodeId{12}, true, false}));
  client::AttributeChange truncate;
  truncate.size = 6_MiB + 200_KiB;
  ASSERT_TRUE(rig.run(rig.files().set_attributes(rig.find("file").value().id, truncate)));
  rig.world.run_for(5min);
  EXPECT_EQ(rig.layouts(), Layouts{"8+2"});
}

TEST(WideStripes, new_racks_narrow_stripes_only_while_there_is_room) {
  Rig rig(12, {.server_bytes = 64_MiB});
  rig.fill_to(82);
  for (u16 i = 0; i < 12; ++i) {
    const std::string address = rig.leader().node->membership().map().nodes[i].address;
    ASSERT_TRUE(rig.call({}, meta::AddNode{address, fmt::format("rack{}", i % 3)}));
  }
  rig.world.run_for(3min);
  EXPECT_EQ(rig.layouts(), (Layouts{"4+2", "8+2"}));
  EXPECT_LE(rig.percent_full(), data::kPlannedFill + 1);
}

TEST(WideStripes, compaction_keeps_them_wide) {
  Rig rig(12);
  rig.stream("file", noise_for("file", 7_MiB));
  rig.world.run_for(2s);
  const SegmentId before = rig.segments().front().id;
  client::AttributeChange truncate;
  truncate.size = 5_MiB;
  ASSERT_TRUE(rig.run(rig.files().set_attributes(rig.find("file").value().id, truncate)));
  for (int i = 0; i < 60 && rig.segments().front().id == before; ++i) rig.world.run_for(5s);
  EXPECT_NE(rig.segments().front().id, before);
  EXPECT_EQ(rig.layouts(4_MiB), Layouts{"8+2"});
}

TEST(WideStripes, large_segments_fit_into_objects_and_are_read_from_there) {
  Rig rig(12, {.tier = data::TierPace{.store_after = 10s, .evict_above = 0, .evict_to = 0}});
  const Buffer content = noise_for("file", 72_MiB);
  rig.stream("file", content);
  rig.world.run_for(90s);
  EXPECT_GE(rig.summary().blobs, 2u);
  EXPECT_GE(rig.summary().away_bytes, content.size());
  EXPECT_TRUE(rig.streams_back("file", content));
}

}  // namespace wide_stripes_test
}  // namespace claudefs::simulator
