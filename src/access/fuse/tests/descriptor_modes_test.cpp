// Goal: each policy and kernel gets the descriptors that docs/architecture/kernel.md lists.
#include "access/fuse/detail/newer.h"
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

class DescriptorModeTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    FuseSessionTest::SetUp();
    const Created file = create("idle");
    idle_ = file.node;
    ASSERT_EQ(ask(FUSE_RELEASE, idle_, bytes_of(fuse_release_in{.fh = file.handle})).error, 0);
    written_ = create("written").node;
    world_.run_for(10s);
  }
  bool is_direct(u64 node, u32 flags) {
    const auto out = ask(FUSE_OPEN, node, bytes_of(fuse_open_in{.flags = flags})).as<fuse_open_out>();
    EXPECT_EQ(ask(FUSE_RELEASE, node, bytes_of(fuse_release_in{.fh = out.fh})).error, 0);
    return (out.open_flags & FOPEN_DIRECT_IO) != 0;
  }
  std::string direct_descriptors(PageCache use) {
    page_cache_ = use;
    std::string out;
    if (is_direct(idle_, O_RDONLY)) out += "reader ";
    if (is_direct(written_, O_RDONLY)) out += "follower ";
    if (is_direct(written_, O_RDONLY | detail::kRunFlag)) out += "program ";
    if (is_direct(written_, O_RDONLY | O_DIRECT)) out += "O_DIRECT-reader ";
    if (is_direct(written_, O_RDWR)) out += "O_RDWR ";
    if (is_direct(written_, O_RDWR | O_DIRECT)) out += "O_DIRECT-writer ";
    if (is_direct(written_, O_WRONLY)) out += "O_WRONLY";
    return out;
  }
  u64 idle_ = 0, written_ = 0;
};

TEST_F(DescriptorModeTest, FollowThePolicy) {
  EXPECT_TRUE(session_->stats().maps_direct_descriptors);
  EXPECT_EQ(direct_descriptors(PageCache::readers), "follower O_RDWR O_DIRECT-writer O_WRONLY");
  EXPECT_EQ(direct_descriptors(PageCache::mappings), "reader follower O_RDWR O_DIRECT-writer O_WRONLY");
  EXPECT_EQ(direct_descriptors(PageCache::all), "O_DIRECT-writer O_WRONLY");
}

TEST_F(DescriptorModeTest, StayMappableOnAKernelWithoutTheFlag) {
  offered_flags2_ &= ~detail::kDirectIoAllowMmap;
  initialise();
  EXPECT_FALSE(session_->stats().maps_direct_descriptors);
  for (const PageCache use : {PageCache::readers, PageCache::mappings, PageCache::all})
    EXPECT_EQ(direct_descriptors(use), "O_WRONLY");
}

// Enterprise kernels have it with an old version of the protocol.
TEST_F(DescriptorModeTest, DependOnTheFlagAndNotOnTheVersion) {
  initialise(36);
  EXPECT_TRUE(is_direct(idle_, O_RDWR));
}

TEST_F(DescriptorModeTest, AreDirectForAReaderWhileAnotherMountWrites) {
  write_remotely(idle_, 0, "new");
  EXPECT_TRUE(is_direct(idle_, O_RDONLY));
  world_.run_for(10s);
  EXPECT_FALSE(is_direct(idle_, O_RDONLY));
}

}  // namespace
}  // namespace claudefs::access::fuse
