// Goal: after a lookup of a directory that has moved, only that program's next request waits, and not for
// ever. Method: the test plays the kernel and the thread that walks. tests/posix/moved_elsewhere.py has real
// ones.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

constexpr u32 kWalkerThread = 99;

struct FakeWalker final : MountCaller {
  explicit FakeWalker(const bool* flag) : ended(flag) {}
  u32 thread() const override { return kWalkerThread; }
  bool has_ended() const override { return *ended; }
  const bool* ended;
};

// The kernel holds old/d, which is new/d by now.
class MovedDirectoryTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    options_.walk_to = [this](std::vector<std::string> names) {
      walks_.push_back(std::move(names));
      return std::make_unique<FakeWalker>(&walk_has_ended_);
    };
    FuseSessionTest::SetUp();
    old_ = make(FUSE_ROOT_ID, "old");
    new_ = make(FUSE_ROOT_ID, "new");
    moved_ = make(old_, "d");
    client::RenameRequest rename;
    rename.old_parent = InodeId{old_};
    rename.new_parent = InodeId{new_};
    rename.old_name = rename.new_name = "d";
    ASSERT_TRUE(sim::run(world_, node_, fs_->rename(rename)).value());
  }
  u64 make(u64 parent, const std::string& as) {
    return ask(FUSE_MKDIR, parent, bytes_of(fuse_mkdir_in{0755, 0}) + name(as)).as<fuse_entry_out>().nodeid;
  }
  void look_up() { EXPECT_EQ(ask(FUSE_LOOKUP, new_, name("d")).as<fuse_entry_out>().nodeid, moved_); }
  u64 ask_for_parent() { return post(FUSE_GETATTR, new_, bytes_of(fuse_getattr_in{})); }

  u64 old_ = 0, new_ = 0, moved_ = 0;
  std::vector<std::vector<std::string>> walks_;
  bool walk_has_ended_ = false;
};

TEST_F(MovedDirectoryTest, TheSecondTryWaitsForTheWalk) {
  look_up();
  const u64 second_try = ask_for_parent();
  EXPECT_FALSE(answered(second_try, 100ms));
  EXPECT_EQ(walks_, (std::vector<std::vector<std::string>>{{"new", "d"}}));
  const u32 program = std::exchange(thread_, kWalkerThread);
  look_up();
  EXPECT_TRUE(answered(ask_for_parent(), 100ms));
  thread_ = program + 1;
  make(old_, "a change");
  const u64 gives_way = ask_for_parent();
  EXPECT_FALSE(answered(gives_way, 10ms));
  EXPECT_TRUE(answered(gives_way, 100ms));
  walk_has_ended_ = true;
  EXPECT_TRUE(answered(second_try, 100ms));
  thread_ = program;
  look_up();
  EXPECT_TRUE(answered(ask_for_parent(), 100ms));
  EXPECT_EQ(walks_.size(), 1u);
}

TEST_F(MovedDirectoryTest, OthersGoOnButCannotMakeTheKernelTrustTheParent) {
  look_up();
  ++thread_;
  const u64 other = ask_for_parent();
  ASSERT_TRUE(answered(other, 100ms));
  EXPECT_EQ(wire_.answers[other].as<fuse_attr_out>().attr_valid, 0u);
  world_.run_for(2s);
  EXPECT_GT(ask(FUSE_GETATTR, new_, bytes_of(fuse_getattr_in{})).as<fuse_attr_out>().attr_valid, 0u);
}

TEST_F(MovedDirectoryTest, AWalkThatHangsIsGivenUp) {
  EXPECT_TRUE(is_absent(old_, "d"));  // now the session does not know where the kernel has it
  look_up();
  EXPECT_TRUE(answered(ask_for_parent(), 3s));
  EXPECT_EQ(walks_.size(), 1u);
}

TEST_F(MovedDirectoryTest, ADirectoryThatTheKernelHasForgottenNeedsNoWalk) {
  post(FUSE_FORGET, moved_, bytes_of(fuse_forget_in{1}));
  look_up();
  EXPECT_TRUE(answered(ask_for_parent(), 100ms));
  EXPECT_TRUE(walks_.empty());
}

}  // namespace
}  // namespace claudefs::access::fuse
