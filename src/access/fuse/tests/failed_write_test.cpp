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
  // This bypasses the FUSE session, and ends the lease as a recall does.
  void extend_remotely() {
    ASSERT_TRUE(
        sim::run(world_, node_, fs_->write(client::HandleId{file_.handle}, 4, Buffer::copy_of("theirs")))
            .value());
    fs_->changed_past_kernel(InodeId{file_.node});
  }
  void fail_write(u32 write_flags = FUSE_WRITE_LOCKOWNER) {
    const fuse_write_in in{.fh = file_.handle, .offset = INT64_MAX, .size = 1, .write_flags = write_flags};
    ASSERT_EQ(ask(FUSE_WRITE, file_.node, bytes_of(in) + "x").error, -EFBIG);
  }
  int truncate(u64 size) {
    const fuse_setattr_in in{
        .valid = FATTR_SIZE | FATTR_FH | FATTR_LOCKOWNER, .fh = file_.handle, .size = size};
    return -ask(FUSE_SETATTR, file_.node, bytes_of(in)).error;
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

TEST_F(FailedWriteTest, ATruncationThatCannotBeTheKernelsWorks) {
  extend_remotely();
  fail_write(0);  // through the page cache
  EXPECT_EQ(truncate(9), 0);
  fail_write();
  ++thread_;
  EXPECT_EQ(truncate(8), 0);
  --thread_;
  fs_->changed_past_kernel(InodeId{file_.node});
  fail_write();
  (void)ask(FUSE_GETXATTR, file_.node, bytes_of(fuse_getxattr_in{}) + name("security.capability"));
  EXPECT_EQ(truncate(4), 0);
  EXPECT_EQ(content(), "mine");
}

}  // namespace
}  // namespace claudefs::access::fuse
