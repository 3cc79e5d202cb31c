// Goal: leases and locks stay right when sessions end and leaders change. Method: clients of a simulated
// cluster pause, die or are cut off, and the test chooses the leader.
#include <gtest/gtest.h>

#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

TEST_F(LeasesTest, who_has_unmounted_is_waited_for_by_nobody) {
  const Opened file = create(b, "f");
  ASSERT_TRUE(write(b, file.handle, 0, "read").has_value());
  ASSERT_TRUE(cluster.run(b, b.fs->fsync(file.handle)).has_value());
  // Leaves an access time that must be sent before the end.
  EXPECT_EQ(read(a, open(a, file.inode.id, {})), "read");
  ASSERT_TRUE(cluster.run(a, a.fs->stop()).has_value());
  cluster.world.run_for(1s);
  EXPECT_EQ(a.fs->lease_stats().sessions_lost, 0u);
  cluster.lead(1);
  const runtime::Instant began = cluster.world.now();
  (void)create(b, "g");
  EXPECT_LT(cluster.world.now() - began, 3s);
}

TEST_F(LeasesTest, a_holder_that_stands_still_is_fenced_and_its_late_write_refused) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "old").has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)).has_value());
  const HandleId there = open(b, file.inode.id, writing());
  ASSERT_TRUE(write(a, file.handle, 0, "late").has_value());
  a.node.pause(40s);
  const runtime::Instant began = cluster.world.now();
  ASSERT_TRUE(write(b, there, 0, "new").has_value());
  EXPECT_LT(cluster.world.now() - began, 15s);
  EXPECT_GT(cluster.world.now() - began, 5s);  // the holder got its time
  ASSERT_TRUE(cluster.run(b, b.fs->fsync(there)).has_value());
  cluster.world.run_for(60s);
  EXPECT_FALSE(cluster.run(a, a.fs->fsync(file.handle)).has_value());
  EXPECT_EQ(read(b, there), "new");
  EXPECT_EQ(read(a, file.handle), "new");
  EXPECT_EQ(a.fs->lease_stats().sessions_lost, 1u);
}

TEST_F(LeasesTest, who_asks_to_be_missed_sooner_trusts_its_leases_for_less_time) {
  Options quick;
  quick.silent_after = 4s;
  SharedCluster::Client& c = cluster.add_client("c", quick);
  const Opened file = create(c, "f");
  ASSERT_TRUE(write(c, file.handle, 0, "old").has_value());
  ASSERT_TRUE(cluster.run(c, c.fs->fsync(file.handle)).has_value());
  EXPECT_EQ(read(c, file.handle), "old");  // from now on it needs no server for that
  cluster.world.partition({"c"}, {"s0", "s1"});
  const runtime::Instant began = cluster.world.now();
  ASSERT_TRUE(write(b, open(b, file.inode.id, writing()), 0, "new").has_value());
  EXPECT_LT(cluster.world.now() - began, 5s);
  EXPECT_GT(cluster.world.now() - began, 3s);
  std::optional<std::string> seen;
  runtime::Scope scope(c.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle, std::optional<std::string>* out) -> Task<void> {
    const Result<ReadResult> got = co_await fs->read(handle, 0, 100).result();
    *out = got && !got->pieces.empty() ? std::string(got->pieces[0].text()) : std::string();
  }(c.fs.get(), file.handle, &seen));
  cluster.world.run_for(1s);
  EXPECT_EQ(seen, std::nullopt) << "it reads what it no longer holds";
  cluster.world.heal();
  EXPECT_TRUE(cluster.world.run_until([&] { return seen.has_value(); }, 60s));
  EXPECT_EQ(seen, "new");
}

// A client that stands for others, as an NFS gateway does, has locked a file and dies. What it leaves: the
// time of the leader, its successor, and who waits.
TEST_F(LeasesTest, left_locks_wait_for_who_reclaims_them_and_then_for_nobody) {
  cluster.raise_level();
  Options gateway;
  gateway.silent_after = 4s;
  gateway.leaves_locks = true;
  SharedCluster::Client& dead = cluster.add_client("dead", gateway);
  SharedCluster::Client& heir = cluster.add_client("heir", gateway);
  Lock first, second;
  first.exclusive = second.exclusive = true;
  first.end = 9;
  second.start = 10;
  const Opened file = create(dead, "f");
  const HandleId here = open(b, file.inode.id, writing());
  const HandleId there = open(heir, file.inode.id, writing());
  for (const Lock& lock : {first, second})
    ASSERT_TRUE(cluster.run(dead, dead.fs->set_lock(file.handle, lock)).value());
  cluster.world.isolate("dead");
  const runtime::Instant died = cluster.world.now();
  EXPECT_TRUE(cluster.run(heir, heir.fs->reclaim_lock(there, first)).value());
  EXPECT_LT(cluster.world.now() - died, 6s) << "its session is over after four seconds";
  cluster.lead(1);
  struct Patient final : LockWait {
    bool cancelled() const override { return false; }
  } wait;
  const runtime::Instant led = cluster.world.now();
  EXPECT_EQ(cluster.run(b, b.fs->wait_for_lock(here, second, wait)).value(), LockOutcome::held);
  EXPECT_GE(cluster.world.now() - died, meta::kLocksLeft);
  EXPECT_LT(cluster.world.now() - led, meta::kLocksLeft + 2s);
  EXPECT_FALSE(cluster.run(b, b.fs->set_lock(here, first)).value());
}

// It is stopped while those for whom it has locked go on elsewhere.
TEST_F(LeasesTest, who_ends_in_order_leaves_its_locks_too) {
  cluster.raise_level();
  Options gateway;
  gateway.leaves_locks = true;
  SharedCluster::Client& ends = cluster.add_client("ends", gateway);
  Lock lock;
  lock.exclusive = true;
  const Opened file = create(ends, "f");
  const HandleId here = open(b, file.inode.id, writing());
  ASSERT_TRUE(cluster.run(ends, ends.fs->set_lock(file.handle, lock)).value());
  ends.fs->leave_locks();
  ASSERT_TRUE(cluster.run(ends, ends.fs->release(file.handle)).has_value());
  ASSERT_TRUE(cluster.run(ends, ends.fs->stop()).has_value());
  EXPECT_FALSE(cluster.run(b, b.fs->set_lock(here, lock)).value());
  EXPECT_TRUE(cluster.run(b, b.fs->reclaim_lock(here, lock)).value());
}

// A lock that another client has is waited for once: it may be of the dead session. Further ones are refused.
TEST_F(LeasesTest, who_reclaims_what_another_has_does_not_wait_for_each_lock) {
  Lock all, part;
  all.exclusive = part.exclusive = true;
  part.end = 5;
  const Opened file = create(a, "f");
  const HandleId here = open(b, file.inode.id, writing());
  ASSERT_TRUE(cluster.run(a, a.fs->set_lock(file.handle, all)).value());
  EXPECT_FALSE(cluster.run(b, b.fs->reclaim_lock(here, all)).value());
  const runtime::Instant began = cluster.world.now();
  EXPECT_FALSE(cluster.run(b, b.fs->reclaim_lock(here, part)).value());
  EXPECT_LT(cluster.world.now() - began, 1s);
}

// The client lives and sends keep-alives, but learns of the fence only with the next one. By then it has lost
// all its leases in the shard.
TEST_F(LeasesTest, who_owes_a_lease_when_it_is_fenced_trusts_no_other_either) {
  const Opened owed = create(a, "f");
  const Opened other = create(b, "g");
  ASSERT_EQ(owed.inode.id.shard(), other.inode.id.shard());
  ASSERT_TRUE(write(a, owed.handle, 0, std::string(64 << 10, 'o')).has_value());
  EXPECT_EQ(size_of(a, other.inode.id), 0u);
  a.chunks->delay = 25s;  // its flush takes longer than a recall may take
  const runtime::Instant began = cluster.world.now();
  (void)open(b, owed.inode.id, writing());
  EXPECT_GT(cluster.world.now() - began, 15s);  // the client got its time
  ASSERT_TRUE(write(b, other.handle, 0, "new").has_value());
  EXPECT_EQ(size_of(a, other.inode.id), 3u);
}

// A late request of the old session may meet a lease that the same client has under its new session. The
// client may give this lease back only when the late request has ended, so the request must not wait for it.
TEST_F(LeasesTest, a_late_request_of_an_old_session_waits_for_no_lease) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, std::string(64 << 10, 'o')).has_value());
  runtime::Scope scope(a.node.executor());
  const auto synced = std::make_shared<bool>(false);
  scope.spawn([](FileSystem* fs, HandleId handle, std::shared_ptr<bool> done) -> Task<void> {
    (void)co_await fs->fsync(handle).result();
    *done = true;
  }(a.fs.get(), file.handle, synced));
  cluster.world.isolate("a");
  cluster.world.run_for(12s);
  cluster.world.heal();
  ASSERT_TRUE(cluster.world.run_until([&] { return a.fs->lease_stats().sessions_lost == 1; }, 5s));
  EXPECT_FALSE(*synced);
  EXPECT_EQ(size_of(a, file.inode.id), 0u);  // gets a lease under the new session
  EXPECT_FALSE(*synced);
  cluster.world.run_for(5s);
  EXPECT_TRUE(*synced);
  EXPECT_EQ(a.fs->lease_stats().sessions_lost, 1u);
}

// One shard has fenced the session, and another one, which has not heard of that, coordinates a rename for
// it.
TEST_F(LeasesTest, a_transaction_for_a_fenced_session_changes_nothing_that_others_hold) {
  ASSERT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, "g")).has_value());  // a holds the directory now
  const auto ask = [&](auto op) {
    cluster::ShardRequest request;
    request.kind = decltype(op)::kKind;
    request.body = wire::encode(op);
    auto& server = *cluster.servers[cluster.leader];
    return sim::run(cluster.world, server.node, server.service->execute(std::move(request)))->code;
  };
  const SessionId session{777};
  ASSERT_EQ(ask(meta::AttachSession{session}), Errc::ok);
  ASSERT_EQ(ask(meta::FenceSession{session}), Errc::ok);
  const meta::ChangeDentry part{meta::kRootInode, "g", InodeId{}, InodeId{99}, FileType::regular};
  EXPECT_EQ(ask(meta::Prepare{TxnId{1}, ShardId{0}, {}, 1, {part}, session}), Errc::fenced);
}

// The change waits behind a flush that is under way, and is lost together with the session.
TEST_F(LeasesTest, a_change_of_attributes_that_was_lost_is_not_called_committed) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "x").has_value());
  cluster.world.isolate("a");
  runtime::Scope scope(a.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    (void)co_await fs->fsync(handle).result();
  }(a.fs.get(), file.handle));
  cluster.world.run_for(1s);
  std::optional<Result<std::optional<Inode>>> committed;
  scope.spawn(
      [](FileSystem* fs, InodeId inode, std::optional<Result<std::optional<Inode>>>* out) -> Task<void> {
        AttributeChange change;
        change.mode = 0600;
        (void)co_await fs->set_attributes(inode, change).result();
        *out = co_await fs->commit_attributes(inode).result();
      }(a.fs.get(), file.inode.id, &committed));
  cluster.world.run_for(12s);
  cluster.world.heal();
  ASSERT_TRUE(cluster.world.run_until([&] { return committed.has_value(); }, 20s));
  EXPECT_EQ(a.fs->lease_stats().sessions_lost, 1u);
  EXPECT_FALSE(committed->has_value());
}

TEST_F(LeasesTest, a_client_cut_off_does_not_trust_what_it_knew) {
  const Opened file = create(a, "f");
  EXPECT_EQ(size_of(b, file.inode.id), 0u);
  cluster.world.isolate("b");
  cluster.world.run_for(9s);  // longer than a lease may be trusted
  auto asked = std::make_shared<std::optional<Result<Inode>>>();
  runtime::Scope scope(b.node.executor());
  scope.spawn([](FileSystem* fs, InodeId inode, decltype(asked) out) -> Task<void> {
    out->emplace(co_await fs->get_attributes(inode).result());
  }(b.fs.get(), file.inode.id, asked));
  cluster.world.run_for(1s);
  EXPECT_FALSE(asked->has_value());
  ASSERT_TRUE(write(a, file.handle, 0, "four").has_value());
  cluster.world.heal();
  ASSERT_TRUE(cluster.world.run_until([&] { return asked->has_value(); }, 60s));
  ASSERT_TRUE((*asked)->has_value());
  EXPECT_EQ((**asked)->size, 4u);
}

TEST_F(LeasesTest, a_new_leader_knows_what_was_granted_before) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, reading());
  for (int i = 0; i < 6; ++i) {
    const std::string text = "version " + std::to_string(i);
    ASSERT_TRUE(write(a, file.handle, 0, text).has_value());  // only buffered
    cluster.lead(cluster.leader == 0 ? 1 : 0);
    const runtime::Instant began = cluster.world.now();
    ASSERT_EQ(read(b, there), text);
    // All clients reclaimed their leases, so there is no need to wait longer.
    EXPECT_LT(cluster.world.now() - began, 5s);
  }
  EXPECT_EQ(a.fs->lease_stats().sessions_lost + b.fs->lease_stats().sessions_lost, 0u);
}

// The next change of leader may come at any moment. What a client has told one leader must not keep it from
// telling the next.
TEST_F(LeasesTest, leaders_that_follow_each_other_closely_lose_no_client) {
  const Opened file = create(a, "f");
  EXPECT_EQ(size_of(b, file.inode.id), 0u);
  for (int i = 0; i < 40; ++i) {
    cluster.lead(1 - cluster.leader);
    cluster.world.run_for(i * 50us);
    cluster.lead(1 - cluster.leader);
    cluster.world.run_for(12s);  // longer than a leader waits for clients
    ASSERT_EQ(a.fs->lease_stats().sessions_lost + b.fs->lease_stats().sessions_lost, 0u) << i;
  }
}

// While a change waits at the new leader, other clients reclaim leases. The leader must recall these too.
TEST_F(LeasesTest, a_new_leader_recalls_what_it_is_told_while_a_change_waits) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  EXPECT_EQ(size_of(b, file.inode.id), 0u);  // gives b a read lease
  b.node.pause(3s);
  cluster.lead(1);
  AttributeChange change;
  change.mode = 0600;
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, change)).has_value());
  const auto seen = cluster.run(b, b.fs->get_attributes(file.inode.id));
  ASSERT_TRUE(seen.has_value());
  EXPECT_EQ(seen->mode & 0777, 0600);
}

TEST_F(LeasesTest, a_new_leader_waits_for_one_that_stands_still_but_not_for_ever) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, reading());
  EXPECT_EQ(read(b, there), "");
  b.node.pause(60s);
  cluster.lead(1);
  const runtime::Instant began = cluster.world.now();
  ASSERT_TRUE(write(a, file.handle, 0, "x").has_value());
  auto synced = cluster.run(a, a.fs->fsync(file.handle));
  EXPECT_TRUE(synced.has_value());
  EXPECT_GT(cluster.world.now() - began, 5s);
  EXPECT_LT(cluster.world.now() - began, 16s);
}

// Like a virtual machine that is moved, or a process that gets no processor time.
TEST_F(LeasesTest, a_leader_that_stood_still_blames_no_client) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, reading());
  ASSERT_TRUE(write(a, file.handle, 0, std::string(64 << 10, 'x')).has_value());
  // The leader stops in the middle of a recall.
  a.chunks->delay = 2s;
  runtime::Scope scope(b.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    (void)co_await fs->read(handle, 0, 1).result();
  }(b.fs.get(), there));
  cluster.world.run_for(1s);
  cluster.servers[0]->node.pause(60s);
  cluster.world.run_for(75s);
  // The new leader stops before any client has told it about its leases.
  cluster.lead(1);
  cluster.servers[1]->node.pause(60s);
  cluster.world.run_for(75s);
  EXPECT_EQ(a.fs->lease_stats().sessions_lost + b.fs->lease_stats().sessions_lost, 0u);
}

}  // namespace
}  // namespace claudefs::client::testing
