// Goal: no read or lock proceeds because a wait for the kernel's size or pages has taken long.
// Method: the test plays the kernel, and the threads through which the session calls its own mount.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

constexpr u32 kOwnThread = 99;

// All threads of one kind end together.
struct Threads {
  int started = 0;
  bool have_ended = false;
  client::Refresh outcome = client::Refresh::applied;
};

struct FakeCaller final : MountCaller {
  explicit FakeCaller(Threads& kind) : threads(kind) { ++threads.started; }
  u32 thread() const override { return kOwnThread; }
  bool has_ended() const override { return threads.have_ended; }
  bool has_reached_mount() const override { return true; }
  client::Refresh outcome() const override { return threads.outcome; }
  Threads& threads;
};

class CoherentReadsTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    options_.probe = [this] { return std::make_unique<FakeCaller>(probes_); };
    options_.refresh = [this](u64, u32) { return std::make_unique<FakeCaller>(refreshes_); };
    options_.lock_inode = [this](u64, u32) { return std::make_unique<FakeCaller>(inode_locks_); };
    options_.system_call_of = [this](u32) { return system_call_; };
    FuseSessionTest::SetUp();
    other_ = cluster_.mount(node_);
    ASSERT_TRUE(sim::run(world_, node_, other_->start()).value());
    file_ = create("shared");
    ASSERT_EQ(write(file_, 0, "one").error, 0);
    ASSERT_EQ(read(file_, 0, 4096).body, "one");
  }
  void TearDown() override {
    EXPECT_TRUE(sim::run(world_, node_, other_->stop()).has_value());
    FuseSessionTest::TearDown();
  }
  void resize_remotely(u64 size) {
    ASSERT_TRUE(sim::run(world_, node_, other_->set_attributes(InodeId{file_.node}, {.size = size})).value());
  }
  void extend() { resize_remotely(6); }
  void truncate() { resize_remotely(1); }
  u64 begin_read() {
    const fuse_getattr_in in{.getattr_flags = FUSE_GETATTR_FH, .fh = file_.handle};
    return post(FUSE_GETATTR, file_.node, bytes_of(in));
  }
  u64 begin_lock(u32 opcode) {
    const fuse_lk_in in{.fh = file_.handle, .owner = 1, .lk = {.end = 9, .type = F_RDLCK}};
    return post(opcode, file_.node, bytes_of(in));
  }
  u64 begin_inode_lock() { return post(FUSE_REMOVEXATTR, file_.node, name(kInodeLockXattr)); }
  void finish_probe(u32 seen_as) {
    world_.run_for(10ms);
    ASSERT_EQ(probes_.started, 1);
    const u32 program = std::exchange(thread_, seen_as);
    ask(FUSE_STATFS, FUSE_ROOT_ID, "");
    thread_ = program;
    probes_.have_ended = true;
  }
  void expect_passed_on(u64 request, Threads& threads) {
    ASSERT_FALSE(answered(request, 100ms));
    const Result<KernelState> state = sim::run(world_, node_, session_->hand_over()).value();
    ASSERT_TRUE(state);
    EXPECT_EQ(state->waiting.size(), 1u);
    session_->take_back();
    EXPECT_FALSE(answered(request, 100ms));
    threads.have_ended = true;
    ASSERT_TRUE(answered(request, 100ms));
    EXPECT_EQ(wire_.answers[request].error, 0);
  }

  std::unique_ptr<client::FileSystem> other_;
  Created file_{};
  Threads probes_, refreshes_, inode_locks_;
  SystemCall system_call_ = SystemCall::read;
};

TEST_F(CoherentReadsTest, ReadsAndLocksWaitAsLongAsAnEarlierWrite) {
  extend();
  const std::vector requests{begin_read(), begin_lock(FUSE_SETLK), begin_lock(FUSE_SETLKW)};
  finish_probe(kOwnThread);
  for (const u64 request : requests) EXPECT_FALSE(answered(request, 20s));
  inode_locks_.have_ended = true;
  for (const u64 request : requests) EXPECT_TRUE(answered(request, 100ms));
  EXPECT_EQ(inode_locks_.started, 1);
}

TEST_F(CoherentReadsTest, AKilledReaderStopsWaiting) {
  extend();
  const u64 request = begin_read();
  finish_probe(kOwnThread);
  killed_ = thread_;
  ASSERT_TRUE(answered(request));
  EXPECT_EQ(wire_.answers[request].error, -EINTR);
}

TEST_F(CoherentReadsTest, ASeekDoesNotWaitForItsOwnLock) {
  system_call_ = SystemCall::seek;
  extend();
  const u64 request = begin_read();
  finish_probe(kOwnThread);
  EXPECT_TRUE(answered(request, 100ms));
}

// The thread with that number in /proc is another one, and the caller may be in `lseek`.
TEST_F(CoherentReadsTest, InAnotherPidNamespaceOnlyLocksWait) {
  extend();
  const u64 request = begin_read();
  finish_probe(kOwnThread + 1);
  EXPECT_TRUE(answered(request, 100ms));
  EXPECT_FALSE(answered(begin_lock(FUSE_SETLK), 20s));
  inode_locks_.have_ended = true;
}

TEST_F(CoherentReadsTest, AReadOfATruncatedFileWaitsForTheRootButAStatDoesNot) {
  truncate();
  const u64 request = begin_read();
  EXPECT_FALSE(answered(request, 20s));
  EXPECT_TRUE(answered(post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})), 100ms));
  EXPECT_EQ(refreshes_.started, 1);
  finish_probe(kOwnThread);
  inode_locks_.have_ended = true;
  EXPECT_FALSE(answered(request, 1500ms));
  refreshes_.have_ended = true;
  ASSERT_TRUE(answered(request, 100ms));
  EXPECT_EQ(wire_.answers[request].as<fuse_attr_out>().attr.size, 1u);
  EXPECT_EQ(refreshes_.started, 2);
}

TEST_F(CoherentReadsTest, ARefreshThatLinuxIgnoresIsRepeatedWithTheInodeLocked) {
  system_call_ = SystemCall::other;
  refreshes_ = {.have_ended = true, .outcome = client::Refresh::ignored};
  truncate();
  const std::vector requests{begin_read(), begin_lock(FUSE_SETLK)};
  finish_probe(kOwnThread);
  for (const u64 request : requests) EXPECT_FALSE(answered(request, 5s));
  EXPECT_LT(refreshes_.started, 250);
  EXPECT_LE(inode_locks_.started, 2);
  refreshes_ = {};
  const u64 lock = begin_inode_lock();
  EXPECT_FALSE(answered(lock, 500ms));
  refreshes_.have_ended = true;
  EXPECT_TRUE(answered(lock, 100ms));
  inode_locks_.have_ended = true;
  for (const u64 request : requests) EXPECT_TRUE(answered(request, 200ms));
}

TEST_F(CoherentReadsTest, AReadWaitsForAnAppendThatMayRestoreTheOldSize) {
  refreshes_.have_ended = true;
  truncate();
  const u64 request = begin_read();
  finish_probe(kOwnThread);
  EXPECT_FALSE(answered(request, 5s));
  refreshes_.started = 0;
  EXPECT_TRUE(answered(begin_inode_lock(), 100ms));
  EXPECT_EQ(refreshes_.started, 1);
  inode_locks_.have_ended = true;
  EXPECT_TRUE(answered(request, 100ms));
}

TEST_F(CoherentReadsTest, LaterTruncationsDoNotStarveARead) {
  refreshes_ = {.have_ended = true, .outcome = client::Refresh::ignored};
  truncate();
  const u64 request = begin_read();
  finish_probe(kOwnThread);
  EXPECT_FALSE(answered(request, 1s));
  refreshes_.outcome = client::Refresh::applied;
  ASSERT_TRUE(answered(begin_inode_lock(), 100ms));
  refreshes_.outcome = client::Refresh::ignored;
  resize_remotely(0);
  inode_locks_.have_ended = true;
  EXPECT_TRUE(answered(request, 1s));
}

TEST_F(CoherentReadsTest, APermissionCheckWaitsUntilTheKernelHasTheNewMode) {
  ASSERT_TRUE(sim::run(world_, node_, other_->set_attributes(InodeId{file_.node}, {.mode = 0600})).value());
  const u64 request = post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
  EXPECT_FALSE(answered(request, 20s));
  finish_probe(kOwnThread);
  refreshes_.have_ended = true;
  EXPECT_TRUE(answered(request, 100ms));
  EXPECT_EQ(refreshes_.started, 2);
}

TEST_F(CoherentReadsTest, AnOpenNeedsNoRefreshIfItsThreadHasSeenTheNewMode) {
  refreshes_.have_ended = true;
  const auto refreshes_after = [&](u16 mode, const std::vector<u32>& checking_threads) {
    ask(FUSE_RELEASE, file_.node, bytes_of(fuse_release_in{.fh = file_.handle}));
    EXPECT_TRUE(sim::run(world_, node_, other_->set_attributes(InodeId{file_.node}, {.mode = mode})).value());
    world_.run_for(2s);
    refreshes_.started = 0;
    for (const u32 thread : checking_threads) {
      thread_ = thread;
      ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
    }
    thread_ = checking_threads.front();
    file_.handle = ask(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{})).as<fuse_open_out>().fh;
    EXPECT_TRUE(answered(begin_read()));
    return refreshes_.started;
  };
  EXPECT_EQ(refreshes_after(0600, {7}), 0);
  EXPECT_EQ(refreshes_after(0660, {7, 8}), 1);
  EXPECT_EQ(refreshes_after(0664, {0}), 1);
}

// The probe that follows a timeout asks for the root's attributes, so that request must not wait for it.
TEST_F(CoherentReadsTest, TheNewModeOfABusyRootIsRefreshedButNotAwaited) {
  const InodeId root = fs_->volume().root;
  ask(FUSE_GETATTR, FUSE_ROOT_ID, bytes_of(fuse_getattr_in{}));
  ASSERT_TRUE(sim::run(world_, node_, other_->set_attributes(root, {.mode = 0700})).value());
  fs_->give_uncached_attributes(root);  // as a reply that was under way would
  const u64 request = post(FUSE_GETATTR, FUSE_ROOT_ID, bytes_of(fuse_getattr_in{}));
  EXPECT_FALSE(answered(request, 500ms));
  EXPECT_TRUE(answered(request, 1s));
  EXPECT_EQ(refreshes_.started, 1);
  EXPECT_EQ(probes_.started, 1);
}

TEST_F(CoherentReadsTest, NoRecallVoidsAReplyWithNewPermissions) {
  const fuse_mkdir_in in{.mode = 0755};
  const u64 node = ask(FUSE_MKDIR, FUSE_ROOT_ID, bytes_of(in) + name("d")).as<fuse_entry_out>().nodeid;
  const auto is_cached = [&] {
    return ask(FUSE_GETATTR, node, bytes_of(fuse_getattr_in{})).as<fuse_attr_out>().attr_valid != 0;
  };
  ASSERT_TRUE(sim::run(world_, node_, other_->set_attributes(InodeId{node}, {.mode = 0700})).value());
  world_.run_for(2s);
  EXPECT_FALSE(is_cached());
  EXPECT_FALSE(is_cached());
  wire_.notices.clear();
  const client::AttributeChange touch{.modified = meta::Time{1, 0}};
  ASSERT_TRUE(sim::run(world_, node_, other_->set_attributes(InodeId{node}, touch)).value());
  EXPECT_TRUE(wire_.notices.empty());
  world_.run_for(2s);
  EXPECT_TRUE(is_cached());
  ASSERT_EQ(ask(FUSE_SETATTR, node, bytes_of(fuse_setattr_in{.valid = FATTR_MODE, .mode = 0750})).error, 0);
  EXPECT_TRUE(is_cached());
}

TEST_F(CoherentReadsTest, AnotherPidNamespaceEndsTheRefreshes) {
  truncate();
  const u64 request = begin_read();
  EXPECT_FALSE(answered(request, 2s));
  finish_probe(kOwnThread + 1);
  EXPECT_TRUE(answered(request, 100ms));
  EXPECT_EQ(refreshes_.started, 1);
}

TEST_F(CoherentReadsTest, AHandoverPassesOnAReadThatWaitsForWrites) {
  extend();
  const u64 request = begin_read();
  finish_probe(kOwnThread);
  expect_passed_on(request, inode_locks_);
}

TEST_F(CoherentReadsTest, AHandoverPassesOnALockThatWaitsForWrites) {
  extend();
  expect_passed_on(begin_lock(FUSE_SETLK), inode_locks_);
}

TEST_F(CoherentReadsTest, AHandoverPassesOnAReadThatWaitsForARefresh) {
  inode_locks_.have_ended = true;
  extend();
  const u64 first = begin_read();
  finish_probe(kOwnThread);
  ASSERT_TRUE(answered(first, 100ms));
  truncate();
  expect_passed_on(begin_read(), refreshes_);
}

}  // namespace
}  // namespace claudefs::access::fuse
