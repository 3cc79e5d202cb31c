// Goal: a mount that alone uses a file's locks sends nothing for them, mounts that take turns pay for whole
// transactions, and neither changes who gets a lock or what it sees.
#include "client/tests/held_fixture.h"
#include "meta/acl.h"
#include "meta/lock_lease.h"

namespace claudefs::client::testing {
namespace local_locks_test {

using namespace std::chrono_literals;

Lock whole_file(u64 owner, bool exclusive = true) { return {.owner = owner, .exclusive = exclusive}; }

struct LocalLocksTest : HeldInodesTest {
  using Client = SharedCluster::Client;
  HandleId open(Client& at) { return cluster.run(at, at.fs->open(file, writing()))->handle; }
  bool lock(Client& at, HandleId handle, Lock wanted) {
    return *cluster.run(at, at.fs->set_lock(handle, wanted));
  }
  void unlock(Client& at, HandleId handle, Lock held) {
    EXPECT_TRUE(cluster.run(at, at.fs->unlock(handle, held)));
  }
  // Afterwards the mount asks for slices.
  void take_turns(Client& at, HandleId handle) {
    for (int i = 0; i < 2; ++i) {
      EXPECT_TRUE(lock(at, handle, whole_file(99)));
      unlock(at, handle, whole_file(99));
    }
  }

  // Each appends the size that it has seen under the lock, `rounds` times.
  static Task<Result<void>> append_sizes(Client* at, InodeId file, u64 owner, int rounds,
                                         std::vector<u64>* served) {
    Never wait;
    for (int round = 0; round < rounds; ++round) {
      const HandleId handle = (co_await at->fs->open(file, writing())).handle;
      (void)co_await at->fs->wait_for_lock(handle, whole_file(owner), wait);
      served->push_back(owner);
      const u64 size = (co_await at->fs->get_attributes(file)).size;
      co_await at->node.executor().sleep(2ms);
      co_await at->fs->write(handle, size, Buffer::copy_of("x"));
      co_await at->fs->unlock(handle, whole_file(owner));
      co_await at->fs->release(handle);
    }
    co_return Result<void>();
  }
  static Task<void> expect_success(Task<Result<void>> work) {
    EXPECT_TRUE(co_await std::move(work).result());
  }
  void start(Client& at, u64 owner, int rounds = 1) {
    scopes.emplace_back(at.node.executor())
        .spawn(expect_success(append_sizes(&at, file, owner, rounds, &served)));
  }
  static Task<void> wait_and_unlock(Client* at, HandleId handle, u64 owner, std::vector<u64>* served) {
    Never wait;
    EXPECT_TRUE(co_await at->fs->wait_for_lock(handle, whole_file(owner), wait).result());
    served->push_back(owner);
    co_await at->node.executor().sleep(1ms);
    EXPECT_TRUE(co_await at->fs->unlock(handle, whole_file(owner)).result());
  }
  void start_waiter(Client& at, HandleId handle, u64 owner) {
    scopes.emplace_back(at.node.executor()).spawn(wait_and_unlock(&at, handle, owner, &served));
    cluster.world.run_for(5ms);
  }
  void await_served(std::size_t count) {
    EXPECT_TRUE(cluster.world.run_until([&] { return served.size() == count; }, 20s));
    cluster.world.run_for(100ms);
  }

  const InodeId file = create(a, meta::kRootInode, "f")->inode.id;
  Client& c = cluster.add_client("c", fast());
  std::vector<u64> served;
  std::deque<runtime::Scope> scopes;
};

TEST_F(LocalLocksTest, brief_locks_of_one_mount_cost_nothing) {
  const HandleId here = open(a), there = open(b);
  u64 before = 0;
  for (int round = 0; round < 20; ++round) {
    if (round == 5) before = cluster.requests;
    EXPECT_TRUE(lock(a, here, whole_file(1, false)));
    EXPECT_TRUE(lock(a, here, whole_file(1)));
    unlock(a, here, whole_file(1));
    cluster.world.run_for(100ms);
  }
  EXPECT_EQ(cluster.requests, before);
  EXPECT_TRUE(lock(a, here, whole_file(1)));
  EXPECT_FALSE(lock(b, there, whole_file(2)));
}

TEST_F(LocalLocksTest, waiters_of_one_mount_are_served_in_order_and_cost_nothing) {
  const HandleId here = open(a);
  take_turns(a, here);
  cluster.world.run_for(200ms);
  const u64 before = cluster.requests;
  ASSERT_TRUE(lock(a, here, whole_file(100, false)));
  start_waiter(a, here, 1);
  start_waiter(a, here, 2);
  unlock(a, here, whole_file(100));
  start_waiter(a, here, 3);
  await_served(3);
  EXPECT_EQ(served, (std::vector<u64>{1, 2, 3}));
  EXPECT_EQ(cluster.requests, before);
}

TEST_F(LocalLocksTest, a_program_that_locks_again_comes_after_the_waiters_of_its_mount) {
  take_turns(a, open(a));
  start(a, 1, 3);
  start(a, 2, 3);
  await_served(6);
  EXPECT_EQ(served, (std::vector<u64>{1, 2, 1, 2, 1, 2}));
}

TEST_F(LocalLocksTest, a_waiter_on_the_holders_mount_comes_before_a_later_one_elsewhere) {
  const HandleId here = open(a), there = open(b);
  take_turns(a, here);
  cluster.world.run_for(6s);
  for (int i = 0; i < 2; ++i) ASSERT_TRUE(lock(a, here, whole_file(100)));
  start_waiter(a, here, 1);
  start_waiter(b, there, 2);
  cluster.world.run_for(1s);
  unlock(a, here, whole_file(100));
  await_served(2);
  EXPECT_EQ(served, (std::vector<u64>{1, 2}));
}

TEST_F(LocalLocksTest, mounts_take_turns_at_few_requests_and_see_each_others_writes) {
  constexpr int kRounds = 100;
  Client& d = cluster.add_client("d", fast());
  const u64 before = cluster.requests;
  start(a, 1, kRounds);
  start(c, 2, kRounds);
  start(d, 3, kRounds);
  await_served(3 * kRounds);
  EXPECT_LE(cluster.requests - before, 3u * 3 * kRounds);
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(file))->size, 3u * kRounds);
  for (std::size_t i = 30; i < served.size() - 30; ++i) ASSERT_EQ(served[i], served[i - 3]) << i;
}

TEST_F(LocalLocksTest, a_program_that_keeps_the_file_open_does_not_overtake_another_mount) {
  const HandleId here = open(a), there = open(c);
  take_turns(c, there);
  take_turns(a, here);
  ASSERT_TRUE(lock(a, here, whole_file(100)));
  start_waiter(c, there, 1);
  unlock(a, here, whole_file(100));
  start_waiter(a, here, 2);
  await_served(2);
  EXPECT_EQ(served, (std::vector<u64>{1, 2}));
}

TEST_F(LocalLocksTest, a_lock_that_is_kept_delays_refusals_only_briefly) {
  const HandleId here = open(a), there = open(c);
  take_turns(c, there);
  take_turns(a, here);
  ASSERT_TRUE(lock(a, here, whole_file(1)));
  const runtime::Instant began = cluster.world.now();
  for (int i = 0; i < 20; ++i) EXPECT_FALSE(lock(c, there, whole_file(2)));
  EXPECT_LT(cluster.world.now() - began, 3 * meta::kMaxSlice);
}

TEST_F(LocalLocksTest, nobody_waits_for_a_slice_of_a_file_that_cannot_be_delegated) {
  ASSERT_TRUE(cluster.run(
      a, a.fs->set_xattr(file, std::string(meta::kCapability), Buffer::zeros(20), meta::XattrMode::set)));
  const HandleId there = open(c);
  take_turns(c, there);
  cluster.world.run_for(1s);
  ASSERT_TRUE(lock(b, open(b), whole_file(1)));
  const runtime::Instant began = cluster.world.now();
  EXPECT_FALSE(lock(c, there, whole_file(2)));
  EXPECT_LT(cluster.world.now() - began, meta::kMaxSlice);
}

TEST_F(LocalLocksTest, a_close_releases_only_what_no_unlock_has_released) {
  HandleId there = open(b);
  ASSERT_TRUE(lock(b, there, whole_file(1)));
  unlock(b, there, whole_file(1));
  const u64 before = cluster.requests_of[meta::SetLock::kKind];
  ASSERT_TRUE(cluster.run(b, b.fs->release(there)));
  EXPECT_EQ(cluster.requests_of[meta::SetLock::kKind], before);

  there = open(b);
  cluster.next_answer_after = 100ms;
  scopes.emplace_back(b.node.executor()).spawn(expect_success(b.fs->unlock(there, whole_file(1))));
  cluster.world.run_for(20ms);
  ASSERT_TRUE(lock(b, there, whole_file(1)));
  cluster.world.run_for(200ms);
  ASSERT_TRUE(cluster.run(b, b.fs->release(there)));
  EXPECT_TRUE(lock(a, open(a), whole_file(2)));
}

TEST_F(LocalLocksTest, a_slice_does_not_pass_the_queue) {
  const HandleId here = open(a), there = open(b);
  take_turns(a, here);
  ASSERT_TRUE(lock(b, there, whole_file(100)));
  Client& slow = cluster.add_client("slow");
  start_waiter(slow, open(slow), 1);
  slow.node.pause(100ms);
  unlock(b, there, whole_file(100));
  start_waiter(a, here, 2);
  await_served(2);
  EXPECT_EQ(served, (std::vector<u64>{1, 2}));
}

TEST_F(LocalLocksTest, a_change_that_a_recall_waits_for_does_not_wait_for_a_slice) {
  const HandleId here = open(a), there = open(c), holder = open(b);
  take_turns(c, there);
  take_turns(a, here);
  ASSERT_TRUE(lock(b, holder, whole_file(100)));
  cluster.world.run_for(3s);  // until a truncation asks for a delegation again
  start_waiter(c, there, 1);
  start_waiter(a, here, 2);
  const runtime::Instant began = cluster.world.now();
  EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file, {.size = 0})));
  EXPECT_LT(cluster.world.now() - began, meta::kMaxSlice);
  unlock(b, holder, whole_file(100));
  await_served(2);
}

}  // namespace local_locks_test
}  // namespace claudefs::client::testing
