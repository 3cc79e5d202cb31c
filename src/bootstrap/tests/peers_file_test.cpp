// Goal: the peers file leads to the nodes that have joined, and never to another cluster.
#include "bootstrap/peers_file.h"

#include <unistd.h>

#include <gtest/gtest.h>

namespace claudefs::bootstrap {
namespace {

struct PeersFile : ::testing::Test {
  void TearDown() override { ::unlink(peers_file_of(path).c_str()); }
  std::vector<std::string> peers_of(net::ClusterId cluster) const {
    cluster::ClusterSpec spec;
    spec.id = cluster;
    read_peers_file(path, spec);
    return spec.others;
  }
  const std::string path = ::testing::TempDir() + "cluster.toml." + std::to_string(::getpid());
};

TEST_F(PeersFile, FollowsTheJoinedNodesOfItsOwnCluster) {
  const net::ClusterId own{std::byte{1}}, other{std::byte{2}};
  EXPECT_TRUE(peers_of(own).empty());
  cluster::NodeMap map;
  map.nodes = {{.address = "founder:7700", .founder = true, .joined = true},
               {.address = "invited:7700"},
               {.address = "third:7700", .joined = true},
               {.address = "fourth:7700", .joined = true}};
  ASSERT_TRUE(write_peers_file(path, own, map));
  EXPECT_EQ(peers_of(own), (std::vector<std::string>{"third:7700", "fourth:7700"}));
  EXPECT_TRUE(peers_of(other).empty());
  map.nodes.pop_back();
  ASSERT_TRUE(write_peers_file(path, own, map));
  EXPECT_EQ(peers_of(own), std::vector<std::string>{"third:7700"});
}

}  // namespace
}  // namespace claudefs::bootstrap
