// Goal: a handover completes although its requests wait for pages that later requests have locked.
// Method: the test plays a kernel whose invalidations wait until a given request is answered.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

class HandoverDrainTest : public FuseSessionTest {
 protected:
  HandoverDrainTest() { page_cache_ = PageCache::all; }  // a direct write holds no page
  void SetUp() override {
    FuseSessionTest::SetUp();
    file_ = create("shared");
    other_file_ = create("other");
    ASSERT_EQ(write(file_, 0, "one").error, 0);
    ASSERT_EQ(read(file_, 0, 4096).body, "one");
    wire_.page_is_locked = true;
    run(other_mount().set_attributes(InodeId{file_.node}, {.size = 6}));
    open_ = post(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{}));
    ASSERT_FALSE(answered(open_, 100ms));
    scope_.spawn(hand_over());
    world_.run_for(100us);
  }
  runtime::Task<void> hand_over() { state_ = co_await session_->hand_over().result(); }
  bool has_ended(runtime::Duration limit) {
    return world_.run_until([&] { return state_.has_value(); }, limit);
  }
  u64 begin_write(Created file) {
    return post(FUSE_WRITE, file.node, bytes_of(fuse_write_in{.fh = file.handle, .size = 3}) + "two");
  }
  u64 begin_read(Created file) {
    return post(FUSE_READ, file.node, bytes_of(fuse_read_in{.fh = file.handle, .size = 4096}));
  }

  Created file_{}, other_file_{};
  u64 open_ = 0;
  std::optional<Result<void>> state_;
};

// Linux lets a busy writer take the page's lock again before the invalidation gets it.
TEST_F(HandoverDrainTest, TheRequestsThatHoldThePageAreServedHoweverMany) {
  for (int i = 0; i < 50; ++i) ASSERT_TRUE(answered(i % 2 ? begin_read(file_) : begin_write(file_), 20ms));
  wire_.page_is_locked = false;
  ASSERT_TRUE(has_ended(100ms));
  ASSERT_TRUE(*state_);
  EXPECT_TRUE(wire_.answers.contains(open_));
  EXPECT_FALSE(answered(begin_write(file_), 1s));
  EXPECT_EQ(wire_.requests.size(), 1u);
  session_->take_back();
}

TEST_F(HandoverDrainTest, OtherRequestsGoToTheNextProcess) {
  const std::vector others{begin_write(other_file_),
                           post(FUSE_MKDIR, FUSE_ROOT_ID, bytes_of(fuse_mkdir_in{.mode = 0755}) + name("d"))};
  ASSERT_TRUE(answered(begin_write(file_), 100ms));
  wire_.page_is_locked = false;
  ASSERT_TRUE(has_ended(100ms));
  ASSERT_TRUE(*state_);
  for (const u64 request : others) EXPECT_FALSE(wire_.answers.contains(request));
  session_->take_back();
  for (const u64 request : others) EXPECT_TRUE(answered(request) && wire_.answers[request].error == 0);
  EXPECT_EQ(read(other_file_, 0, 4096).body, "two");
}

TEST_F(HandoverDrainTest, AFailedHandoverServesWhatItHasDeferred) {
  const u64 deferred = begin_write(other_file_);
  EXPECT_FALSE(answered(deferred, 4s));
  ASSERT_TRUE(has_ended(2s));
  EXPECT_FALSE(*state_);
  EXPECT_TRUE(answered(deferred, 100ms));
  EXPECT_EQ(read(other_file_, 0, 4096).body, "two");
}

}  // namespace
}  // namespace claudefs::access::fuse
