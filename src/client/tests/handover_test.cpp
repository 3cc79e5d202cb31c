// Goal: a client that goes on with the session of another one keeps its files and locks, and loses nothing.
#include "client/tests/leases_fixture.h"
#include "meta/history/commands.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

class HandoverTest : public LeasesTest {
 protected:
  static Lock lock_of(u64 owner) {
    Lock out;
    out.owner = owner;
    out.exclusive = true;
    return out;
  }
  bool lock(SharedCluster::Client& at, HandleId handle, u64 owner) {
    return *cluster.run(at, at.fs->set_lock(handle, lock_of(owner)));
  }
  Handover hand_over(SharedCluster::Client& at) {
    auto out = cluster.run(at, at.fs->hand_over());
    EXPECT_TRUE(out.has_value());
    return *out;
  }
};

// While the new process is cut off, the old one's keep-alives direct the recalls to itself.
TEST_F(HandoverTest, the_old_process_returns_no_lease_that_the_new_one_uses) {
  for (const bool is_complete : {false, true}) {
    SCOPED_TRACE(is_complete);
    const std::string name = fmt::format("next-{}", is_complete);
    SharedCluster::Client& old = cluster.add_client("old-" + name);
    const InodeId file = create(old, name).inode.id;
    SharedCluster::Client& next = cluster.start_client(name, {}, hand_over(old));
    const auto complete = [&] {
      old.fs->complete_handover();
      ASSERT_TRUE(sim::run(cluster.world, next.node, next.fs->complete_takeover()));
    };
    if (is_complete) complete();
    ASSERT_EQ(size_of(next, file), 0u);
    cluster.world.isolate(name);
    cluster.world.run_for(meta::kKeepAliveEvery + 100ms);
    bool is_resized = false;
    runtime::Scope writer(b.node.executor());
    writer.spawn([](FileSystem* fs, InodeId inode, bool* done) -> Task<void> {
      *done = (co_await fs->set_attributes(inode, {.size = 6}).result()).has_value();
    }(b.fs.get(), file, &is_resized));
    cluster.world.run_for(500ms);
    EXPECT_EQ(is_resized, !is_complete);
    if (!is_complete) complete();
    cluster.world.heal();
    cluster.world.isolate("old-" + name);
    ASSERT_TRUE(cluster.world.run_until([&] { return is_resized; }, 10s));
    EXPECT_EQ(size_of(next, file), 6u);
    cluster.world.run_for(30s);
  }
}

TEST_F(HandoverTest, after_a_failed_one_a_file_that_another_has_opened_keeps_its_last_writes) {
  const Opened file = create(a, "f");
  (void)hand_over(a);
  a.fs->take_back();
  const HandleId there = open(b, file.inode.id, reading());
  ASSERT_TRUE(cluster.run(a, a.fs->unlink(meta::kRootInode, "f", {})));
  ASSERT_TRUE(write(a, file.handle, 0, "last"));
  ASSERT_TRUE(cluster.run(a, a.fs->flush(file.handle)));
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)));
  EXPECT_EQ(read(b, there), "last");
}

TEST_F(HandoverTest, open_files_are_reported_before_their_leases_are_left) {
  create(a, "f");
  const u64 before = cluster.requests_of[meta::HoldOpen::kKind];
  (void)hand_over(a);
  EXPECT_EQ(cluster.requests_of[meta::HoldOpen::kKind], before + 1);
}

TEST_F(HandoverTest, only_the_process_that_has_the_mount_flushes_for_a_snapshot) {
  const auto flush = [&](u64 id) {
    const meta::FlushClients op{{a.fs->volume().id, meta::SnapshotId{id}}};
    return cluster.run(b, b.router->call(ShardId{0}, op, {}))->waiting_for;
  };
  create(a, "f");
  EXPECT_EQ(flush(1), "");
  EXPECT_EQ(hand_over(a).write_through.size(), 1u);
  EXPECT_NE(flush(2), "");
}

TEST_F(HandoverTest, what_the_old_process_still_wants_to_change_is_not_taken_for_a_request_of_the_new) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "old").has_value());
  const HandleId read_only = open(a, file.inode.id, reading());
  ASSERT_TRUE(lock(a, file.handle, 1));
  const Handover handover = hand_over(a);
  EXPECT_EQ(read(a, read_only), "old");  // the time of this is told later
  cluster.world.run_for(a.fs->options().access_times_after + 1s);

  SharedCluster::Client& next = cluster.add_client("next", {}, handover);
  EXPECT_FALSE(lock(next, file.handle, 2));
  ASSERT_TRUE(write(next, file.handle, 3, " and new").has_value());
  ASSERT_TRUE(cluster.run(next, next.fs->flush(file.handle)).has_value());
  const HandleId there = open(b, file.inode.id, reading());
  EXPECT_EQ(read(b, there), "old and new");
  EXPECT_FALSE(lock(b, there, 1));
}

TEST_F(HandoverTest, the_servers_learn_of_the_last_reads) {
  const Opened file = create(b, "f");
  ASSERT_TRUE(write(b, file.handle, 0, "x"));
  EXPECT_EQ(read(a, open(a, file.inode.id, reading())), "x");
  (void)hand_over(a);
  const Inode stored =
      cluster.run(b, b.router->call(ShardId{0}, meta::GetAttributes(file.inode.id), {}))->inode;
  EXPECT_GT(stored.accessed, stored.changed);
}

TEST_F(HandoverTest, the_old_process_goes_on_if_the_new_one_fails) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(lock(a, file.handle, 1));
  (void)hand_over(a);
  a.fs->take_back();
  ASSERT_TRUE(write(a, file.handle, 0, "text").has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->flush(file.handle)).has_value());
  const HandleId there = open(b, file.inode.id, writing());
  EXPECT_EQ(read(b, there), "text");
  EXPECT_FALSE(lock(b, there, 1));
  ASSERT_TRUE(cluster.run(a, a.fs->unlock(file.handle, lock_of(1))).has_value());
  EXPECT_TRUE(lock(b, there, 1));
}

TEST_F(HandoverTest, an_unread_directory_is_still_checked) {
  const NewNode secret{.parent = meta::kRootInode, .name = "secret", .mode = 0700};
  const InodeId directory = cluster.run(b, b.fs->make_directory(secret))->id;
  const Caller stranger{.uid = 7};
  const HandleId denied = *cluster.run(a, a.fs->open_directory(directory, stranger));
  const HandleId allowed = *cluster.run(a, a.fs->open_directory(directory));
  const HandleId of_older_release = *cluster.run(a, a.fs->open_directory(directory, stranger));
  Handover handover = hand_over(a);
  handover.openers.erase(of_older_release);
  SharedCluster::Client& next = cluster.add_client("next", {}, handover);
  const auto lists = [&](HandleId handle) {
    return cluster.run(next, next.fs->read_directory(handle, 0, false)).has_value();
  };
  EXPECT_FALSE(lists(denied));
  EXPECT_TRUE(lists(allowed));
  EXPECT_FALSE(next.fs->lacks_opener(allowed));
  ASSERT_TRUE(next.fs->lacks_opener(of_older_release));
  EXPECT_FALSE(hand_over(next).openers.contains(of_older_release));
  next.fs->take_back();
  next.fs->set_opener(of_older_release, stranger);
  EXPECT_FALSE(lists(of_older_release));
}

TEST_F(HandoverTest, open_files_keep_their_names) {
  const Opened file = create(a, "db");
  ASSERT_TRUE(lock(a, file.handle, 1));
  SharedCluster::Client& next = cluster.add_client("next", {}, hand_over(a));
  EXPECT_EQ(hand_over(next).names[file.inode.id].name, "db");
}

// The kernel keeps no pages of what these write, also for the process after the next.
TEST_F(HandoverTest, files_open_only_for_appends_stay_so) {
  const Opened file = create(a, "log");
  OpenFlags flags = writing();
  flags.past_cache = true;
  const std::vector<HandleId> logs{open(a, file.inode.id, flags), open(a, file.inode.id, flags)};
  const Handover first = hand_over(a);
  EXPECT_EQ(first.past_cache, logs);
  SharedCluster::Client& next = cluster.add_client("next", {}, first);
  EXPECT_EQ(hand_over(next).past_cache, logs);
}

TEST_F(HandoverTest, a_backup_goes_on_without_changing_access_times) {
  const Opened file = create(a, "f");
  OpenFlags flags = reading();
  flags.keep_access_time = true;
  const HandleId directory = *cluster.run(a, a.fs->open_directory(meta::kRootInode, {}, true));
  const std::vector<HandleId> quiet{directory, open(a, file.inode.id, flags)};
  const Handover first = hand_over(a);
  EXPECT_EQ(first.keep_access_time, quiet);
  SharedCluster::Client& next = cluster.add_client("next", {}, first);
  EXPECT_EQ(hand_over(next).keep_access_time, quiet);
}

}  // namespace
}  // namespace claudefs::client::testing
