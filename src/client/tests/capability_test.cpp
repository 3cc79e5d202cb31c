// Goal: no write leaves a file its capability, though the kernel does not remove it before a write past its
// pages. Method: two clients of a simulated cluster give the capability at different moments.
#include "client/tests/leases_fixture.h"
#include "meta/acl.h"

namespace claudefs::client::testing {
namespace {

struct CapabilityTest : LeasesTest {
  static OpenFlags past_cache() {
    OpenFlags flags = writing();
    flags.past_cache = true;
    return flags;
  }
  void give(SharedCluster::Client& at) {
    ASSERT_TRUE(
        cluster.run(at, at.fs->set_xattr(file.inode.id, name, Buffer::zeros(20), meta::XattrMode::set, {})));
  }
  bool has_it() { return cluster.run(b, b.fs->get_xattr(file.inode.id, name, {})).has_value(); }

  const std::string name{meta::kCapability};
  const Opened file = cluster.run(a, a.fs->create_file(node("program"), past_cache())).value();
};

TEST_F(CapabilityTest, a_write_removes_it_whichever_client_gave_it) {
  for (SharedCluster::Client* giver : {&b, &a, &b}) {
    give(*giver);
    ASSERT_TRUE(write(a, file.handle, 0, "other code"));
    EXPECT_FALSE(has_it());
  }
}

// tar and package managers give it before they close the file.
TEST_F(CapabilityTest, it_stays_when_it_is_given_after_the_last_write) {
  ASSERT_TRUE(write(a, file.handle, 0, "code"));
  give(a);
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)));
  EXPECT_TRUE(has_it());
}

TEST_F(CapabilityTest, writes_to_a_file_without_one_ask_nothing) {
  ASSERT_TRUE(write(a, file.handle, 0, "code"));
  cluster.world.run_for(std::chrono::seconds(3));
  const u64 before = cluster.requests;
  for (u64 at = 0; at < 100; ++at) ASSERT_TRUE(write(a, file.handle, at, "x"));
  EXPECT_EQ(cluster.requests, before);
}

}  // namespace
}  // namespace claudefs::client::testing
