// Goal: what the kernel concludes from its caches stays right when another mount renames or chowns a file.
// Method: the requests that Linux sends, with the other mount's change between them.
#include "access/fuse/detail/negotiate.h"
#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/rename_races.h"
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
  int lookup_by_other_thread(const std::string& file) {
    world_.run_for(1ms);
    ++thread_;
    begin_path_walk();
    const int error = lookup(file);
    --thread_;
    return error;
  }
  // A remote rename has invalidated the directory's attributes, which the permission check needs.
  void begin_path_walk() { ASSERT_EQ(ask(FUSE_GETATTR, FUSE_ROOT_ID, bytes_of(fuse_getattr_in{})).error, 0); }
  // Unlike create(), leaves the session without a dentry.
  void create_remotely(const std::string& file) {
    const u64 node = create(file).node;
    post(FUSE_FORGET, node, bytes_of(fuse_forget_in{.nlookup = 1}));
    world_.run_for(1ms);
  }
  // Afterwards only this thread's own history tells that it holds the name.
  void lookup_source(const std::string& file) {
    ASSERT_EQ(lookup(file), 0);
    world_.run_for(2s);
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

TEST_F(RemoteChangeTest, ARenameLosesAfterRevalidatingAReplacedTarget) {
  create("x");
  create("y");
  create_remotely("w");
  rename_remotely("w", "y");
  lookup_source("x");
  EXPECT_EQ(lookup("y"), 0);
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, ARenameLosesAfterRevalidatingARemovedTarget) {
  create("x");
  create("y");
  rename_remotely("y", "w");
  lookup_source("x");
  ASSERT_TRUE(is_absent(FUSE_ROOT_ID, "y"));
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, ARenameFromACachedSourceMayStall) {
  create("x");
  world_.run_for(2s);
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, AnIdleThreadKeepsItsRetryAfterAnOldRename) {
  create("x");
  world_.run_for(2s);
  rename_remotely("x", "y");
  begin_path_walk();
  ++thread_;
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, EveryCachedLinkMayBeTheSource) {
  const u64 node = create("a").node;
  for (const char* link : {"x", "z"})
    ASSERT_EQ(ask(FUSE_LINK, FUSE_ROOT_ID, bytes_of(fuse_link_in{node}) + name(link)).error, 0);
  world_.run_for(2s);
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, AnotherThreadRevalidatesTheTarget) {
  create("x");
  create("y");
  lookup_source("x");
  rename_remotely("x", "y");
  ASSERT_EQ(lookup_by_other_thread("y"), 0);
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, AnotherThreadConfirmsAnOldDentryOfTheTarget) {
  create("y");
  world_.run_for(2s);
  rename_remotely("y", "x");
  begin_path_walk();
  lookup_source("x");
  rename_remotely("x", "y");
  ASSERT_EQ(lookup_by_other_thread("y"), 0);
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, AnotherThreadRevalidatesTheCachedSource) {
  create("x");
  rename_remotely("x", "y");
  lookup_by_other_thread("x");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, TwoThreadsLoseWithOneCachedSource) {
  create("x");
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup_by_other_thread("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, AThreadLosesTwoRenamesInARow) {
  create("x");
  create("v");
  rename_remotely("v", "w");
  ASSERT_EQ(lookup("w"), ESTALE);
  ASSERT_TRUE(is_absent(FUSE_ROOT_ID, "v"));
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, ASlowRetryIsNotRestartedAgain) {
  create("x");
  create("v");
  rename_remotely("v", "w");
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  world_.run_for(500ms);
  EXPECT_EQ(lookup("y"), 0);
  EXPECT_EQ(lookup("w"), 0);
}

TEST_F(RemoteChangeTest, ALateReleaseOrALabelReadDoesNotEndTheRename) {
  const Created file = create("x");
  lookup_source("x");
  ask(FUSE_GETXATTR, file.node, bytes_of(fuse_getxattr_in{}) + name("security.selinux"));
  ask(FUSE_RELEASE, file.node, bytes_of(fuse_release_in{.fh = file.handle}));
  rename_remotely("x", "y");
  EXPECT_EQ(lookup("y"), ESTALE);
  EXPECT_EQ(lookup("y"), 0);
}

TEST_F(RemoteChangeTest, ATargetThatIsReplacedWhileItsLookupWaitsIsCheckedAgain) {
  detail::DentryTable dentries;
  detail::RenameRaces races(node_, dentries, true);
  detail::Request request;
  request.header = {.opcode = FUSE_LOOKUP, .pid = thread_};
  request.names = {"y"};
  const detail::RenameRaces::Lookup target{thread_, {request.node(), "y"}, node_.now()};
  client::Inode first;
  first.id = InodeId{7};
  races.begin(request);
  ASSERT_FALSE(races.source_of(target, first));
  races.found(target, InodeId{8});
  EXPECT_TRUE(races.take_recheck(request));
  EXPECT_FALSE(races.take_recheck(request));
}

TEST_F(RemoteChangeTest, HardLinksAndOldRenamesRestartNothing) {
  const InodeId file{create("x").node};
  world_.run_for(2s);
  rename_remotely("x", "y");
  begin_path_walk();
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

TEST_F(RemoteChangeTest, AnOwnerFromBeforeAHandoverIsNotTrusted) {
  uid_ = 1000;
  const u64 node = create("x").node;
  post(FUSE_FORGET, node, bytes_of(fuse_forget_in{.nlookup = 1}));  // a new process knows no owners either
  world_.run_for(1ms);
  chown_remotely(node, 0);
  EXPECT_EQ(set_mode(node, 04755), ESTALE);
}

// The caller's uid is mapped, so the servers deny what the kernel allows.
class StickyRetryTest : public RemoteChangeTest {
 protected:
  static constexpr u32 kOwner = 1000, kStranger = 2000;
  void SetUp() override {
    RemoteChangeTest::SetUp();
    ASSERT_TRUE(sim::run(world_, node_, fs_->set_attributes(meta::kRootInode, {.mode = 01777})).value());
    begin_path_walk();
    uid_ = 3000;
  }
  void make(const std::string& file, u32 owner, bool directory = false) {
    const client::NewNode node{
        .parent = meta::kRootInode, .name = file, .mode = 0700, .caller = {owner, owner, {}}};
    ASSERT_TRUE(
        sim::run(world_, node_, directory ? fs_->make_directory(node) : fs_->make_node(node)).value());
    ASSERT_EQ(lookup(file), 0);
  }
  // Gives a stranger's entry the name `raced` while the privileged retry is in flight.
  void expect_stranger_survives(u32 opcode, u16 kind, const std::string& body, const std::string& raced) {
    make("theirs", kStranger, opcode == FUSE_RMDIR);
    auto& router = cluster_.router;
    const int retry = router.calls[kind] + 3;  // the second attempt only has fresh groups
    const runtime::Duration usual = std::exchange(router.delay, 100ms);
    const u64 unique = post(opcode, FUSE_ROOT_ID, body);
    ASSERT_TRUE(world_.run_until([&] { return router.calls[kind] == retry; }, 10s));
    router.delay = usual;
    rename_remotely("theirs", raced);
    ASSERT_TRUE(answered(unique));
    EXPECT_EQ(wire_.answers[unique].error, -ESTALE);
    EXPECT_EQ(sim::run(world_, node_, fs_->lookup(meta::kRootInode, raced))->value_or(client::Inode()).uid,
              kStranger);
  }
  const std::string x_to_y_ = bytes_of(fuse_rename_in{FUSE_ROOT_ID}) + name("x") + name("y");
};

TEST_F(StickyRetryTest, SucceedsWithoutARace) {
  make("x", kOwner);
  EXPECT_EQ(ask(FUSE_RENAME, FUSE_ROOT_ID, x_to_y_).error, 0);
  make("x", kStranger);
  EXPECT_EQ(ask(FUSE_RENAME, FUSE_ROOT_ID, x_to_y_).error, 0) << "two owners need root";
  EXPECT_EQ(ask(FUSE_UNLINK, FUSE_ROOT_ID, name("y")).error, 0);
  make("d", kOwner, true);
  EXPECT_EQ(ask(FUSE_RMDIR, FUSE_ROOT_ID, name("d")).error, 0);
}

TEST_F(StickyRetryTest, UnlinkSparesAReplacement) {
  make("x", kOwner);
  expect_stranger_survives(FUSE_UNLINK, meta::Unlink::kKind, name("x"), "x");
}

TEST_F(StickyRetryTest, RmdirSparesAReplacement) {
  make("x", kOwner, true);
  expect_stranger_survives(FUSE_RMDIR, meta::RemoveDirectory::kKind, name("x"), "x");
}

TEST_F(StickyRetryTest, RenameSparesAReplacedSource) {
  make("x", kOwner);
  expect_stranger_survives(FUSE_RENAME, meta::Rename::kKind, x_to_y_, "x");
}

TEST_F(StickyRetryTest, RenameSparesANewTarget) {
  make("x", 0);  // so the retry runs as root
  expect_stranger_survives(FUSE_RENAME, meta::Rename::kKind, x_to_y_, "y");
}

TEST(FuseNegotiation, AsksForSyncfsAndIdmapOnlyWhereOffered) {
  fuse_init_in in{.major = 7, .minor = 47, .flags = detail::kInitExtended, .flags2 = ~u32{0}};
  const auto flags = [&](const SessionOptions& options) {
    const fuse_init_out out = detail::negotiate(in, options).value();
    return u64{out.flags2} << 32 | out.flags;
  };
  EXPECT_EQ(flags({}), 1ULL << 44 | 1ULL << 36 | 1ULL << 30);
  in.minor = 46;
  EXPECT_EQ(flags({.allow_idmap = true}), 1ULL << 40 | 1ULL << 36 | 1ULL << 30);
  in.flags2 = 0;
  EXPECT_EQ(flags({.allow_idmap = true}), 0u);
}

TEST(FuseNegotiation, CountsInTheKernelsPages) {
  EXPECT_EQ(detail::negotiate({.major = 7, .minor = 42}, {.page_bytes = 64 << 10})->max_pages, 16);
}

}  // namespace
}  // namespace claudefs::access::fuse
