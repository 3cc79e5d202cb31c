// The limit on the number of leases. A cluster would take minutes to grant so many, so the grants are made
// up.
#include "client/detail/leases/lease_cache.h"

#include <gtest/gtest.h>

#include "sim/node.h"
#include "sim/world.h"

namespace claudefs::client {
namespace {

TEST(LeaseCacheTest, idle_leases_are_given_back_though_many_open_files_lie_before_them) {
  constexpr u64 kLimit = 200'000;
  constexpr u64 kOpen = 10'000;  // more than the cache looks at after one answer
  sim::World world(1);
  sim::Node& node = world.add_node("client");
  const Options options;
  runtime::Event stopping(node.executor());
  runtime::Scope scope(node.executor());
  const Common common{node, options, stopping, scope};
  LeaseClock clock(node.executor());
  const ShardLeaders leaders(node);
  LeaseCache leases(common, clock, leaders, [](InodeId inode) { return inode.value <= kOpen; });

  u64 granted = 0;
  std::size_t most = 0;
  while (granted < kLimit + 20'000) {
    cluster::LeaseGrants grants;
    grants.term = Term{1};
    grants.sequence = granted + 1;
    for (int i = 0; i < 100; ++i) grants.leases.push_back({InodeId{++granted}, LeaseMode::read});
    leases.end_request(leases.begin_request(), grants);
    most = std::max(most, leases.size());
  }

  EXPECT_LT(most, kLimit + 1000);
  const std::vector<meta::KeepAlive::Release> released = leases.take_released(granted);
  EXPECT_EQ(released.size() + leases.size(), granted) << "the leader must hear of each lease that is dropped";
  EXPECT_TRUE(std::ranges::none_of(released, [](const auto& one) { return one.inode.value <= kOpen; }));
}

}  // namespace
}  // namespace claudefs::client
