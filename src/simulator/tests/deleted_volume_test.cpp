// Goal: no call reports a deleted volume as a missing inode. Method: a simulated node.
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace deleted_volume_test {

TEST(DeletedVolume, is_reported_before_the_next_keep_alive) {
  FileRig rig({.servers = 1, .clients = 0, .shards = 1});
  ASSERT_TRUE(rig.run(rig.files().create_volume("gone", {})));
  rig.mount("gone");
  const InodeId absent{rig.root().value ^ 0x5a5a5a};
  const auto error = [&] { return rig.run(rig.files().get_attributes(absent)).error().text; };
  EXPECT_TRUE(error().ends_with("is gone"));
  ASSERT_TRUE(rig.call({}, meta::DeleteVolume{"gone", true}));
  EXPECT_EQ(error(), "the volume 'gone' was deleted; unmount it");
}

}  // namespace deleted_volume_test
}  // namespace claudefs::simulator
