// Goal: a session tells the kernel what other clients do to a file, and reports what the kernel ignores.
// Method: the requests that Linux sends, with changes and failures between them.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

class SharedFileTest : public FuseSessionTest {
 protected:
  void SetUp() override {
    FuseSessionTest::SetUp();
    file_ = create("log");
    ASSERT_EQ(write(file_, 0, "one").error, 0);
    ASSERT_EQ(read(file_, 0, 4096).body, "one");
  }
  void grow_past_kernel() {
    wire_.notices.clear();
    write_remotely(file_.node, 3, "two");
  }
  bool has_invalidated_pages() const {
    return std::ranges::any_of(wire_.notices, [](const Answer& notice) {
      return notice.error == int{FUSE_NOTIFY_INVAL_INODE} &&
             notice.as<fuse_notify_inval_inode_out>().off == 0;
    });
  }
  // The pages must go first.
  void expect_size_notices() {
    ASSERT_TRUE(has_invalidated_pages());
    const Answer& size = wire_.notices.back();
    EXPECT_EQ(size.error, int{FUSE_NOTIFY_STORE});
    EXPECT_EQ(size.as<fuse_notify_store_out>().offset + size.as<fuse_notify_store_out>().size, 6u);
  }
  Created file_{};
};

TEST_F(SharedFileTest, AReaderFindsTheSizeSetBeforeItsReply) {
  grow_past_kernel();
  wire_.notice_takes = 3ms;
  const fuse_getattr_in in{.getattr_flags = FUSE_GETATTR_FH};
  const auto out = ask(FUSE_GETATTR, file_.node, bytes_of(in)).as<fuse_attr_out>();
  expect_size_notices();
  EXPECT_EQ(out.attr.size, 6u);
  EXPECT_EQ(out.attr_valid, 0u);
  EXPECT_GT(ask(FUSE_GETATTR, file_.node, bytes_of(in)).as<fuse_attr_out>().attr_valid, 0u);
}

// Linux would take the difference for a hole, and fill it with zeros.
TEST_F(SharedFileTest, AChmodBringsNoLargerSize) {
  grow_past_kernel();
  const fuse_setattr_in in{.valid = FATTR_MODE, .mode = 0600};
  ASSERT_EQ(ask(FUSE_SETATTR, file_.node, bytes_of(in)).error, 0);
  expect_size_notices();
}

TEST_F(SharedFileTest, ALockSetsTheSize) {
  grow_past_kernel();
  const fuse_lk_in in{.fh = file_.handle, .owner = 1, .lk = {.end = 9, .type = F_RDLCK}};
  ASSERT_EQ(ask(FUSE_SETLKW, file_.node, bytes_of(in)).error, 0);
  expect_size_notices();
}

TEST_F(SharedFileTest, ADelayedNotificationDoesNotUndoATruncation) {
  grow_past_kernel();
  wire_.notice_takes = 1s;
  const u64 stat = post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
  ASSERT_TRUE(world_.run_until([&] { return has_invalidated_pages(); }, 10s));
  ASSERT_FALSE(answered(stat, 100ms));
  ASSERT_EQ(ask(FUSE_SETATTR, file_.node, bytes_of(fuse_setattr_in{.valid = FATTR_SIZE, .size = 2})).error,
            0);
  wire_.notices.clear();
  ASSERT_TRUE(answered(stat, 10s));
  std::vector<u64> sizes;
  for (const Answer& notice : wire_.notices)
    if (notice.error == int{FUSE_NOTIFY_STORE})
      sizes.push_back(notice.as<fuse_notify_store_out>().offset + 1);
  EXPECT_EQ(sizes, std::vector<u64>{2});
}

// It holds the directory's lock, so nobody could delete a file to make room for the write that has the page.
TEST_F(SharedFileTest, ALookupDoesNotWaitForALockedPage) {
  wire_.page_is_locked = true;
  grow_past_kernel();
  wire_.notices.clear();
  const u64 lookup = post(FUSE_LOOKUP, FUSE_ROOT_ID, name("log"));
  ASSERT_TRUE(answered(lookup));
  EXPECT_EQ(wire_.answers[lookup].as<fuse_entry_out>().attr_valid, 0u);
  ASSERT_EQ(wire_.notices.size(), 1u) << "Linux would apply the size before the old last page is gone";
  EXPECT_EQ(wire_.notices[0].as<fuse_notify_inval_inode_out>().off, -1);

  const u64 stat = post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
  EXPECT_FALSE(answered(stat, 5s));
  wire_.page_is_locked = false;
  ASSERT_TRUE(answered(stat));
  expect_size_notices();
}

// The writer of the first append was killed, so the second could take the inode's lock.
TEST_F(SharedFileTest, AnAppendWithALockedPageDoesNotWaitForItsInvalidation) {
  page_cache_ = PageCache::all;
  const Answer cached = ask(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{.flags = O_RDWR | O_APPEND}));
  const Answer opened = ask(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{.flags = O_WRONLY | O_APPEND}));
  ASSERT_EQ(read(file_, 0, 4096).body, "one");
  wire_.page_is_locked = true;
  fuse_write_in in{.fh = opened.as<fuse_open_out>().fh, .offset = 3, .size = 3, .flags = O_APPEND | O_DIRECT};
  const u64 direct = post(FUSE_WRITE, file_.node, bytes_of(in) + "two");
  ASSERT_FALSE(answered(direct, 5s));
  in.fh = cached.as<fuse_open_out>().fh;
  in.flags = O_APPEND;
  ASSERT_TRUE(answered(post(FUSE_WRITE, file_.node, bytes_of(in) + "end")));
  wire_.page_is_locked = false;
  EXPECT_TRUE(answered(direct));
  EXPECT_EQ(read(file_, 0, 4096).body, "onetwoend");
}

TEST_F(SharedFileTest, NoReplyRaisesTheSizeBeforeAnAppendHasInvalidatedTheLastPage) {
  ASSERT_EQ(ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})).error, 0);
  ASSERT_EQ(read(file_, 0, 4096).body, "one");
  wire_.page_is_locked = true;
  const fuse_write_in in{.fh = file_.handle, .offset = 3, .size = 3, .flags = O_APPEND};
  ASSERT_FALSE(answered(post(FUSE_WRITE, file_.node, bytes_of(in) + "two"), 100ms));
  const u64 stat = post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
  EXPECT_FALSE(answered(stat, 100ms));
  wire_.page_is_locked = false;
  ASSERT_TRUE(answered(stat));
  EXPECT_EQ(wire_.answers[stat].as<fuse_attr_out>().attr.size, 6u);
}

// Linux chose the offset before its size was raised.
TEST_F(SharedFileTest, AnAppendFromAnOldEndLeavesTheKernelBehind) {
  grow_past_kernel();
  ASSERT_EQ(write(file_, 0, "O").error, 0);
  ASSERT_EQ(ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})).error, 0);
  const fuse_write_in in{.fh = file_.handle, .offset = 3, .size = 3, .flags = O_APPEND};
  ASSERT_EQ(ask(FUSE_WRITE, file_.node, bytes_of(in) + "end").error, 0);
  ASSERT_EQ(ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})).error, 0);
  EXPECT_EQ(wire_.notices.back().as<fuse_notify_store_out>().offset, 8u);
}

TEST_F(SharedFileTest, AFileThatOnlyThisMountWritesNeedsNoNotification) {
  const Created own = create("own");
  for (u64 offset = 0; offset < 9; offset += 3) {
    ASSERT_EQ(write(own, offset, "abc").error, 0);
    ASSERT_EQ(ask(FUSE_GETATTR, own.node, bytes_of(fuse_getattr_in{})).error, 0);
    if (offset == 0) wire_.notices.clear();  // the create's reply had no lease
  }
  EXPECT_TRUE(std::ranges::none_of(
      wire_.notices, [](const Answer& notice) { return notice.error == int{FUSE_NOTIFY_STORE}; }));
  EXPECT_FALSE(has_invalidated_pages());
}

// Linux has dropped the page after it has copied the write's bytes into it.
TEST_F(SharedFileTest, APageThatIsReadDuringACachedWriteDoesNotUndoIt) {
  page_cache_ = PageCache::all;
  file_.handle = ask(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{.flags = O_RDWR})).as<fuse_open_out>().fh;
  (void)run(other_mount().open(InodeId{file_.node}, {}));  // so the write must wait for its lease
  ASSERT_EQ(ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})).error, 0);
  ASSERT_EQ(read(file_, 0, 4096).body, "one");
  cluster_.router.delay = 2ms;
  fuse_write_in in{.fh = file_.handle, .size = 1};
  const u64 written = post(FUSE_WRITE, file_.node, bytes_of(in) + "O");
  ASSERT_EQ(read(file_, 0, 4096).body, "one");
  ASSERT_TRUE(answered(written));
  in.size = 3;
  in.write_flags = FUSE_WRITE_CACHE;
  ASSERT_EQ(ask(FUSE_WRITE, file_.node, bytes_of(in) + "onE").error, 0);
  EXPECT_EQ(read(file_, 0, 4096).body, "OnE");
}

// The first opener has the reply that makes it drop the pages, but may not have run yet.
TEST_F(SharedFileTest, ThePagesOfAClosedFileGoBeforeTheNextOpenIfItHasChanged) {
  const auto reopen = [this] {
    wire_.notices.clear();
    file_.handle = ask(FUSE_OPEN, file_.node, bytes_of(fuse_open_in{})).as<fuse_open_out>().fh;
  };
  const auto close = [this] {
    (void)ask(FUSE_RELEASE, file_.node, bytes_of(fuse_release_in{.fh = file_.handle}));
  };
  close();
  reopen();
  world_.run_for(100ms);
  ASSERT_EQ(read(file_, 0, 4096).body, "one");
  close();
  run(other_mount().set_attributes(InodeId{file_.node}, {.accessed = meta::Time{1, 0}}));
  reopen();
  EXPECT_FALSE(has_invalidated_pages());
  close();
  write_remotely(file_.node, 0, "O");
  reopen();
  EXPECT_TRUE(has_invalidated_pages());
}

TEST_F(SharedFileTest, AWriterSeesNoSizeThatTheKernelMayLack) {
  grow_past_kernel();
  run(other_mount().set_attributes(InodeId{file_.node}, {.mode = 0600}));
  EXPECT_EQ(ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})).as<fuse_attr_out>().attr.size, 6u);
  expect_size_notices();
}

TEST_F(SharedFileTest, AWriterSeesNoSizeThatIsNewerThanTheNotification) {
  grow_past_kernel();
  wire_.notice_takes = 8s;
  const u64 first = post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
  ASSERT_FALSE(answered(first, 500ms));
  wire_.notice_takes = {};
  write_remotely(file_.node, 6, "end");
  const u64 second = post(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{}));
  ASSERT_FALSE(answered(first, 100ms));
  ASSERT_TRUE(answered(first, 10s));
  EXPECT_EQ(wire_.answers[first].as<fuse_attr_out>().attr.size, 6u);
  ASSERT_TRUE(answered(second, 10s));
  EXPECT_EQ(wire_.answers[second].as<fuse_attr_out>().attr.size, 9u);
}

TEST_F(SharedFileTest, AReplyWithNewPermissionsIsNotVoided) {
  file_ = create("unmappable", O_WRONLY);
  ASSERT_EQ(write(file_, 0, "one").error, 0);
  grow_past_kernel();
  run(other_mount().set_attributes(InodeId{file_.node}, {.mode = 0600}));
  world_.run_for(100ms);
  wire_.notices.clear();
  const auto out = ask(FUSE_GETATTR, file_.node, bytes_of(fuse_getattr_in{})).as<fuse_attr_out>();
  EXPECT_EQ(out.attr.mode, S_IFREG | 0600u);
  EXPECT_TRUE(wire_.notices.empty());
}

TEST_F(SharedFileTest, ACreateSucceedsIfTheFileInItsWayIsGoneAgain) {
  cluster_.router.fail_kind[meta::Create::kKind] = {Errc::exists, 3};
  EXPECT_NE(create("lock").node, 0u);
  EXPECT_EQ(cluster_.router.fail_kind[meta::Create::kKind].count, 0);
}

TEST_F(SharedFileTest, TheNextSyncReportsAWriteBackThatFailsAtRelease) {
  cluster_.router.fail_kind[meta::CommitWrite::kKind] = {Errc::io_error, 1};
  EXPECT_EQ(
      ask(FUSE_RELEASE, file_.node, bytes_of(fuse_release_in{.fh = file_.handle, .flags = O_RDWR})).error,
      -EIO);
  EXPECT_FALSE(sim::run(world_, node_, fs_->sync_all()).value());
  EXPECT_TRUE(sim::run(world_, node_, fs_->sync_all()).value());
}

}  // namespace
}  // namespace claudefs::access::fuse
