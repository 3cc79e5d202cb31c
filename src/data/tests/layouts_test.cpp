// Goal: layouts follow the cluster's size, racks and room, and the segment's length. Method: made-up maps.
#include "data/layouts.h"

#include <gtest/gtest.h>

#include "data/capacity.h"
#include "data/detail/segments/segment_reader.h"
#include "meta/data_path.h"
#include "net/rpc.h"

namespace claudefs::data {
namespace layouts_test {

cluster::ClusterMap map_of(u16 nodes, u16 racks = 0) {
  cluster::ClusterMap map;
  map.min_client_level = meta::kLargeDataLevel;
  for (u16 i = 0; i < nodes; ++i) {
    cluster::NodeView& node = map.nodes.emplace_back();
    node.id = NodeId{static_cast<u16>(i + 1)};
    node.state = cluster::NodeState::up;
    node.stats.shard_bytes_max = map.shard_bytes_allowed.emplace_back(1024_GiB);
    map.racks.push_back(racks == 0 ? "" : std::to_string(i % racks));
  }
  return map;
}
std::string text(std::optional<Layout> layout) {
  return layout ? fmt::format("{}+{}", layout->data_shards, layout->parity_shards) : "none";
}
std::string target(const cluster::ClusterMap& map, u64 length = kSegmentMax, Redundancy wanted = {}) {
  return text(LayoutPolicy(map).target(wanted, length));
}

TEST(Layouts, WidenWithTheCluster) {
  for (const auto& [nodes, layout, mib] : {std::tuple<u16, std::string, u64>{1, "1+0", 2},
                                           {5, "2+1", 2},
                                           {11, "4+2", 4},
                                           {12, "8+2", 8},
                                           {23, "8+2", 8},
                                           {24, "16+3", 15}}) {
    EXPECT_EQ(target(map_of(nodes)), layout);
    EXPECT_EQ(LayoutPolicy(map_of(nodes)).segment_bytes(), mib << 20) << nodes;
  }
  EXPECT_LT(kSegmentMax + 64_KiB, net::Limits().frame_bytes_max);
  EXPECT_NEAR(static_cast<double>(capacity_of(map_of(38)).total_bytes) / 1024_GiB, 32, 0.01);
}

TEST(Layouts, StayAsReleasedWhileOlderClientsAreAdmitted) {
  cluster::ClusterMap map = map_of(30);
  map.min_client_level = meta::kDataPathLevel;
  EXPECT_EQ(target(map), "4+2");
  EXPECT_EQ(target(map, 1, {16, 2}), "16+2");
  EXPECT_EQ(LayoutPolicy(map).segment_bytes({16, 2}), 2_MiB);
}

TEST(Layouts, ShortSegmentsAreNarrowerAndKeepTheParityThatTheirVolumeWants) {
  const cluster::ClusterMap map = map_of(24);
  EXPECT_EQ(target(map, 3_MiB), "16+3");
  EXPECT_EQ(target(map, 3_MiB - 1), "8+3");
  EXPECT_EQ(target(map, 1_MiB), "4+2");
  EXPECT_EQ(target(map, 2_MiB, {16, 2}), "8+2");
  EXPECT_EQ(target(map, 1, {16, 4}), "4+4");
  EXPECT_EQ(target(map, kSegmentMax, {1, 2}), "1+2");
  EXPECT_EQ(target(map, 1, {16, 0}), "16+0");
}

TEST(Layouts, NarrowAsNodesFail) {
  const cluster::ClusterMap map = map_of(24);
  for (const auto& [living, layout] : {std::pair<std::size_t, std::string>{19, "16+3"},
                                       {18, "8+3"},
                                       {10, "4+2"},
                                       {5, "4+1"},  // 2+1 would have too long strips
                                       {2, "1+1"},
                                       {1, "none"}}) {
    std::vector<NodeId> nodes = map.up();
    nodes.resize(living);
    EXPECT_EQ(text(LayoutPolicy(map).choose({}, kSegmentMax, nodes)), layout);
  }
}

TEST(Layouts, CountNeitherDrainedNorSmallNodesAndAvoidFullOnes) {
  cluster::ClusterMap map = map_of(12);
  map.draining = {NodeId{1}};
  EXPECT_EQ(target(map), "4+2");
  map.draining.clear();
  map.shard_bytes_allowed[0] = 100_GiB;
  EXPECT_EQ(target(map), "4+2");
  map = map_of(12);
  for (const std::size_t full : {0, 1}) map.nodes[full].stats.shard_bytes = 1024_GiB;
  const Stripe stripe = *LayoutPolicy(map).place(SegmentId{1}, {}, 8_MiB, map.up());
  EXPECT_EQ(text(stripe.layout), "8+2");
  EXPECT_EQ(std::ranges::min(stripe.nodes), NodeId{3});
  map.nodes[2].stats.shard_bytes = 1024_GiB;
  EXPECT_EQ(text(LayoutPolicy(map).choose({}, 8_MiB, map.up())), "4+2");
}

TEST(Layouts, StayNarrowIfWideOnesWouldLeaveLargeNodesEmpty) {
  for (const auto& [large, times, layout] : {std::tuple<std::size_t, u64, std::string>{4, 3, "4+2"},
                                             {4, 2, "4+2"},
                                             {1, 2, "8+2"},
                                             {11, 2, "8+2"}}) {
    cluster::ClusterMap map = map_of(12);
    for (std::size_t i = 0; i < large; ++i) map.shard_bytes_allowed[i] *= times;
    EXPECT_EQ(target(map), layout) << large << " of " << times;
  }
}

TEST(Layouts, KeepStripsWithinWhatZonedDevicesTake) {
  cluster::ClusterMap map = map_of(24);
  EXPECT_EQ(text(LayoutPolicy(map).choose({1, 3}, kSegmentMax, map.up())), "4+3");
  EXPECT_EQ(LayoutPolicy(map).client_segment_bytes({}), kSegmentMax);
  for (std::size_t i = 2; i < 24; ++i) map.nodes[i].stats.shard_bytes = 1024_GiB - 32_MiB;
  EXPECT_EQ(LayoutPolicy(map).client_segment_bytes({}), kSmallSegmentMax) << "two nodes take it as 1+1";
}

TEST(Layouts, SurviveARackWheneverTheNarrowOneDoes) {
  for (u16 nodes = 12; nodes <= 40; ++nodes)
    for (u16 racks = 3; racks <= 10; ++racks) {
      const cluster::ClusterMap map = map_of(nodes, racks);
      const LayoutPolicy layouts(map);
      for (const LengthClass& each : kLengthClasses) {
        const Stripe stripe = *layouts.place(SegmentId{nodes}, {}, each.length, map.up());
        ASSERT_LE(cluster::most_in_a_rack(stripe.nodes, map.racks_of_nodes()), stripe.layout.parity_shards);
        ASSERT_FALSE(layouts.is_too_wide_for_racks({}, stripe.layout));
      }
    }
  EXPECT_EQ(target(map_of(24, 2)), "16+3");
  EXPECT_EQ(target(map_of(24, 3)), "4+2");
  EXPECT_EQ(target(map_of(24, 4)), "8+3");
  EXPECT_EQ(target(map_of(24, 7)), "16+3");
  EXPECT_EQ(target(map_of(14, 5)), "4+2") << "one rack has no node to rebuild on";
  EXPECT_EQ(target(map_of(15, 5)), "8+2");
  EXPECT_TRUE(LayoutPolicy(map_of(24, 4)).is_too_wide_for_racks({}, {16, 3}));
  EXPECT_FALSE(LayoutPolicy(map_of(24, 4)).is_too_wide_for_racks({16, 3}, {16, 3}));
}

TEST(Layouts, SuspectsAreAllSetsUpToTheParityTheSmallestFirst) {
  EXPECT_EQ(suspects_of(3, 2), (std::vector<ShardMask>{1, 2, 4, 3, 5, 6}));
  EXPECT_EQ(suspects_of(19, 3).size(), 19u + 171 + 969);
  EXPECT_TRUE(suspects_of(4, 0).empty());
  SegmentRecord wide;
  wide.state = SegmentState::sealed;
  wide.layout = {16, 3};
  wide.nodes.resize(19);
  wide.length = 8_MiB;
  EXPECT_EQ(suspects_of(wide, {1_MiB, 128_KiB}).front(), 4u);
  EXPECT_EQ(suspects_of(wide, {1_MiB, 128_KiB}).size(), 1u + 18 + 153);
  EXPECT_EQ(suspects_of(wide, {0, 8_MiB}).size(), 16u + 171 - 3);
}

}  // namespace layouts_test
}  // namespace claudefs::data
