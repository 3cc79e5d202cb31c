// Goal: what the kernel concludes from its caches stays right when another mount renames or chowns a file.
// Method: the requests that Linux sends, with the other mount's change between them.
#include "access/fuse/detail/negotiate.h"
#include "access/fuse/detail/newer.h"
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

class RemoteChangeTest : public FuseSessionTest {
 protected:
  RemoteChangeTest() { kernel_checks_permissions_ = true; }
  int lookup(const std::string& file) { return -ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(file)).error; }
  // These bypass the FUSE session, as a change by another mount does.
  void rename_remotely(const std::string& from, const std::string& to) {
    ASSERT_TRUE(sim::run(world_, node_, fs_->rename({meta::kRootInode, from, meta::kRootInode, to})).value());
  }
  void chown_remotely(u64 node, u32 uid) {
    ASSERT_TRUE(sim::run(world_, node_, fs_->set_attributes(InodeId{node}, {.uid = uid})).value());
  }
  int set_mode(u64 node, u32 mode) {
    fuse_setattr_in in{};
    in.valid = FATTR_MODE;
    in.mode = mode;
    return -ask(FUSE_SETATTR, node, bytes_of(in)).error;
  }
};

TEST_F(RemoteChangeTest, ARenameThatLostRestartsOnce) {
  create("x");
  ASSERT_EQ(lookup("x"), 0);
  rename_remotely("x", "y");
  world_.run_for(2s);
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, ARenameFromACachedSourceRestarts) {
  create("x");
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, RevalidatingTheTargetDoesNotUseUpTheRestart) {
  create("x");
  create("y");
  ASSERT_EQ(lookup("x"), 0);
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, HardLinksAndOldRenamesRestartNothing) {
  const InodeId file{create("x").node};
  world_.run_for(2s);
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), 0);
  ASSERT_TRUE(sim::run(world_, node_, fs_->link(file, meta::kRootInode, "z", {})).value());
  EXPECT_EQ(lookup("z"), 0);
}

TEST_F(RemoteChangeTest, OnlyACheckAgainstTheCurrentOwnerCounts) {
  for (const u32 uid : {1000u, detail::kNoCallerId}) {
    uid_ = 1000;
    const std::string file = std::to_string(uid);
    const u64 node = create(file).node;
    uid_ = uid;
    chown_remotely(node, 2000);
    EXPECT_EQ(set_mode(node, 04755), ESTALE);
    ASSERT_EQ(lookup(file), 0);
    ++thread_;
    EXPECT_EQ(set_mode(node, 04755), ESTALE) << "it may have been checked before the other thread's lookup";
    EXPECT_EQ(set_mode(node, 04755), 0) << "the kernel has allowed it, so the caller has CAP_FOWNER";
  }
}

TEST(FuseNegotiation, AsksForSyncfsAndIdmapOnlyWhereOffered) {
  fuse_init_in in{.major = 7, .minor = 47, .flags = detail::kInitExtended, .flags2 = ~u32{0}};
  const auto flags = [&](const SessionOptions& options) {
    const fuse_init_out out = detail::negotiate(in, options).value();
    return u64{out.flags2} << 32 | out.flags;
  };
  EXPECT_EQ(flags({}), 1ULL << 44 | 1ULL << 30);
  in.minor = 46;
  EXPECT_EQ(flags({.allow_idmap = true}), 1ULL << 40 | 1ULL << 30);
  in.flags2 = 0;
  EXPECT_EQ(flags({.allow_idmap = true}), 0u);
}

TEST(FuseNegotiation, CountsInTheKernelsPages) {
  EXPECT_EQ(detail::negotiate({.major = 7, .minor = 42}, {.page_bytes = 64 << 10})->max_pages, 16);
}

}  // namespace
}  // namespace claudefs::access::fuse
