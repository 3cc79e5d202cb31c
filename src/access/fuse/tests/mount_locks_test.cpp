// Goal: before a mount says that a lock is still held, it has seen every close that the kernel has queued.
#include "access/fuse/detail/mount_locks.h"
#include "access/fuse/failover.h"
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace mount_locks_test {

class MountLocksTest : public FuseSessionTest {
 protected:
  Created lock_and_flush() {
    const Created file = create("f");
    const fuse_lk_in lock{.fh = file.handle, .owner = 1, .lk = {.type = F_WRLCK}, .lk_flags = FUSE_LK_FLOCK};
    EXPECT_EQ(ask(FUSE_SETLK, file.node, bytes_of(lock)).error, 0);
    EXPECT_EQ(ask(FUSE_FLUSH, file.node, bytes_of(fuse_flush_in{.fh = file.handle, .lock_owner = 2})).error,
              0);
    return file;
  }
  static runtime::Task<void> finish_closes(net::Channel* mount, InodeId file, std::optional<bool>* out) {
    *out = (co_await mount->call(meta::FinishCloses::kMethod, wire::encode(meta::FinishCloses{file}), {}, 1s))
               .has_value();
  }
  void ask_for_closes(Created file) {
    scope_.spawn(finish_closes(cluster_.connections.front().get(), InodeId{file.node}, &finished_));
  }
  std::optional<bool> finished_;
};

TEST_F(MountLocksTest, AQueuedCloseIsFinishedFirst) {
  const Created file = lock_and_flush();
  cluster_.router.delay = 100ms;
  ask_for_closes(file);
  post(FUSE_RELEASE, file.node, bytes_of(fuse_release_in{.fh = file.handle}));
  EXPECT_FALSE(world_.run_until([&] { return finished_.has_value(); }, 50ms));
  ASSERT_TRUE(world_.run_until([&] { return finished_.has_value(); }, 1s));
  EXPECT_TRUE(*finished_);
}

TEST_F(MountLocksTest, ACloseMayWaitBehindBackgroundRequests) {
  const Created file = lock_and_flush();
  std::vector<Created> others;
  for (int i = 0; i < kMaxBackgroundRequests; ++i) {
    others.push_back(create(fmt::format("other{}", i)));
    ASSERT_EQ(write(others.back(), 0, "dirty").error, 0);
  }
  cluster_.router.silent = true;
  for (const Created other : others)
    post(FUSE_RELEASE, other.node, bytes_of(fuse_release_in{.fh = other.handle}));
  ask_for_closes(file);
  EXPECT_FALSE(world_.run_until([&] { return finished_.has_value(); }, 300ms));
  cluster_.router.silent = false;
  ASSERT_TRUE(world_.run_until([&] { return finished_.has_value(); }, 1s));
  EXPECT_TRUE(*finished_);
}

class FailoverLocksTest : public MountLocksTest {
 protected:
  void SetUp() override {
    fs_ = cluster_.mount(node_);
    ASSERT_TRUE(sim::run(world_, node_, fs_->start()).value());
    session_ = FailoverSession::create(node_, std::make_unique<testing::FakeDevice>(wire_), 0, *fs_, {});
    scope_.spawn(serve());
    initialise();
  }
};

TEST_F(FailoverLocksTest, TheMarkerPassesTheProxy) {
  Created file = lock_and_flush();
  file.node = sim::run(world_, node_, fs_->lookup(meta::kRootInode, "f")).value()->id.value;
  ask_for_closes(file);
  ASSERT_TRUE(world_.run_until([&] { return finished_.has_value(); }, 100ms));
  EXPECT_TRUE(*finished_);
}

}  // namespace mount_locks_test
}  // namespace claudefs::access::fuse
