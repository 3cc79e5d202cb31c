// Goal: no path walk uses a renamed dentry that has become stale, however late its invalidation runs.
// Method: the requests that Linux sends, on a device that delays invalidations, beside a second client.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

class RenamedDentryTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    FuseSessionTest::SetUp();
    other_ = cluster_.mount(node_);
    ASSERT_TRUE(sim::run(world_, node_, other_->start()).value());
    fuse_mkdir_in in{};
    in.mode = 0777;
    shared_ = ask(FUSE_MKDIR, FUSE_ROOT_ID, bytes_of(in) + name("shared")).as<fuse_entry_out>().nodeid;
    world_.run_for(2s);
    ASSERT_TRUE(is_absent(shared_, "remote"));
    const client::NewNode remote{.parent = InodeId{shared_}, .name = "remote"};
    ASSERT_TRUE(sim::run(world_, node_, other_->make_directory(remote)).value());
    create("result");
    ASSERT_EQ(lookup("result").entry_valid, 1u);
  }
  void TearDown() override {
    world_.run_for(wire_.notice_takes);
    wire_.notice_takes = {};
    EXPECT_TRUE(sim::run(world_, node_, other_->stop()).has_value());
    FuseSessionTest::TearDown();
  }
  fuse_entry_out lookup(const std::string& file) {
    return ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(file)).as<fuse_entry_out>();
  }
  void rename(u64 parent, const std::string& from, u64 new_parent, const std::string& to) {
    ASSERT_EQ(ask(FUSE_RENAME, parent, bytes_of(fuse_rename_in{new_parent}) + name(from) + name(to)).error,
              0);
  }
  void publish(runtime::Duration invalidation_takes) {
    wire_.notices.clear();
    wire_.notice_takes = invalidation_takes;
    rename(FUSE_ROOT_ID, "result", shared_, "job");
  }
  void consume(const std::string& file) {
    const InodeId shared{shared_};
    ASSERT_TRUE(sim::run(world_, node_, other_->rename({shared, file, shared, "consumed"})).value());
  }
  // Returns how long the permission check of the shared directory takes.
  runtime::Duration walk() {
    const runtime::Instant began = world_.now();
    EXPECT_EQ(ask(FUSE_GETATTR, shared_, bytes_of(fuse_getattr_in{})).error, 0);
    return world_.now() - began;
  }
  bool is_invalidated(const std::string& file) const {
    return std::ranges::any_of(wire_.notices, [&](const Answer& notice) {
      return notice.error == int{FUSE_NOTIFY_INVAL_ENTRY} && notice.body.ends_with(name(file));
    });
  }

  std::unique_ptr<client::FileSystem> other_;
  u64 shared_ = 0;
};

TEST_F(RenamedDentryTest, AWalkWaitsForTheLateInvalidationOfAStaleName) {
  publish(500ms);
  consume("job");
  EXPECT_LE(walk(), 510ms);
  EXPECT_TRUE(is_invalidated("job"));
}

TEST_F(RenamedDentryTest, SoDoesALaterWalkOfAnotherThread) {
  publish(500ms);
  walk();
  consume("job");
  ++thread_;
  walk();
  EXPECT_TRUE(is_invalidated("job"));
}

TEST_F(RenamedDentryTest, NoWalkCanUseCachedAttributesOfTheDirectory) {
  publish(500ms);
  const fuse_entry_out entry = lookup("shared");
  EXPECT_EQ(entry.attr_valid + entry.attr_valid_nsec, 0u);
  world_.run_for(600ms);
  EXPECT_TRUE(std::ranges::any_of(wire_.notices, [&](const Answer& notice) {
    return notice.error == int{FUSE_NOTIFY_INVAL_INODE} &&
           notice.as<fuse_notify_inval_inode_out>().ino == shared_;
  }));
  EXPECT_NE(lookup("shared").attr_valid, 0u);
}

TEST_F(RenamedDentryTest, TheInvalidationFollowsASecondRename) {
  publish(500ms);
  rename(shared_, "job", shared_, "ready");
  EXPECT_LT(walk(), 30ms);
  consume("ready");
  walk();
  EXPECT_TRUE(is_invalidated("ready"));
}

TEST_F(RenamedDentryTest, ALockHolderDoesNotWaitForAValidOrLocallyRemovedName) {
  publish(10s);
  ++thread_;
  EXPECT_LT(walk(), 5ms);
  ASSERT_EQ(ask(FUSE_UNLINK, shared_, name("job")).error, 0);
  EXPECT_LT(walk(), 5ms);
}

TEST_F(RenamedDentryTest, ALockHolderWaitsOnceForAStaleNameToExpire) {
  publish(10s);
  consume("job");
  ++thread_;
  const runtime::Duration waited = walk();
  EXPECT_GT(waited, 990ms);
  EXPECT_LT(waited, 1100ms);
  for (const runtime::Duration pause : {0s, 61s}) {
    world_.run_for(pause);
    const std::string file = fmt::format("next-{}", pause.count());
    create(file);
    lookup(file);
    rename(FUSE_ROOT_ID, file, FUSE_ROOT_ID, "next");
    wire_.notice_takes = {};
    ASSERT_TRUE(sim::run(world_, node_, other_->unlink(meta::kRootInode, "next", {})).value());
    EXPECT_EQ(is_invalidated("next"), pause != 0s) << "the name is cached again only after the back-off";
  }
}

TEST_F(RenamedDentryTest, AHandoverWaitsForTheInvalidation) {
  publish(500ms);
  ASSERT_TRUE(sim::run(world_, node_, session_->hand_over()).value());
  EXPECT_TRUE(is_invalidated("job"));
  session_->take_back();
}

TEST_F(RenamedDentryTest, ARenameUnderALeaseInvalidatesNoName) {
  rename(FUSE_ROOT_ID, "result", FUSE_ROOT_ID, "kept");
  world_.run_for(10ms);
  EXPECT_FALSE(is_invalidated("kept"));
}

}  // namespace
}  // namespace claudefs::access::fuse
