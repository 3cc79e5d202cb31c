// Goal: no thread gets a size at a moment when Linux would show zeros for content because of it.
// Method: hand-made requests of several threads, whose states the test sets.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

// A thread has read the file to its end, and then the file grows without the kernel's knowledge.
class GrowingFileTest : public FuseSessionTest {
 protected:
  static constexpr u32 kReader = 1, kOther = 2, kThird = 3;
  void SetUp() override {
    FuseSessionTest::SetUp();
    file_ = create("log");
    ASSERT_EQ(write(file_, 0, "one").error, 0);
    thread_ = kReader;
    ASSERT_EQ(read(file_, 0, 4096).body, "one");
    grow(3, "two");
  }
  // The kernel does not see this write.
  void grow(u64 offset, std::string text) {
    const client::HandleId handle{file_.handle};
    ASSERT_TRUE(sim::run(world_, node_, fs_->write(handle, offset, Buffer::adopt(std::move(text)))).value());
  }
  // Afterwards the kernel's page has all content, but the kernel has not got the size.
  void read_again() {
    thread_ = kReader;
    ASSERT_EQ(read(file_, 0, 4096).body, "onetwo");
  }
  u64 post_chmod() {
    thread_ = kOther;
    fuse_setattr_in in{};
    in.valid = FATTR_MODE;
    in.mode = 0600;
    return post(FUSE_SETATTR, file_.node, bytes_of(in));
  }
  void starve(u32 thread) { states_[thread] = {ThreadState::Does::run, 5ms}; }
  void put_to_sleep(u32 thread) { states_[thread] = {ThreadState::Does::sleep}; }
  void expect_to_wait_for(u64 request, u32 thread) {
    starve(thread);
    EXPECT_FALSE(answered(request, 80ms));
    put_to_sleep(thread);
    EXPECT_TRUE(answered(request, 5ms));
  }
  u64 post_question(u32 thread) {
    thread_ = thread;
    fuse_getattr_in in{};
    if (thread == kReader) in.getattr_flags = FUSE_GETATTR_FH;
    return post(FUSE_GETATTR, file_.node, bytes_of(in));
  }
  fuse_attr_out attributes(u64 question) {
    EXPECT_TRUE(answered(question, 20ms));
    return wire_.answers[question].as<fuse_attr_out>();
  }
  Created file_{};
};

TEST_F(GrowingFileTest, AReaderAndAnotherThreadGetTheSizeInTurns) {
  const u64 other = post_question(kOther);
  EXPECT_FALSE(answered(other, 2ms));
  const u64 reader = post_question(kReader);
  EXPECT_TRUE(answered(other, 1ms));
  EXPECT_EQ(attributes(other).attr.size, 6u);
  EXPECT_EQ(attributes(other).attr_valid, 0u);
  EXPECT_FALSE(answered(reader, 2ms));
  // The other thread does not come back, so the page is dropped for it.
  wire_.notices.clear();
  wire_.notice_takes = 3ms;
  EXPECT_EQ(attributes(reader).attr.size, 6u);
  ASSERT_EQ(wire_.notices.size(), 1u);
  EXPECT_EQ(wire_.notices[0].as<fuse_notify_inval_inode_out>().off, 0);
}

TEST_F(GrowingFileTest, ALookupWaitsForAReaderButNotForLong) {
  thread_ = kOther;
  const u64 lookup = post(FUSE_LOOKUP, FUSE_ROOT_ID, name("log"));
  EXPECT_FALSE(answered(lookup, 2ms));
  EXPECT_TRUE(answered(lookup, 10ms));
}

TEST_F(GrowingFileTest, NobodyWaitsOnceThePageWasReadAgain) {
  EXPECT_TRUE(answered(post_question(kReader), 1ms));
  EXPECT_EQ(read(file_, 0, 4096).body, "onetwo");
  const u64 other = post_question(kOther);
  EXPECT_TRUE(answered(other, 1ms));
  EXPECT_GT(attributes(other).attr_valid, 0u);
}

TEST_F(GrowingFileTest, AttributesAreKeptAgainThoughNobodyReads) {
  for (int i = 0; i < 8; ++i) EXPECT_EQ(attributes(post_question(kOther)).attr.size, 6u);
  EXPECT_GT(attributes(post_question(kOther)).attr_valid, 0u);
}

// The end of a write voids an answer as a notice does, and both wait for the same thing.
TEST_F(GrowingFileTest, AWriteEndsAfterTheReaderHasTakenItsSize) {
  EXPECT_EQ(attributes(post_question(kReader)).attr.size, 6u);
  fuse_write_in in{};
  in.fh = file_.handle;
  in.size = 1;
  thread_ = kOther;
  const u64 written = post(FUSE_WRITE, file_.node, bytes_of(in) + "O");
  EXPECT_FALSE(answered(written, 3ms));
  thread_ = kReader;
  EXPECT_EQ(read(file_, 0, 4096).body, "Onetwo");
  EXPECT_TRUE(answered(written, 2ms));
}

TEST_F(GrowingFileTest, AStarvedReaderIsWaitedFor) { expect_to_wait_for(post_question(kOther), kReader); }

TEST_F(GrowingFileTest, AReaderThatComputesIsDone) {
  starve(kReader);
  const u64 other = post_question(kOther);
  EXPECT_FALSE(answered(other, 30ms));
  states_[kReader].ran += 2ms;
  EXPECT_TRUE(answered(other, 3ms));
}

TEST_F(GrowingFileTest, AReaderThatNeverRunsCostsASecond) {
  starve(kReader);
  const u64 other = post_question(kOther);
  EXPECT_FALSE(answered(other, 900ms));
  EXPECT_TRUE(answered(other, 110ms));
}

TEST_F(GrowingFileTest, TwoSizesDoNotMeet) {
  put_to_sleep(kReader);
  EXPECT_EQ(attributes(post_question(kOther)).attr.size, 6u);
  starve(kOther);
  grow(6, "three");
  expect_to_wait_for(post_question(kThird), kOther);
}

TEST_F(GrowingFileTest, AnAppendEndsAfterAnOlderSizeIsTaken) {
  put_to_sleep(kReader);
  thread_ = kThird;
  fuse_open_in open{};
  open.flags = O_WRONLY | O_APPEND;
  fuse_write_in in{};
  in.fh = ask(FUSE_OPEN, file_.node, bytes_of(open)).as<fuse_open_out>().fh;
  in.flags = open.flags;
  in.offset = 6;
  in.size = 1;
  EXPECT_EQ(attributes(post_question(kOther)).attr.size, 6u);
  thread_ = kThird;
  expect_to_wait_for(post(FUSE_WRITE, file_.node, bytes_of(in) + "!"), kOther);
}

TEST_F(GrowingFileTest, AChmodThatBringsASizeExcludesReaders) {
  read_again();
  EXPECT_EQ(attributes(post_question(kReader)).attr.size, 6u);
  const u64 chmod = post_chmod();
  expect_to_wait_for(chmod, kReader);
  EXPECT_EQ(attributes(chmod).attr_valid, 0u);
  expect_to_wait_for(post_question(kReader), kOther);
}

}  // namespace
}  // namespace claudefs::access::fuse
