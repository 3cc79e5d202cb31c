// Goal: waiters get a lock in order and at a constant cost, and nobody is refused a lock that was closed.
#include <numeric>

#include "client/lock_host.h"
#include "client/tests/leases_fixture.h"
#include "meta/session_volume.h"

namespace claudefs::client::testing {
namespace lock_queue_test {

using namespace std::chrono_literals;

Lock flock_of(u64 owner, bool exclusive = true) {
  return {.owner = owner, .flock = true, .exclusive = exclusive, .pid = static_cast<u32>(owner)};
}

// A kernel that passes a close on only when it is made to.
struct SlowKernel final : LockHost {
  Task<bool> await_closes(InodeId) override {
    for (const HandleId handle : std::exchange(closed, {})) (void)co_await fs->release(handle).result();
    co_return true;
  }
  Task<meta::LockUser> describe_process(u32 pid) override {
    co_return meta::LockUser{.uid = 1000 + pid, .program = "train", .job = "job 7"};
  }
  FileSystem* fs = nullptr;
  std::vector<HandleId> closed;
};

class LockQueueTest : public LeasesTest {
 protected:
  using Client = SharedCluster::Client;
  struct Rank {
    Client* at;
    HandleId handle;
    Lock lock;
    runtime::Duration hold;
    Never wait{};
  };
  static Task<void> take_turn(Rank* rank, std::vector<u64>* served) {
    const auto outcome = co_await rank->at->fs->wait_for_lock(rank->handle, rank->lock, rank->wait).result();
    if (!outcome || *outcome != LockOutcome::held) co_return;
    served->push_back(rank->lock.owner);
    co_await rank->at->node.executor().sleep(rank->hold);
    (void)co_await rank->at->fs->unlock(rank->handle, rank->lock).result();
  }
  // Returns when the rank holds the lock or is queued.
  Rank& start(Client& at, Lock lock, runtime::Duration hold = 1ms) {
    Rank& rank = ranks.emplace_back(&at, open(at, file.inode.id, writing()), lock, hold);
    scopes.emplace_back(at.node.executor()).spawn(take_turn(&rank, &served));
    cluster.world.run_for(30ms);
    return rank;
  }
  void lock_here(Lock lock) { ASSERT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, lock))); }
  void unlock_here(Lock lock) { ASSERT_TRUE(cluster.run(a, a.fs->unlock(file.handle, lock)).has_value()); }
  bool have_been_served(std::size_t count, runtime::Duration limit) {
    return cluster.world.run_until([&] { return served.size() >= count; }, limit);
  }
  static std::vector<u64> from_one_to(u64 last) {
    std::vector<u64> out(last);
    std::iota(out.begin(), out.end(), 1);
    return out;
  }
  template <class Op>
  cluster::ShardReply execute(const Op& op, cluster::RequestId id = {}) {
    SharedCluster::Server& server = *cluster.servers[cluster.leader];
    return *sim::run(cluster.world, server.node,
                     server.service->execute({ShardId{0}, Op::kKind, id, wire::encode(op)}));
  }
  Client& add_fast_client(const std::string& name) {
    cluster.raise_level();
    return cluster.add_client(name, {.names = NameSync::fast});
  }

  const Opened file = create(a, "f");
  std::vector<u64> served;
  std::deque<Rank> ranks;
  std::deque<runtime::Scope> scopes;
};

TEST_F(LockQueueTest, waiters_are_served_in_order_with_three_requests_each) {
  constexpr u64 kRanks = 64;
  lock_here(flock_of(100));
  const u64 before = cluster.requests_of[meta::SetLock::kKind];
  for (u64 rank = 1; rank <= kRanks; ++rank) start(rank % 3 == 0 ? a : b, flock_of(rank));
  cluster.world.run_for(10s);
  unlock_here(flock_of(100));
  ASSERT_TRUE(have_been_served(kRanks, 2s));
  EXPECT_EQ(served, from_one_to(kRanks));
  EXPECT_LE(cluster.requests_of[meta::SetLock::kKind] - before, 3 * kRanks + 3);
}

TEST_F(LockQueueTest, a_release_lets_all_readers_in_that_come_before_the_next_writer) {
  lock_here(flock_of(100));
  for (u64 rank = 1; rank <= 5; ++rank) start(b, flock_of(rank, rank == 4), 300ms);
  unlock_here(flock_of(100));
  cluster.world.run_for(200ms);
  EXPECT_EQ(served.size(), 3u);
  ASSERT_TRUE(have_been_served(5, 1s));
  EXPECT_EQ(served[3], 4u);
}

TEST_F(LockQueueTest, a_turn_may_overtake_the_refusal) {
  lock_here(flock_of(100));
  cluster.world.run_for(100ms);
  cluster.answers_after[meta::SetLock::kKind] = 200ms;
  start(b, flock_of(1));
  unlock_here(flock_of(100));
  EXPECT_TRUE(have_been_served(1, 500ms));
}

TEST_F(LockQueueTest, the_order_outlives_the_leader) {
  lock_here(flock_of(100));
  for (u64 rank = 1; rank <= 6; ++rank) start(rank % 2 == 0 ? a : b, flock_of(rank));
  cluster.lead(1);
  unlock_here(flock_of(100));
  start(a, flock_of(7));
  ASSERT_TRUE(have_been_served(7, 5s));
  EXPECT_EQ(served, from_one_to(7));
}

TEST_F(LockQueueTest, waiters_that_have_left_or_died_hold_nobody_up_for_long) {
  Client& dying = cluster.add_client("dying");
  lock_here(flock_of(100));
  start(b, flock_of(1)).wait.stop = true;
  start(b, flock_of(2));
  start(dying, flock_of(3));
  start(b, flock_of(4));
  cluster.world.run_for(100ms);
  dying.node.pause(100s);
  unlock_here(flock_of(100));
  EXPECT_TRUE(have_been_served(1, 100ms));
  EXPECT_TRUE(have_been_served(2, 3s));
  EXPECT_EQ(served, (std::vector<u64>{2, 4}));
}

TEST_F(LockQueueTest, readers_that_overlap_do_not_starve_a_writer) {
  start(a, flock_of(1, false), 5s);
  start(b, flock_of(1000));
  for (u64 reader = 2; reader < 12 && std::ranges::count(served, 1000) == 0; ++reader) {
    cluster.world.run_for(4s);
    start(a, flock_of(reader, false), 5s);
  }
  EXPECT_EQ(std::ranges::count(served, 1000), 1);
}

// The holder may be waiting for that reader, in a barrier or a pipe.
TEST_F(LockQueueTest, a_blocked_writer_delays_readers_only_briefly) {
  lock_here(flock_of(100, false));
  start(b, flock_of(1));
  const HandleId there = open(b, file.inode.id, writing());
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, flock_of(2, false))));
  start(a, flock_of(3, false));
  EXPECT_TRUE(have_been_served(1, 2s));
  start(a, flock_of(4, false));
  EXPECT_EQ(served, (std::vector<u64>{3, 4}));
}

TEST_F(LockQueueTest, a_holder_can_upgrade_while_others_wait_for_it) {
  lock_here({.owner = 100});
  start(b, {.owner = 1, .exclusive = true});
  start(a, {.owner = 100, .exclusive = true});
  EXPECT_TRUE(have_been_served(2, 100ms));
  EXPECT_EQ(served, (std::vector<u64>{100, 1}));
}

TEST_F(LockQueueTest, a_program_that_polls_does_not_take_a_waiters_turn) {
  lock_here(flock_of(100));
  start(b, flock_of(1), 1s);
  b.node.pause(200ms);
  unlock_here(flock_of(100));
  EXPECT_FALSE(*cluster.run(a, a.fs->set_lock(file.handle, flock_of(100))));
  EXPECT_TRUE(have_been_served(1, 100ms));
}

TEST_F(LockQueueTest, a_delegation_does_not_let_a_mount_pass_the_queue) {
  Client& fast = add_fast_client("fast");
  const HandleId handle = open(fast, file.inode.id, writing());
  ASSERT_TRUE(*cluster.run(fast, fast.fs->set_lock(handle, flock_of(100))));
  cluster.world.run_for(100ms);
  start(b, flock_of(1));
  cluster.world.run_for(5s);
  // Its turn comes while it cannot ask.
  b.node.pause(300ms);
  ASSERT_TRUE(cluster.run(fast, fast.fs->unlock(handle, flock_of(100))).has_value());
  const meta::TestLock before_delegation{file.inode.id, {.owner = ~u64{0}, .flock = true, .exclusive = true}};
  EXPECT_FALSE(wire::decode<meta::SetLockReply>(execute(before_delegation).body)->in_the_way.empty());
  start(fast, flock_of(2));
  ASSERT_TRUE(have_been_served(2, 1s));
  EXPECT_EQ(served, from_one_to(2));
}

TEST_F(LockQueueTest, a_lock_is_free_once_close_has_returned_on_another_mount) {
  SlowKernel kernel;
  kernel.fs = a.fs.get();
  a.fs->set_lock_host(&kernel);
  const HandleId there = open(b, file.inode.id, writing());
  const auto lock_and_close = [&](bool is_last) {
    const HandleId handle = open(a, file.inode.id, writing());
    ASSERT_TRUE(*cluster.run(a, a.fs->set_lock(handle, flock_of(1))));
    ASSERT_TRUE(cluster.run(a, a.fs->unlock_all(handle, 77)).has_value());
    if (is_last) kernel.closed.push_back(handle);
  };
  lock_and_close(true);
  EXPECT_FALSE(cluster.run(b, b.fs->test_lock(there, flock_of(2)))->has_value());
  lock_and_close(true);
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, flock_of(2))));
  ASSERT_TRUE(cluster.run(b, b.fs->unlock(there, flock_of(2))).has_value());
  lock_and_close(false);
  EXPECT_FALSE(*cluster.run(b, b.fs->set_lock(there, flock_of(2))));
  a.fs->set_lock_host(nullptr);
}

TEST_F(LockQueueTest, a_silent_holder_delays_a_refusal_only_briefly) {
  const HandleId there = open(b, file.inode.id, writing());
  lock_here(flock_of(1));
  ASSERT_FALSE(*cluster.run(b, b.fs->set_lock(there, flock_of(2))));
  a.node.pause(7s);
  const runtime::Instant began = cluster.world.now();
  for (int i = 0; i < 10; ++i) EXPECT_FALSE(*cluster.run(b, b.fs->set_lock(there, flock_of(2))));
  EXPECT_LT(cluster.world.now() - began, 4s);
}

TEST_F(LockQueueTest, the_listing_has_holders_and_then_waiters) {
  SlowKernel kernel;
  a.fs->set_lock_host(&kernel);
  lock_here(flock_of(1));
  cluster.world.run_for(4s);
  start(b, flock_of(2, false));
  cluster.world.run_for(2s);
  const auto list = [&](meta::ListLocks op) {
    return wire::decode<meta::ListLocks::Reply>(execute(op).body)->files;
  };
  const std::vector<meta::LockedFile> files = list({});
  ASSERT_EQ(files.size(), 1u);
  EXPECT_EQ(files[0].path, "/f");
  ASSERT_EQ(files[0].locks.size(), 2u);
  const meta::ListedLock &holder = files[0].locks[0], &waiter = files[0].locks[1];
  EXPECT_FALSE(holder.waits);
  EXPECT_EQ(std::tie(holder.user.uid, holder.user.program, holder.user.job),
            std::tuple(1001u, "train", "job 7"));
  EXPECT_EQ(holder.user.age_ms.value_or(0) / 1000, 6u);
  EXPECT_TRUE(waiter.waits);
  EXPECT_EQ(waiter.user.age_ms.value_or(0) / 1000, 2u);
  EXPECT_EQ(list({.waited_ms = 1000}).size(), 1u);
  EXPECT_TRUE(list({.waited_ms = 3000}).empty());
  EXPECT_TRUE(list({.volumes = {VolumeId{9}}}).empty());
  a.fs->set_lock_host(nullptr);
}

TEST_F(LockQueueTest, a_file_of_another_volume_cannot_be_locked) {
  const SessionId foreign{meta::session_bits_of(VolumeId{9}) | 1};
  lock_here(flock_of(1));
  for (const bool flock : {false, true}) {
    const meta::SetLock op{.inode = file.inode.id, .lock = {.session = foreign, .flock = flock}};
    EXPECT_EQ(execute(op, {foreign, 0, 0}).code, Errc::stale);
  }
}

}  // namespace lock_queue_test
}  // namespace claudefs::client::testing
