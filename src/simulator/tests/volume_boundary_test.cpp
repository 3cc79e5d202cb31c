// Goal: a mount never sees an inode of another volume, also if the shard first hears of it during the
// request.
#include "simulator/tests/four_shards.h"

namespace claudefs::simulator {
namespace {

using VolumeBoundary = FourShards;

TEST_F(VolumeBoundary, holds_for_inodes_whose_creation_is_not_yet_committed) {
  ASSERT_EQ(send(ShardId{0}, meta::CreateVolume{"foreign"}), Errc::ok);
  ExtraMachine foreign;
  foreign.start(cluster.world(), "foreign");
  foreign.mount =
      on(foreign, mount_at(foreign.node, cluster.mount_settings("foreign", client::NameSync::sync)));
  client::FileSystem& files = fast.mount->files();
  for (int i = 0; i < 20; ++i) {
    const client::NewNode node{.parent = meta::kRootInode, .name = std::to_string(i), .mode = 0755};
    const InodeId directory = on(fast, files.make_directory(node)).value().id;
    const InodeId file = on(fast, files.make_node({.parent = directory, .name = "file"})).value().id;
    EXPECT_FALSE(on(foreign, foreign.mount->files().get_attributes(i % 2 == 0 ? file : directory))) << i;
  }
  foreign.crash();
}

}  // namespace
}  // namespace claudefs::simulator
