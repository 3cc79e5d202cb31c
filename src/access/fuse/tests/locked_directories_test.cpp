// Goal: a recall need not wait for a directory's lock, and is not answered while the kernel trusts a name.
// Method: the test plays the kernel and the threads that walk. tests/cluster/test_locks.py has real ones.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace locked_directories_test {

struct Walk {
  std::vector<std::string> path;
  u32 thread = 0;
  bool has_ended = false;
};

struct Walker final : MountCaller {
  explicit Walker(const Walk& its) : walk(its) {}
  u32 thread() const override { return walk.thread; }
  bool has_ended() const override { return walk.has_ended; }
  const Walk& walk;
};

class LockedDirectoryTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    options_.walk_to = [this](std::vector<std::string> path) {
      const u32 thread = 1000 + static_cast<u32>(walks_.size());
      return std::make_unique<Walker>(walks_.emplace_back(std::move(path), thread));
    };
    FuseSessionTest::SetUp();
    for (const char* file : {"first", "own", "theirs"}) {
      create(file);
      ASSERT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(file)).as<fuse_entry_out>().entry_valid, 1u);
    }
    ASSERT_EQ(ask(FUSE_UNLINK, FUSE_ROOT_ID, name("first")).error, 0);
    other_mount();
  }
  void TearDown() override {
    world_.run_for(3s);
    FuseSessionTest::TearDown();
  }
  // An unlink holds the lock for 2 s, so no invalidation ends.
  void lock_directory() {
    wire_.entry_notice_takes = 2s;
    const runtime::Duration usual = std::exchange(cluster_.router.delay, 2s);
    post(FUSE_UNLINK, FUSE_ROOT_ID, name("own"));
    world_.run_for(1ms);
    cluster_.router.delay = usual;
  }
  runtime::Task<void> unlink_theirs() {
    EXPECT_TRUE(co_await other_->unlink(meta::kRootInode, "theirs", {}).result());
    is_unlinked_ = true;
  }
  void unlink_remotely() {
    scope_.spawn(unlink_theirs());
    world_.run_for(100ms);
  }
  // The requests of Linux for a name that it has cached.
  void revalidate(const Walk& walk) {
    thread_ = walk.thread;
    EXPECT_EQ(ask(FUSE_GETATTR, FUSE_ROOT_ID, bytes_of(fuse_getattr_in{})).error, -ESTALE);
    EXPECT_EQ(ask(FUSE_GETATTR, FUSE_ROOT_ID, bytes_of(fuse_getattr_in{})).error, 0);
    EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(walk.path.back())).error, 0);
  }
  bool is_unlinked_within(runtime::Duration time) {
    return world_.run_until([this] { return is_unlinked_; }, time);
  }

  std::deque<Walk> walks_;
  bool is_unlinked_ = false;
};

TEST_F(LockedDirectoryTest, TheRecallIsAnsweredWhenEachNameIsRevalidated) {
  lock_directory();
  unlink_remotely();
  ASSERT_EQ(walks_.size(), 2u);
  EXPECT_EQ(walks_[0].path, std::vector<std::string>{"own"});
  EXPECT_EQ(walks_[1].path, std::vector<std::string>{"theirs"});
  EXPECT_EQ(ask(FUSE_GETATTR, FUSE_ROOT_ID, bytes_of(fuse_getattr_in{})).error, 0);  // of a program
  for (Walk& walk : walks_) {
    revalidate(walk);
    EXPECT_FALSE(is_unlinked_within(100ms));
    walk.has_ended = true;
  }
  EXPECT_TRUE(is_unlinked_within(100ms));
}

TEST_F(LockedDirectoryTest, AWalkThatMissesItsNameLeavesItToExpire) {
  lock_directory();
  unlink_remotely();
  for (Walk& walk : walks_) walk.has_ended = true;
  EXPECT_FALSE(is_unlinked_within(500ms));
  EXPECT_TRUE(is_unlinked_within(1s));
}

TEST_F(LockedDirectoryTest, ANegativeDentryIsLeftToExpire) {
  ASSERT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("absent")).as<fuse_entry_out>().entry_valid, 1u);
  lock_directory();
  unlink_remotely();
  for (Walk& walk : walks_) {
    revalidate(walk);
    walk.has_ended = true;
  }
  EXPECT_FALSE(is_unlinked_within(500ms));
  EXPECT_TRUE(is_unlinked_within(1s));
}

TEST_F(LockedDirectoryTest, NobodyWalksUnlessARequestHasTheLock) {
  wire_.entry_notice_takes = 200ms;
  unlink_remotely();
  EXPECT_TRUE(is_unlinked_within(300ms));
  EXPECT_TRUE(walks_.empty());
}

}  // namespace locked_directories_test
}  // namespace claudefs::access::fuse
