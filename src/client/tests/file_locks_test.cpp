// Goal: locks hold over all clients, whoever closes, waits, stands still or dies.
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

Lock exclusive(u64 owner, bool flock = false) {
  Lock out;
  out.owner = owner;
  out.exclusive = true;
  out.flock = flock;
  return out;
}

TEST_F(LeasesTest, a_lock_has_one_holder_over_all_clients) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  for (const bool flock : {false, true}) {
    EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1, flock))));
    EXPECT_FALSE(*cluster.run(b, b.fs->set_lock(there, exclusive(1, flock))));
    EXPECT_TRUE(cluster.run(b, b.fs->test_lock(there, exclusive(1, flock)))->has_value());
    cluster.lead(cluster.leader == 0 ? 1 : 0);  // the lock outlives its leader
    EXPECT_FALSE(*cluster.run(b, b.fs->set_lock(there, exclusive(1, flock))));
    ASSERT_TRUE(cluster.run(a, a.fs->unlock(file.handle, exclusive(1, flock))).has_value());
    EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, exclusive(1, flock))));
    ASSERT_TRUE(cluster.run(b, b.fs->unlock(there, exclusive(1, flock))).has_value());
  }
  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1))));
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, exclusive(1))));
}

TEST_F(LeasesTest, a_wait_for_a_lock_ends_with_its_release_and_with_its_holder) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  Never wait;
  std::optional<Result<LockOutcome>> outcome;
  const auto waiter = [](FileSystem* fs, HandleId handle, Lock lock, LockWait* how,
                         std::optional<Result<LockOutcome>>* out) -> Task<void> {
    out->emplace(co_await fs->wait_for_lock(handle, lock, *how).result());
  };
  runtime::Scope scope(b.node.executor());
  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1))));
  scope.spawn(waiter(b.fs.get(), there, exclusive(2), &wait, &outcome));
  cluster.world.run_for(3s);
  EXPECT_FALSE(outcome.has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->unlock(file.handle, exclusive(1))).has_value());
  ASSERT_TRUE(cluster.world.run_until([&] { return outcome.has_value(); }, 500ms));
  EXPECT_EQ(**outcome, LockOutcome::held);
  ASSERT_TRUE(cluster.run(b, b.fs->unlock(there, exclusive(2))).has_value());

  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1))));
  a.node.pause(100s);
  outcome.reset();
  scope.spawn(waiter(b.fs.get(), there, exclusive(2), &wait, &outcome));
  ASSERT_TRUE(cluster.world.run_until([&] { return outcome.has_value(); }, 15s));
  EXPECT_EQ(**outcome, LockOutcome::held);
  cluster.world.run_for(110s);
  // The program still believes that it has the lock, so its writes must fail.
  EXPECT_FALSE(write(a, file.handle, 0, "x").has_value());
}

TEST_F(LeasesTest, a_write_that_waits_while_its_lock_is_lost_fails) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  ASSERT_TRUE(write(b, there, 0, "b").has_value());
  cluster.world.run_for(5s);  // client a must ask for a lease again
  ASSERT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1))));
  std::optional<Result<void>> written;
  runtime::Scope scope(a.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle, std::optional<Result<void>>* out) -> Task<void> {
    out->emplace(co_await fs->write(handle, 0, Buffer::copy_of(as_bytes(std::string("a")))).result());
  }(a.fs.get(), file.handle, &written));
  a.node.pause(30s);
  ASSERT_TRUE(cluster.world.run_until([&] { return written.has_value(); }, 60s));
  EXPECT_EQ(a.fs->lease_stats().sessions_lost, 1u);
  EXPECT_FALSE(written->has_value());
  EXPECT_EQ(read(b, there), "b");
}

// Linux does not wait for the answer to a close, and the next program may ask for the lock at once.
TEST_F(LeasesTest, a_lock_is_free_when_its_holder_has_called_close) {
  const Opened file = create(a, "f");
  const HandleId other = open(a, file.inode.id, writing());
  ASSERT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1, true))));
  runtime::Scope scope(a.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    (void)co_await fs->release(handle).result();
  }(a.fs.get(), file.handle));
  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(other, exclusive(2, true))));
}

// The kernel closes the handle of a killed program although its request for a lock still waits here.
TEST_F(LeasesTest, a_close_ends_the_locks_of_its_owner_on_that_file_only) {
  const Opened file = create(a, "f");
  const Opened other = create(a, "other");
  const HandleId second = open(a, file.inode.id, writing());
  const HandleId there = open(b, file.inode.id, writing());
  const HandleId other_there = open(b, other.inode.id, writing());
  for (int round = 0; round < 2; ++round) {
    EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1))));
    EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(other.handle, exclusive(1))));
    ASSERT_TRUE(cluster.run(a, a.fs->unlock_all(second, 2)).has_value());
    EXPECT_TRUE(cluster.run(b, b.fs->test_lock(there, exclusive(3)))->has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->unlock_all(second, 1)).has_value());
    EXPECT_FALSE(cluster.run(b, b.fs->test_lock(there, exclusive(3)))->has_value());
    EXPECT_TRUE(cluster.run(b, b.fs->test_lock(other_there, exclusive(3)))->has_value());
  }
}

TEST_F(LeasesTest, a_handle_that_was_closed_gets_no_lock) {
  const Opened file = create(a, "f");
  const HandleId other = open(a, file.inode.id, writing());
  const HandleId there = open(b, file.inode.id, writing());
  ASSERT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, exclusive(1, true))));
  runtime::Scope scope(a.node.executor());
  cluster.next_answer_after = 500ms;
  scope.spawn([](FileSystem* fs, HandleId handle) -> Task<void> {
    (void)co_await fs->release(handle).result();
  }(a.fs.get(), file.handle));
  std::optional<Result<bool>> held;
  scope.spawn([](FileSystem* fs, HandleId handle, std::optional<Result<bool>>* out) -> Task<void> {
    out->emplace(co_await fs->set_lock(handle, exclusive(2, true)).result());
  }(a.fs.get(), other, &held));
  cluster.world.run_for(100ms);
  ASSERT_FALSE(held.has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->release(other)).has_value());
  ASSERT_TRUE(cluster.world.run_until([&] { return held.has_value(); }, 5s));
  EXPECT_FALSE(held->has_value());
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, exclusive(3, true))));
}

TEST_F(LeasesTest, of_several_locks_in_the_way_the_first_by_position_is_named) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  for (const u64 start : {10, 1, 5}) {
    Lock lock = exclusive(1);
    lock.start = start;
    lock.end = start + 1;
    ASSERT_TRUE(*cluster.run(a, a.fs->set_lock(file.handle, lock)));
  }
  EXPECT_EQ((*cluster.run(b, b.fs->test_lock(there, exclusive(1))))->start, 1);
}

// A lock that many want: a waiter that is just being told that the lock is held must still be woken by its
// release.
TEST_F(LeasesTest, nobody_sleeps_through_the_release_of_a_lock) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  runtime::Duration longest{};
  int done = 0;
  const auto worker = [](FileSystem* fs, runtime::Executor* clock, HandleId handle, u64 owner,
                         runtime::Duration* most, int* ended) -> Task<void> {
    Never wait;
    for (int round = 0; round < 60; ++round) {
      const runtime::Instant began = clock->now();
      (void)co_await fs->wait_for_lock(handle, exclusive(owner), wait).result();
      *most = std::max(*most, clock->now() - began);
      (void)co_await fs->unlock(handle, exclusive(owner)).result();
    }
    ++*ended;
  };
  runtime::Scope here(a.node.executor());
  runtime::Scope over_there(b.node.executor());
  for (const u64 owner : {1, 2}) {
    here.spawn(worker(a.fs.get(), &a.node.executor(), file.handle, owner, &longest, &done));
    over_there.spawn(worker(b.fs.get(), &b.node.executor(), there, owner, &longest, &done));
  }
  ASSERT_TRUE(cluster.world.run_until([&] { return done == 4; }, 100s));
  EXPECT_LT(longest, 900ms);
}

TEST_F(LeasesTest, a_circle_of_waits_is_found_over_clients) {
  const Opened one = create(a, "one");
  const Opened two = create(a, "two");
  const HandleId one_there = open(b, one.inode.id, writing());
  const HandleId two_there = open(b, two.inode.id, writing());
  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(one.handle, exclusive(1))));
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(two_there, exclusive(1))));
  Never wait;
  std::optional<Result<LockOutcome>> outcome;
  runtime::Scope scope(a.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle, LockWait* how,
                 std::optional<Result<LockOutcome>>* out) -> Task<void> {
    out->emplace(co_await fs->wait_for_lock(handle, exclusive(1), *how).result());
  }(a.fs.get(), two.handle, &wait, &outcome));
  cluster.world.run_for(500ms);
  Never mine;
  EXPECT_EQ(*cluster.run(b, b.fs->wait_for_lock(one_there, exclusive(1), mine)), LockOutcome::would_deadlock);
  EXPECT_FALSE(outcome.has_value());
  wait.stop = true;
  ASSERT_TRUE(cluster.world.run_until([&] { return outcome.has_value(); }, 2s));
  EXPECT_EQ(**outcome, LockOutcome::interrupted);
}

}  // namespace
}  // namespace claudefs::client::testing
