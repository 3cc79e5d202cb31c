// Goal: a read after another client's write is neither short nor stale, even if the kernel ignores every
// reply. Method: a kernel that changes only by notifications, under one of two clients of a simulated
// cluster.
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct KernelFilesTest : LeasesTest, KernelCaches {
  using Notices = std::vector<std::string>;
  void SetUp() override {
    a.fs->set_kernel(this);
    const Opened made = create(b, "file");
    file = made.inode.id;
    remote = made.handle;
    ASSERT_TRUE(write(b, remote, 0, "one"));
    size_of(a, file);
    cluster.world.run_for(2s);
    a.fs->give_size(file, size_of(a, file), SizeReply::first);
    local = open(a, file, writing());
    ASSERT_EQ(read(a, local), "one");
    ASSERT_EQ(notices, Notices{}) << "a lookup and an open need no notification";
  }
  void TearDown() override {
    unlock_page();
    a.fs->set_kernel(nullptr);
  }
  void forget_attributes(InodeId) override { notices.push_back("attributes"); }
  Task<void> forget_content(InodeId) override {
    while (is_page_locked) co_await page_unlocked.wait();
    notices.push_back("pages");
  }
  Task<void> extend(InodeId, u64 size) override {
    while (is_extension_slow) co_await page_unlocked.wait();
    notices.push_back(fmt::format("size {}", size));
  }
  Task<Refresh> refresh(Inode current) override {
    ++refreshes;
    if (refresh_outcome == Refresh::unavailable) co_return refresh_outcome;
    notices.push_back("refresh");
    while (is_refresh_slow) co_await page_unlocked.wait();
    a.fs->give_size(file, current.size, SizeReply::if_newest);
    co_return refresh_outcome;
  }
  Task<bool> wait_for_writes(InodeId, u32) override {
    ++waits_for_writes;
    while (is_page_locked) co_await page_unlocked.wait();
    co_return can_wait_for_writes;
  }
  Task<void> forget_name(InodeId, std::string) override { co_return; }
  void unlock_page() {
    is_page_locked = is_refresh_slow = is_extension_slow = false;
    page_unlocked.notify_all();
    cluster.world.run_for(1ms);
  }

  Task<Result<void>> getattr(AttributesFor purpose) {
    const Inode inode = co_await a.fs->get_attributes(file);
    a.fs->give_size(file, (co_await a.fs->update_kernel(inode, purpose)).value_or(inode).size,
                    SizeReply::if_newest);
    notices.push_back("reply");
    co_return Result<void>();
  }
  Notices notices_of(AttributesFor purpose) {
    notices.clear();
    EXPECT_TRUE(cluster.run(a, getattr(purpose)));
    return notices;
  }
  void write_remotely(u64 offset, const std::string& text) { ASSERT_TRUE(write(b, remote, offset, text)); }
  // The reply is overtaken by a recall, so it grants no lease.
  void read_without_lease(bool is_overwritten = false) {
    write_remotely(0, "O");
    ASSERT_TRUE(cluster.run(b, b.fs->fsync(remote)));
    size_of(b, file);
    cluster.next_answer_after = 300ms;
    bool is_read = false;
    scope.spawn([](FileSystem* fs, HandleId handle, bool* done) -> Task<void> {
      *done = (co_await fs->read(handle, 0, 4096).result()).has_value();
    }(a.fs.get(), local, &is_read));
    cluster.world.run_for(100ms);
    if (is_overwritten) write_remotely(1, "N");
    ASSERT_TRUE(cluster.run(b, b.fs->fsync(remote)));
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.modified = meta::Time{1, 0}})));
    notices.clear();
    ASSERT_TRUE(cluster.world.run_until([&] { return is_read; }, 1s));
  }

  InodeId file{};
  HandleId local, remote;
  Notices notices;
  Refresh refresh_outcome = Refresh::unavailable;
  int refreshes = 0, waits_for_writes = 0;
  bool can_wait_for_writes = true;
  bool is_page_locked = false;
  bool is_refresh_slow = false, is_extension_slow = false;
  runtime::Condition page_unlocked{a.node.executor()};
  runtime::Scope scope{a.node.executor()};
};

TEST_F(KernelFilesTest, the_size_is_raised_before_the_reply_and_only_once) {
  write_remotely(3, "two");
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"attributes", "size 6", "reply"}));
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

TEST_F(KernelFilesTest, a_late_reply_does_not_shorten_an_extension) {
  ASSERT_TRUE(write(a, local, 3, "two"));
  ASSERT_EQ(read(a, local), "onetwo");
  notices.clear();
  is_page_locked = true;
  a.fs->changed_past_kernel(file);
  scope.spawn(
      [](KernelFilesTest* test) -> Task<void> { (void)co_await test->getattr(AttributesFor::read); }(this));
  cluster.world.run_for(1ms);
  a.fs->give_size(file, 3, SizeReply::if_newest);
  unlock_page();
  EXPECT_EQ(notices, (Notices{"pages", "size 6", "reply"}));
}

TEST_F(KernelFilesTest, an_extension_that_a_truncation_has_overtaken_is_undone) {
  write_remotely(3, "two");
  refresh_outcome = Refresh::applied;
  is_extension_slow = true;
  scope.spawn(
      [](KernelFilesTest* test) -> Task<void> { (void)co_await test->getattr(AttributesFor::read); }(this));
  cluster.world.run_for(100ms);
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file, {.size = 1})));
  a.fs->give_size(file, 1, SizeReply::unconditional);
  notices.clear();
  unlock_page();
  EXPECT_EQ(notices, (Notices{"size 6", "refresh", "reply"}));
}

TEST_F(KernelFilesTest, growth_through_the_kernel_needs_no_notification) {
  ASSERT_TRUE(write(a, local, 3, "two"));
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

// The writer may not have run yet, so the kernel may still have the old size.
TEST_F(KernelFilesTest, a_local_write_is_no_proof_of_the_size_once_the_lease_is_gone) {
  ASSERT_TRUE(write(a, local, 9, "far"));
  write_remotely(3, "two");
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"attributes", "size 12", "reply"}));
}

// Linux chose the append's offset before the size was raised.
TEST_F(KernelFilesTest, an_append_from_an_old_end_leaves_the_kernel_behind) {
  write_remotely(3, "two");
  OpenFlags flags = writing();
  flags.past_cache = true;
  const HandleId log = open(a, file, flags);
  ASSERT_TRUE(write(a, local, 0, "O"));
  notices_of(AttributesFor::read);
  ASSERT_TRUE(cluster.run(a, a.fs->write(log, 3, Buffer::copy_of("three"), true)));
  EXPECT_TRUE(std::ranges::count(notices_of(AttributesFor::read), "size 11"));
}

// A read that does not ask for the size, such as readahead, caches bytes beyond it.
TEST_F(KernelFilesTest, pages_are_stale_after_a_write_beyond_the_size_that_the_kernel_knew) {
  write_remotely(3, "two");
  ASSERT_TRUE(cluster.run(b, b.fs->fsync(remote)));
  ASSERT_TRUE(write(a, local, 0, "O"));
  notices_of(AttributesFor::read);
  ASSERT_EQ(read(a, local), "Onetwo");
  ASSERT_TRUE(write(a, local, 5, "O"));
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"pages", "reply"}));
  ASSERT_EQ(read(a, local), "OnetwO");
  ASSERT_TRUE(write(a, local, 100, "after a hole"));
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

TEST_F(KernelFilesTest, no_reply_raises_the_size_before_an_append_has_invalidated_the_last_page) {
  OpenFlags flags = writing();
  flags.past_cache = true;
  const HandleId log = open(a, file, flags);
  ASSERT_TRUE(write(a, local, 0, "O"));
  is_page_locked = true;
  notices.clear();
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    const Result<void> done = co_await fs->write(handle, 3, Buffer::copy_of("two"), true);
    EXPECT_TRUE(done);
  }(a.fs.get(), log));
  cluster.world.run_for(100ms);
  scope.spawn([](KernelFilesTest* test) -> Task<void> {
    const Result<void> done = co_await test->getattr(AttributesFor::read);
    EXPECT_TRUE(done);
  }(this));
  cluster.world.run_for(100ms);
  EXPECT_EQ(notices, Notices{});
  unlock_page();
  EXPECT_EQ(notices.back(), "reply");
}

TEST_F(KernelFilesTest, the_size_is_raised_for_each_read_while_a_chmod_may_still_lower_it) {
  a.fs->give_size(file, 3, SizeReply::unconditional);
  write_remotely(3, "two");
  const Notices raised{"attributes", "size 6", "reply"};
  EXPECT_EQ(notices_of(AttributesFor::read), raised);
  EXPECT_EQ(notices_of(AttributesFor::read), raised);
  ASSERT_TRUE(write(a, local, 0, "O"));
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"pages", "size 6", "reply"}));
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

TEST_F(KernelFilesTest, an_open_and_a_lock_raise_the_size) {
  write_remotely(3, "two");
  open(a, file, reading());
  EXPECT_EQ(notices.back(), "size 6");
  write_remotely(6, "three");
  ASSERT_TRUE(cluster.run(a, a.fs->update_kernel(local)));
  EXPECT_EQ(notices.back(), "size 11");
}

TEST_F(KernelFilesTest, a_lock_drops_the_pages_that_a_killed_writer_may_have_zeroed) {
  write_remotely(3, "two");
  notices_of(AttributesFor::read);
  ASSERT_EQ(read(a, local), "onetwo");
  notices.clear();
  ASSERT_TRUE(cluster.run(a, a.fs->update_kernel(local)));
  EXPECT_EQ(std::ranges::count(notices, "pages"), 1);
}

TEST_F(KernelFilesTest, a_lock_waits_for_writes_once_after_each_remote_extension) {
  for (int extensions = 0; extensions < 3; ++extensions) {
    for (int i = 0; i < 2; ++i) ASSERT_TRUE(cluster.run(a, a.fs->update_kernel(local)));
    EXPECT_EQ(waits_for_writes, extensions);
    write_remotely(3 + extensions, "x");
  }
}

TEST_F(KernelFilesTest, pages_may_be_zeroed_from_a_raise_until_a_wait_or_a_write_at_the_end) {
  write_remotely(3, "two");
  notices_of(AttributesFor::status);
  ASSERT_TRUE(write(a, local, 0, "O"));
  EXPECT_TRUE(a.fs->kernel_has_earlier_writes(file));
  scope.spawn(a.fs->wait_for_earlier_writes(local));
  cluster.world.run_for(1ms);
  EXPECT_FALSE(a.fs->kernel_has_earlier_writes(file));
  write_remotely(6, "three");
  notices_of(AttributesFor::status);
  EXPECT_TRUE(a.fs->kernel_has_earlier_writes(file));
  ASSERT_TRUE(write(a, local, 11, "four"));
  EXPECT_FALSE(a.fs->kernel_has_earlier_writes(file));
}

TEST_F(KernelFilesTest, an_append_does_not_hide_the_pages_that_a_killed_writer_may_have_zeroed) {
  write_remotely(3, "two");
  ASSERT_TRUE(write(a, local, 0, "O"));
  notices_of(AttributesFor::status);
  ASSERT_EQ(read(a, local), "Onetwo");
  ASSERT_TRUE(a.fs->kernel_has_earlier_writes(file));
  ASSERT_TRUE(cluster.run(a, a.fs->write(local, 6, Buffer::copy_of("three"), true)));
  EXPECT_EQ(std::ranges::count(notices_of(AttributesFor::read), "pages"), 1);
}

TEST_F(KernelFilesTest, the_last_writer_takes_along_the_pages_that_it_may_have_zeroed) {
  const HandleId reader = open(a, file, reading());
  write_remotely(3, "two");
  notices_of(AttributesFor::read);
  ASSERT_EQ(read(a, reader), "onetwo");
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"pages", "reply"}));
  write_remotely(6, "three");
  notices_of(AttributesFor::read);
  EXPECT_FALSE(a.fs->kernel_has_earlier_writes(file)) << "nothing can write";
}

// An append that has read the old size restores it, even after the client has answered that append.
TEST_F(KernelFilesTest, a_size_that_was_lowered_beside_a_writer_is_refreshed_again_with_the_inode_locked) {
  refresh_outcome = Refresh::applied;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 1})));
  notices_of(AttributesFor::read);
  ASSERT_EQ(refreshes, 1);
  const HandleId reader = open(a, file, reading());
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  EXPECT_TRUE(a.fs->kernel_has_earlier_writes(file));
  EXPECT_TRUE(a.fs->kernel_needs_refresh(file));
  EXPECT_TRUE(cluster.run(a, a.fs->refresh_between_writes(file)));
  EXPECT_EQ(refreshes, 2);
  ASSERT_TRUE(cluster.run(a, a.fs->update_kernel(reader)));
  EXPECT_FALSE(a.fs->kernel_has_earlier_writes(file));
  EXPECT_FALSE(a.fs->kernel_needs_refresh(file));

  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 0})));
  notices_of(AttributesFor::read);
  EXPECT_FALSE(a.fs->kernel_has_earlier_writes(file)) << "nothing can write";
}

TEST_F(KernelFilesTest, the_reply_to_a_local_change_may_restore_the_size_too) {
  refresh_outcome = Refresh::applied;
  open(a, file, reading());
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  a.fs->give_size(file, 3, SizeReply::unconditional);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 1})));
  notices_of(AttributesFor::read);
  EXPECT_TRUE(a.fs->kernel_needs_refresh(file));
}

// As in a mount, the new client gets its kernel only after it has started.
TEST_F(KernelFilesTest, a_successor_trusts_neither_the_pages_nor_the_size_of_a_writer) {
  SharedCluster::Client& next = cluster.add_client("next", {}, cluster.run(a, a.fs->hand_over()).value());
  notices.clear();
  next.fs->set_kernel(this);
  cluster.world.run_for(100ms);
  EXPECT_NE(std::ranges::count(notices, "pages"), 0);
  EXPECT_TRUE(next.fs->kernel_needs_refresh(file));
  next.fs->set_kernel(nullptr);
}

// The request that holds the page is left to the next process.
TEST_F(KernelFilesTest, a_handover_passes_on_an_invalidation_that_waits_for_a_page) {
  is_page_locked = true;
  runtime::Scope writer(b.node.executor());
  writer.spawn([](FileSystem* fs, InodeId inode) -> Task<void> {
    (void)co_await fs->set_attributes(inode, {.size = 6}).result();
  }(b.fs.get(), file));
  cluster.world.run_for(100ms);
  const runtime::Instant began = a.node.now();
  const Handover handover = cluster.run(a, a.fs->hand_over()).value();
  EXPECT_LT(a.node.now() - began, 100ms);
  EXPECT_EQ(std::ranges::count(handover.kernel_knows, file), 1);
  cluster.world.run_for(100ms);
}

// A read without a lease may wait at the leader for that very recall, and keeps its page locked.
TEST_F(KernelFilesTest, the_recall_of_an_inherited_lease_does_not_wait_for_a_read) {
  is_page_locked = true;
  ASSERT_TRUE(cluster.run(a, a.fs->hand_over()));
  a.fs->take_back();
  runtime::Scope reader(a.node.executor());
  cluster.next_answer_after = 3s;
  reader.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    (void)co_await fs->read(handle, 0, 4096).result();
  }(a.fs.get(), local));
  cluster.world.run_for(100ms);
  const runtime::Instant began = b.node.now();
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 6})));
  EXPECT_LT(b.node.now() - began, 100ms);
  cluster.world.run_for(5s);
}

TEST_F(KernelFilesTest, a_handover_invalidates_attributes_and_passes_on_names) {
  const InodeId other = create(a, "other").inode.id;
  cluster.world.run_for(10s);
  ASSERT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, "other")));
  size_of(a, other);
  ASSERT_GT(a.fs->give_attributes(other), 0s);
  ASSERT_GT(a.fs->give_name(meta::kRootInode, "other", other), 0s);
  notices.clear();
  const Handover handover = cluster.run(a, a.fs->hand_over()).value();
  EXPECT_EQ(std::ranges::count(notices, "attributes"), 1);
  EXPECT_EQ(std::ranges::count(handover.kernel_knows, meta::kRootInode), 1);
}

TEST_F(KernelFilesTest, a_recall_invalidates_what_an_older_release_has_not_passed_on) {
  Handover handover = cluster.run(a, a.fs->hand_over()).value();
  handover.kernel_knows.clear();
  a.fs->complete_handover();
  SharedCluster::Client& next = cluster.start_client("next", {}, std::move(handover));
  ASSERT_TRUE(sim::run(cluster.world, next.node, next.fs->complete_takeover(true)));
  cluster.world.isolate("a");
  next.fs->set_kernel(this);
  notices.clear();
  EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  EXPECT_EQ(notices, Notices{"attributes"});
  next.fs->set_kernel(nullptr);
}

TEST_F(KernelFilesTest, a_handover_begins_with_the_writeback_of_mapped_pages) {
  ASSERT_TRUE(cluster.run(a, a.fs->prepare_handover()));
  EXPECT_EQ(notices, Notices{"pages"});
}

TEST_F(KernelFilesTest, the_next_open_refreshes_a_size_that_a_closed_writer_may_have_restored) {
  refresh_outcome = Refresh::applied;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 1})));
  notices_of(AttributesFor::status);
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  EXPECT_FALSE(a.fs->kernel_has_earlier_writes(file));
  open(a, file, reading());
  EXPECT_EQ(refreshes, 2);
}

TEST_F(KernelFilesTest, locks_share_a_wait_for_writes_and_repeat_one_that_failed) {
  write_remotely(3, "two");
  can_wait_for_writes = false;
  ASSERT_TRUE(cluster.run(a, a.fs->update_kernel(local)));
  can_wait_for_writes = is_page_locked = true;
  int granted = 0;
  for (int i = 0; i < 3; ++i)
    scope.spawn([](FileSystem* fs, HandleId handle, int* count) -> Task<void> {
      if (co_await fs->update_kernel(handle).result()) ++*count;
    }(a.fs.get(), local, &granted));
  cluster.world.run_for(100ms);
  EXPECT_EQ(granted, 0);
  unlock_page();
  EXPECT_EQ(granted, 3);
  EXPECT_EQ(waits_for_writes, 2);
}

TEST_F(KernelFilesTest, unleased_pages_are_gone_before_a_reply_with_newer_content) {
  read_without_lease(true);
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"pages", "reply"}));
}

TEST_F(KernelFilesTest, unleased_pages_serve_reads_while_the_content_is_unchanged) {
  read_without_lease();
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

TEST_F(KernelFilesTest, a_write_does_not_wait_forever_for_a_page_that_a_read_has_fetched) {
  write_remotely(3, "two");
  is_page_locked = true;
  cluster.next_answer_after = 300ms;
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    const Result<ReadResult> got = co_await fs->read(handle, 0, 4096).result();
    EXPECT_TRUE(got);
  }(a.fs.get(), local));
  cluster.world.run_for(100ms);
  cluster.next_answer_after = 300ms;
  EXPECT_TRUE(write(a, local, 0, "O"));
}

TEST_F(KernelFilesTest, unleased_pages_go_without_a_request) {
  read_without_lease();
  cluster.world.run_for(20ms);
  EXPECT_EQ(notices, Notices{"pages"});
}

TEST_F(KernelFilesTest, a_reply_waits_for_pages_that_the_recall_could_not_wait_for) {
  is_page_locked = true;
  write_remotely(3, "two");
  notices.clear();
  scope.spawn([](KernelFilesTest* test) -> Task<void> {
    const Result<void> done = co_await test->getattr(AttributesFor::read);
    EXPECT_TRUE(done);
  }(this));
  cluster.world.run_for(1min);
  EXPECT_EQ(notices, Notices{});
  unlock_page();
  EXPECT_EQ(notices, (Notices{"pages", "attributes", "size 6", "reply"}));
}

TEST_F(KernelFilesTest, a_reply_with_new_permissions_is_not_voided) {
  write_remotely(3, "two");
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  EXPECT_EQ(notices_of(AttributesFor::status), Notices{"reply"});
  EXPECT_EQ(notices_of(AttributesFor::read), (Notices{"attributes", "size 6", "reply"}));
  cluster.world.run_for(2s);
  EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file)) << "the notification may have voided the reply";
  EXPECT_EQ(notices_of(AttributesFor::status), Notices{"reply"});
  cluster.world.run_for(2s);
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

TEST_F(KernelFilesTest, a_reply_with_a_smaller_size_is_not_voided) {
  ASSERT_TRUE(write(a, local, 3, "two three"));
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 6})));
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

TEST_F(KernelFilesTest, the_size_is_lowered_before_the_reply_until_the_kernel_is_seen_to_have_it) {
  refresh_outcome = Refresh::ignored;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 1})));
  const Notices refreshed{"refresh", "reply"};
  EXPECT_EQ(notices_of(AttributesFor::read), refreshed);
  refresh_outcome = Refresh::applied;
  EXPECT_EQ(notices_of(AttributesFor::read), refreshed);
  EXPECT_EQ(notices_of(AttributesFor::read), Notices{"reply"});
}

TEST_F(KernelFilesTest, an_open_and_a_lock_lower_the_size) {
  refresh_outcome = Refresh::applied;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 2})));
  open(a, file, reading());
  EXPECT_EQ(std::ranges::count(notices, "refresh"), 1);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.size = 1})));
  ASSERT_TRUE(cluster.run(a, a.fs->update_kernel(local)));
  EXPECT_EQ(std::ranges::count(notices, "refresh"), 2);
}

TEST_F(KernelFilesTest, an_unavailable_refresh_is_not_repeated_for_each_read) {
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  for (int i = 0; i < 3; ++i) notices_of(AttributesFor::read);
  EXPECT_EQ(refreshes, 1);
}

// The attempt may have voided the reply, and the kernel then still has the old mode.
TEST_F(KernelFilesTest, new_permissions_stay_in_doubt_after_a_failed_refresh) {
  for (const Refresh outcome : {Refresh::ignored, Refresh::unavailable}) {
    refresh_outcome = outcome;
    const u16 mode = outcome == Refresh::ignored ? 0600 : 0400;
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = mode})));
    notices_of(AttributesFor::status);
    cluster.world.run_for(2s);
    EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file));
  }
  notices_of(AttributesFor::status);
  cluster.world.run_for(2s);
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

TEST_F(KernelFilesTest, new_permissions_stay_in_doubt_over_a_close_and_an_open) {
  refresh_outcome = Refresh::ignored;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  notices_of(AttributesFor::status);
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file));
  local = open(a, file, reading());
  EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file));
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  cluster.world.run_for(200ms);
  notices_of(AttributesFor::status);
  cluster.world.run_for(2s);
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

// A truncation's reply gives the kernel the wider mode, so the return to the first one is a change.
TEST_F(KernelFilesTest, permissions_in_any_reply_count) {
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  refresh_outcome = Refresh::applied;
  notices_of(AttributesFor::status);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0666})));
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file, {.size = 3})));
  a.fs->give_size(file, 3, SizeReply::unconditional);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  notices_of(AttributesFor::status);
  EXPECT_EQ(refreshes, 2);
}

// The client's own check knows no ID mapping, so it could deny the owner.
TEST_F(KernelFilesTest, a_reply_about_a_closed_file_is_not_in_doubt) {
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  cluster.world.run_for(200ms);
  const Inode changed = cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})).value();
  notices_of(AttributesFor::status);
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
  a.fs->kernel_has_processed(file, Ownership::of(changed));
  local = open(a, file, reading());
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

// Its notifications void the reply to another user's permission check.
TEST_F(KernelFilesTest, an_open_that_was_allowed_before_a_remote_chmod_puts_the_permissions_in_doubt) {
  ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
  write_remotely(3, "two");
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  notices_of(AttributesFor::status);
  local = open(a, file, reading());
  cluster.world.run_for(2s);
  EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file));
}

struct ClosedFileTest : KernelFilesTest {
  void SetUp() override {
    KernelFilesTest::SetUp();
    refresh_outcome = Refresh::applied;
    ASSERT_TRUE(cluster.run(a, a.fs->release(local)));
    cluster.world.run_for(200ms);
  }
  Ownership chmod_remotely() {
    return Ownership::of(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})).value());
  }
};

TEST_F(ClosedFileTest, an_open_refreshes_new_permissions_before_it_drops_retained_pages) {
  chmod_remotely();
  write_remotely(0, "O");
  EXPECT_EQ(notices_of(AttributesFor::status), Notices{"reply"});
  open(a, file, reading());
  EXPECT_EQ(notices, (Notices{"reply", "refresh", "pages"}));
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

TEST_F(ClosedFileTest, an_open_refreshes_new_permissions_before_it_can_write) {
  chmod_remotely();
  notices_of(AttributesFor::status);
  open(a, file, {.read = false, .write = true});
  EXPECT_EQ(notices, (Notices{"reply", "refresh"}));
}

// Linux may apply the older reply after the newer request was made, and then ignores the newer reply.
TEST_F(ClosedFileTest, new_permissions_are_refreshed_after_an_uncached_reply) {
  a.fs->give_uncached_attributes(file);
  chmod_remotely();
  EXPECT_EQ(notices_of(AttributesFor::lookup), Notices{"reply"});
  EXPECT_EQ(notices_of(AttributesFor::status), (Notices{"refresh", "reply"}));
}

TEST_F(ClosedFileTest, new_permissions_are_refreshed_if_a_notification_has_followed_the_request) {
  const runtime::Instant arrived = a.node.now();
  a.fs->changed_past_kernel(file);
  cluster.world.run_for(2s);
  chmod_remotely();
  const Inode changed = cluster.run(a, a.fs->get_attributes(file)).value();
  cluster.run(a, a.fs->update_kernel(changed, AttributesFor::status, {.arrived = arrived}));
  EXPECT_EQ(refreshes, 1);
}

// The reply to a local `utimes` restores the old mode if its thread runs after the refresh.
TEST_F(ClosedFileTest, checks_are_distrusted_while_an_unconditional_reply_may_be_pending) {
  const auto is_distrusted_after = [&](u16 mode) {
    EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = mode})));
    notices_of(AttributesFor::status);
    return a.fs->kernel_may_have_old_permissions(file);
  };
  a.fs->give_unconditional_attributes(file);
  EXPECT_TRUE(is_distrusted_after(0600));
  cluster.world.run_for(2s);
  EXPECT_FALSE(is_distrusted_after(0640));
  a.fs->give_unconditional_attributes(file);
  EXPECT_FALSE(is_distrusted_after(04640));
  a.fs->kernel_has_locked(file);
  EXPECT_FALSE(is_distrusted_after(0600));
}

TEST_F(ClosedFileTest, an_overtaken_open_does_not_bring_back_the_old_permissions) {
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0666})));
  cluster.answers_after[meta::GetAttributes::kKind] = 300ms;
  std::optional<u16> mode;
  scope.spawn([](FileSystem* fs, InodeId inode, std::optional<u16>* seen) -> Task<void> {
    if (const Result<Opened> opened = co_await fs->open(inode, {}).result()) *seen = opened->inode.mode;
  }(a.fs.get(), file, &mode));
  cluster.world.run_for(100ms);
  chmod_remotely();
  notices_of(AttributesFor::status);
  cluster.world.run_for(2s);
  EXPECT_EQ(mode, 0600);
}

TEST_F(ClosedFileTest, a_refresh_neither_distrusts_checks_nor_leaves_an_old_size) {
  a.fs->give_uncached_attributes(file);
  chmod_remotely();
  is_refresh_slow = true;
  scope.spawn(
      [](KernelFilesTest* test) -> Task<void> { (void)co_await test->getattr(AttributesFor::status); }(this));
  cluster.world.run_for(100ms);
  ASSERT_EQ(refreshes, 1);
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file, {.size = 9})));
  a.fs->give_size(file, 9, SizeReply::unconditional);
  unlock_page();
  open(a, file, reading());
  EXPECT_EQ(notices.back(), "size 9");
}

TEST_F(ClosedFileTest, the_permissions_of_a_listing_count) {
  const Ownership listed = Ownership::of(cluster.run(a, a.fs->get_attributes(file)).value());
  a.fs->forget(file);
  chmod_remotely();
  const Inode changed = cluster.run(a, a.fs->get_attributes(file)).value();
  cluster.run(a, a.fs->update_kernel(changed, AttributesFor::status, {.last_given = listed}));
  open(a, file, {.read = false, .write = true});
  EXPECT_EQ(refreshes, 1);
}

TEST_F(ClosedFileTest, new_permissions_are_refreshed_if_stale_pages_are_about_to_go) {
  chmod_remotely();
  size_of(a, file);
  a.fs->changed_past_kernel(file);
  EXPECT_EQ(notices_of(AttributesFor::status), (Notices{"refresh", "reply"}));
}

TEST_F(ClosedFileTest, the_check_after_a_voided_reply_is_distrusted_even_after_a_refresh) {
  const Ownership permissions = chmod_remotely();
  notices_of(AttributesFor::status);
  a.fs->changed_past_kernel(file);
  cluster.world.run_for(20ms);
  a.fs->kernel_has_processed(file, permissions);
  open(a, file, reading());
  EXPECT_EQ(refreshes, 1);
  EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file));
  cluster.world.run_for(2s);
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

TEST_F(KernelFilesTest, the_check_after_an_ignored_refresh_is_distrusted_even_after_the_next) {
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  for (const Refresh outcome : {Refresh::ignored, Refresh::applied}) {
    refresh_outcome = outcome;
    notices_of(AttributesFor::status);
    EXPECT_TRUE(a.fs->kernel_may_have_old_permissions(file));
  }
}

// Linux accepts the first reply for both requests.
TEST_F(KernelFilesTest, the_reply_to_an_older_request_is_current_for_a_newer_one) {
  const auto get_mode = [](FileSystem* fs, InodeId inode, std::optional<u16>* first) -> Task<void> {
    const Result<Inode> found = co_await fs->get_attributes(inode).result();
    if (found && !*first) *first = found->mode;
  };
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0644})));
  std::optional<u16> first;
  cluster.answers_after[meta::GetAttributes::kKind] = 300ms;
  scope.spawn(get_mode(a.fs.get(), file, &first));
  cluster.world.run_for(100ms);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  ASSERT_FALSE(first);
  scope.spawn(get_mode(a.fs.get(), file, &first));
  cluster.world.run_for(2s);
  EXPECT_EQ(first, 0600);
}

TEST_F(KernelFilesTest, new_permissions_are_applied_before_the_reply) {
  refresh_outcome = Refresh::applied;
  write_remotely(3, "two");
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  EXPECT_EQ(notices_of(AttributesFor::status), (Notices{"refresh", "attributes", "size 6", "reply"}));
  EXPECT_FALSE(a.fs->kernel_may_have_old_permissions(file));
}

}  // namespace
}  // namespace claudefs::client::testing
