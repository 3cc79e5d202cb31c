#include "client/site_identity.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

// `sync` protects its source only where a volume counts as paired.
TEST(SiteIdentity, a_volume_counts_as_paired_while_its_cluster_does_not_answer) {
  FileRig rig({.servers = 1, .shards = 1});
  const auto is_paired = [&] {
    return rig.run(client::identify_site(rig.machines.back().mount.get())).is_paired;
  };
  EXPECT_EQ(is_paired(), false);
  rig.world.isolate("mount1");
  EXPECT_EQ(is_paired(), true);
  rig.world.heal();
  EXPECT_EQ(is_paired(), false);
}

}  // namespace
}  // namespace claudefs::simulator
