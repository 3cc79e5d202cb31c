// A client that is fenced, and has not heard of it yet, shows nothing of what it has lost.
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

// `a` has written "late and long" and is fenced, but no keep-alive tells it so. Then `b` has written "new".
class FencedUnawareTest : public LeasesTest {
 protected:
  void SetUp() override {
    file = create(a, "f");
    ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)).has_value());
    ASSERT_TRUE(write(a, file.handle, 0, "late and long").has_value());
    cluster.loses_keep_alives = true;
    cluster.world.run_for(15s);
    (void)create(b, "g");  // under a new session
    const HandleId there = open(b, file.inode.id, writing());
    ASSERT_TRUE(write(b, there, 0, "new").has_value());
    ASSERT_TRUE(cluster.run(b, b.fs->fsync(there)).has_value());
    cluster.world.run_for(15s);  // b's lease is gone too, so none is in a's way
    ASSERT_EQ(a.fs->lease_stats().sessions_lost, 0u);
  }
  void TearDown() override {
    EXPECT_FALSE(cluster.run(a, a.fs->fsync(file.handle)).has_value()) << "the loss is not reported";
  }
  Opened file;
};

TEST_F(FencedUnawareTest, a_read_shows_no_lost_bytes) { EXPECT_EQ(read(a, file.handle), "new"); }

TEST_F(FencedUnawareTest, a_stat_shows_no_lost_size) { EXPECT_EQ(size_of(a, file.inode.id), 3u); }

TEST_F(FencedUnawareTest, a_lookup_shows_no_lost_size) {
  const Result<Inode> found = cluster.run(a, a.fs->lookup(meta::kRootInode, "f"));
  ASSERT_TRUE(found.has_value());
  EXPECT_EQ(found->size, 3u);
}

TEST_F(FencedUnawareTest, an_open_shows_no_lost_size) {
  const Result<Opened> again = cluster.run(a, a.fs->open(file.inode.id, reading()));
  ASSERT_TRUE(again.has_value());
  EXPECT_EQ(again->inode.size, 3u);
}

}  // namespace
}  // namespace claudefs::client::testing
