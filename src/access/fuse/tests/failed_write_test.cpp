// Goal: the truncation by which Linux undoes a failed direct write removes nobody else's bytes, and ftruncate
// works. Method: the requests that Linux sends, with another mount's write between them.
#include "access/fuse/tests/session_fixture.h"
#include "base/tests/with_mutant.h"

namespace claudefs::access::fuse {
namespace {

class FailedWriteTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    FuseSessionTest::SetUp();
    file_ = create("out");
    ASSERT_EQ(write(file_, 0, "mine").error, 0);
  }
  void extend_remotely() { write_remotely(file_.node, 4, "theirs"); }
  void fail_write(u32 write_flags = FUSE_WRITE_LOCKOWNER, u32 flags = O_RDWR) {
    const fuse_write_in in{
        .fh = file_.handle, .offset = INT64_MAX, .size = 1, .write_flags = write_flags, .flags = flags};
    ASSERT_EQ(ask(FUSE_WRITE, file_.node, bytes_of(in) + "x").error, -EFBIG);
  }
  int truncate(u64 size) {
    const fuse_setattr_in in{
        .valid = FATTR_SIZE | FATTR_FH | FATTR_LOCKOWNER, .fh = file_.handle, .size = size};
    return -ask(FUSE_SETATTR, file_.node, bytes_of(in)).error;
  }
  void ask_for_capability() {
    (void)ask(FUSE_GETXATTR, file_.node, bytes_of(fuse_getxattr_in{}) + name("security.capability"));
  }
  void lock() {
    const fuse_lk_in in{.fh = file_.handle, .owner = 1, .lk = {.type = F_WRLCK}, .lk_flags = FUSE_LK_FLOCK};
    ASSERT_EQ(ask(FUSE_SETLKW, file_.node, bytes_of(in)).error, 0);
  }
  void reopen(u32 flags) {
    page_cache_ = PageCache::all;
    file_.handle = ask(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{.flags = flags})).as<fuse_open_out>().fh;
  }
  std::string content() { return read(file_, 0, 4096).body; }
  Created file_{};
};

TEST_F(FailedWriteTest, OthersBytesStayAndTheNextTruncationWorks) {
  extend_remotely();
  fail_write();
  EXPECT_EQ(truncate(4), EBUSY);
  EXPECT_EQ(content(), "minetheirs");
  EXPECT_EQ(truncate(4), 0);
  EXPECT_EQ(content(), "mine");
}

TEST_F(FailedWriteTest, ALaterPartOfTheWriteChangesNothing) {
  extend_remotely();
  fail_write();
  const fuse_write_in part{.fh = file_.handle, .offset = 10, .size = 1, .write_flags = FUSE_WRITE_LOCKOWNER};
  ASSERT_EQ(ask(FUSE_WRITE, file_.node, bytes_of(part) + "!").error, 0);
  EXPECT_EQ(truncate(4), EBUSY);
  EXPECT_EQ(content(), "minetheirs!");
}

TEST_F(FailedWriteTest, AFileThatOnlyThisMountWritesIsTruncated) {
  const fuse_getattr_in stat{.getattr_flags = FUSE_GETATTR_FH, .fh = file_.handle};
  ASSERT_EQ(ask(FUSE_GETATTR, file_.node, bytes_of(stat)).error, 0);  // the create's reply had no lease
  fail_write();
  EXPECT_EQ(truncate(2), 0);
  EXPECT_EQ(content(), "mi");
}

TEST_F(FailedWriteTest, ATruncationThatItsThreadHasAnnouncedWorks) {
  extend_remotely();
  fail_write();
  ask_for_capability();
  EXPECT_EQ(truncate(4), 0);
  EXPECT_EQ(content(), "mine");
}

TEST_F(FailedWriteTest, AnAnnouncementCountsOnlyForTheNextCallOfItsThread) {
  extend_remotely();
  ask_for_capability();
  fail_write();
  ++thread_;
  ask_for_capability();
  --thread_;
  EXPECT_EQ(truncate(4), EBUSY);
  EXPECT_EQ(content(), "minetheirs");
}

// It fails before any request if its buffer is not mapped.
TEST_F(FailedWriteTest, ARollbackWithoutAWriteRemovesNothing) {
  extend_remotely();
  EXPECT_EQ(truncate(4), EBUSY);
  EXPECT_EQ(content(), "minetheirs");
}

TEST_F(FailedWriteTest, AThreadThatHasLockedTheFileSinceTruncatesIt) {
  extend_remotely();
  lock();
  EXPECT_EQ(truncate(4), 0);
  EXPECT_EQ(content(), "mine");
}

TEST_F(FailedWriteTest, ALockSaysNothingOfAnotherThread) {
  extend_remotely();
  lock();
  ++thread_;
  EXPECT_EQ(truncate(4), EBUSY);
}

TEST_F(FailedWriteTest, ALockSaysNothingOfLaterBytes) {
  extend_remotely();
  lock();
  write_remotely(file_.node, 10, "!");
  EXPECT_EQ(truncate(10), EBUSY);
  ASSERT_EQ(truncate(4), 0);
  extend_remotely();
  EXPECT_EQ(truncate(4), EBUSY);
  EXPECT_EQ(content(), "minetheirs");
}

TEST_F(FailedWriteTest, AnUnannouncedTruncationMayExtendTheFile) {
  EXPECT_EQ(truncate(6), 0);
  EXPECT_EQ(testing::printable(content()), "mine00");
}

TEST_F(FailedWriteTest, AWriteThroughThePageCacheHasNoRollback) {
  reopen(O_RDWR);
  extend_remotely();
  fail_write(0);
  EXPECT_EQ(truncate(4), 0);
  EXPECT_EQ(content(), "mine");
}

TEST_F(FailedWriteTest, ACachedDescriptorHasOneOnceFcntlHasMadeItDirect) {
  reopen(O_RDWR);
  extend_remotely();
  fail_write(FUSE_WRITE_LOCKOWNER, O_RDWR | O_DIRECT);
  EXPECT_EQ(truncate(4), EBUSY);
  EXPECT_EQ(content(), "minetheirs");
}

}  // namespace
}  // namespace claudefs::access::fuse
