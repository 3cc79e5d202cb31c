// Goal: a call that was under way when its process died takes effect once. Method: a simulated cluster that
// loses chosen messages, and a second client on the records of the first.
#include <list>

#include "base/tests/with_mutant.h"
#include "client/record_store.h"
#include "client/tests/leases_fixture.h"
#include "meta/steps.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct RecoveryTest : LeasesTest {
  Options with_records() {
    Options out;
    out.records = std::make_shared<RecordStore>(RecordMemory{*memory, memory});
    return out;
  }
  // Leaves 8 MiB of writes to "large" in the records.
  void die_with_writes(SharedCluster::Client& dead) {
    std::string content(8_MiB, 0);
    for (char& each : content) each = static_cast<char>(dead.node.random().next());
    ASSERT_TRUE(write(dead, create(dead, "large").handle, 0, content));
    dead.fs->commit_records();
    memory = std::make_shared<std::vector<std::byte>>(*memory);
    cluster.world.isolate("dead");
  }
  Options with_large_buffers() {
    Options out = with_records();
    out.flush_run_bytes = 16_MiB;
    return out;
  }
  std::shared_ptr<std::vector<std::byte>> memory = std::make_shared<std::vector<std::byte>>(64_MiB);
};

// Each request tells the shard which outcomes it may drop.
TEST_F(RecoveryTest, a_replay_that_overtakes_the_question_about_a_call_leaves_its_outcome) {
  cluster.raise_level();
  SharedCluster::Client& dead = cluster.add_client("dead", with_records());
  const InodeId file = create(b, "file").inode.id;
  ASSERT_TRUE(write(dead, create(dead, "log").handle, 0, "pending"));
  const CallId call{7};
  cluster.answers_after[meta::Link::kKind] = 1s;
  {
    runtime::Scope scope(dead.node.executor());
    scope.spawn([](Task<Result<Inode>> link) -> Task<void> {
      (void)co_await std::move(link).result();
    }(dead.fs->link(file, meta::kRootInode, "second", {}, call)));
    cluster.world.run_for(100ms);
    dead.fs->commit_records();
    memory = std::make_shared<std::vector<std::byte>>(*memory);
    cluster.world.isolate("dead");
  }
  cluster.answers_after.clear();

  cluster.loses_requests_of = meta::NoteAccessed::kKind;
  SharedCluster::Client& next = cluster.add_client("next", with_records());
  runtime::Event recovered(next.node.executor());
  runtime::Scope scope(next.node.executor());
  scope.spawn([](FileSystem* fs, runtime::Event* done) -> Task<void> {
    co_await fs->recover();
    done->set();
  }(next.fs.get(), &recovered));
  cluster.world.run_for(1s);
  cluster.loses_requests_of = 0;
  ASSERT_TRUE(cluster.world.run_until([&] { return recovered.is_set(); }, 30s));
  const Result<Inode> linked = cluster.run(next, next.fs->link(file, meta::kRootInode, "second", {}, call));
  ASSERT_TRUE(linked) << linked.error().to_string();
  EXPECT_EQ(linked->nlink, 2u);
}

TEST_F(RecoveryTest, a_successor_stores_buffered_data_in_parallel) {
  cluster.raise_level();
  die_with_writes(cluster.add_client("dead", with_large_buffers()));
  SharedCluster::Client& next = cluster.add_client("next", with_records());
  next.chunks->delay = 100ms;
  ASSERT_TRUE(sim::run(cluster.world, next.node, next.fs->recover()));
  EXPECT_GT(next.chunks->stores, 8);
  EXPECT_EQ(next.chunks->stores_after_pause, 1);
}

TEST_F(RecoveryTest, a_successor_on_a_full_cluster_commits_its_data_inline) {
  cluster.raise_level();
  die_with_writes(cluster.add_client("dead", with_large_buffers()));
  SharedCluster::Client& next = cluster.add_client("next", with_records());
  next.chunks->store_failure = Errc::no_space;
  const u64 before = cluster.requests_of[meta::ApplySteps::kKind];
  ASSERT_TRUE(sim::run(cluster.world, next.node, next.fs->recover()));
  EXPECT_GT(cluster.requests_of[meta::ApplySteps::kKind] - before, 8u);
  EXPECT_EQ(cluster.run(b, b.fs->lookup(meta::kRootInode, "large"))->size, 8_MiB);
}

TEST_F(RecoveryTest, the_recall_of_another_file_does_not_wait_for_the_replay) {
  cluster.raise_level();
  SharedCluster::Client& dead = cluster.add_client("dead", with_large_buffers());
  const Opened other = create(dead, "other");
  ASSERT_TRUE(write(dead, other.handle, 0, "closed"));
  ASSERT_TRUE(cluster.run(dead, dead.fs->release(other.handle)));
  ASSERT_TRUE(cluster.run(dead, dead.fs->sync_all()));
  die_with_writes(dead);
  SharedCluster::Client& next = cluster.add_client("next", with_records());
  next.chunks->delay = 8s;
  runtime::Scope scope(next.node.executor());
  scope.spawn(next.fs->recover());
  const runtime::Instant began = b.node.now();
  ASSERT_TRUE(write(b, open(b, other.inode.id, writing()), 0, "mine"));
  ASSERT_TRUE(cluster.run(b, b.fs->sync_all()));
  EXPECT_LT(b.node.now() - began, 4s);
  EXPECT_TRUE(next.fs->is_recovering());
}

// The successor takes 2 s for each batch of "large", and needs five.
struct SlowReplayTest : RecoveryTest {
  SharedCluster::Client& start_dead() {
    cluster.raise_level();
    Options options = with_records();
    options.flush_run_bytes = options.dirty_bytes_total = options.dirty_bytes_per_file = 512_MiB;
    return cluster.add_client("dead", options);
  }
  void fill(HandleId large) {
    std::string content(1_MiB, 0);
    for (char& each : content) each = static_cast<char>(dead.node.random().next());
    for (u64 at = 0; at < kLarge; at += content.size()) ASSERT_TRUE(write(dead, large, at, content));
  }
  void restart(const std::string& from, const std::string& name) {
    (next ? next->fs : dead.fs)->commit_records();
    memory = std::make_shared<std::vector<std::byte>>(*memory);
    cluster.world.isolate(from);
    next = &cluster.add_client(name, with_records());
    next->chunks->delay = 2s;
    scopes.emplace_back(next->node.executor()).spawn(next->fs->recover());
  }
  static constexpr u64 kLarge = 130_MiB;
  const bool has_room = (memory->resize(192_MiB), true);
  SharedCluster::Client& dead = start_dead();
  SharedCluster::Client* next = nullptr;
  std::list<runtime::Scope> scopes;
};

TEST_F(SlowReplayTest, a_directory_and_an_open_file_do_not_wait_for_other_files) {
  const Opened large = create(dead, "large"), other = create(dead, "other");
  ASSERT_TRUE(cluster.run(dead, dead.fs->sync_all()));
  fill(large.handle);
  restart("dead", "next");
  create(b, "new");
  ASSERT_TRUE(write(b, open(b, other.inode.id, writing()), 0, "mine"));
  ASSERT_TRUE(cluster.run(b, b.fs->sync_all()));
  EXPECT_GT(next->fs->dirty_bytes(), 0u) << "the replay is over";
}

TEST_F(SlowReplayTest, a_recalled_file_is_replayed_first_and_only_once) {
  const Opened large = create(dead, "large"), small = create(dead, "small");
  ASSERT_TRUE(cluster.run(dead, dead.fs->sync_all()));
  fill(large.handle);
  ASSERT_TRUE(write(dead, small.handle, 0, "pending"));
  restart("dead", "next");
  const HandleId there = open(b, small.inode.id, writing());
  EXPECT_EQ(read(b, there), "pending");
  ASSERT_TRUE(write(b, there, 0, "changed"));
  ASSERT_TRUE(cluster.run(b, b.fs->sync_all()));
  ASSERT_GT(next->fs->dirty_bytes(), 0u) << "the replay is over";
  restart("next", "third");
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(large.inode.id))->size, kLarge);
  ASSERT_TRUE(cluster.world.run_until([&] { return !next->fs->is_recovering(); }, 60s));
  EXPECT_EQ(read(b, there), "changed");
}

// A client that crashes loses only a suffix of its changes, also if that happens during a replay.
TEST_F(RecoveryTest, a_recalled_file_does_not_overtake_the_queue) {
  cluster.raise_level();
  Options options = with_records();
  options.names = NameSync::fast;
  SharedCluster::Client& dead = cluster.add_client("dead", options);
  const Opened journal = create(dead, "journal");
  for (int i = 0; i < 20; ++i) create(dead, "earlier-" + std::to_string(i));
  ASSERT_TRUE(cluster.run(dead, dead.fs->sync_all()));
  cluster.world.isolate("dead");
  const Opened closed = create(dead, "closed");
  ASSERT_TRUE(write(dead, closed.handle, 0, std::string(256_KiB, 'x')));
  ASSERT_TRUE(cluster.run(dead, dead.fs->flush(closed.handle)));
  ASSERT_TRUE(cluster.run(dead, dead.fs->release(closed.handle)));
  for (int i = 0; i < 300; ++i) create(dead, "queued-" + std::to_string(i));
  const Opened last = create(dead, "last");
  ASSERT_TRUE(write(dead, last.handle, 0, std::string(256_KiB, 'y')));
  ASSERT_TRUE(cluster.run(dead, dead.fs->flush(last.handle)));
  ASSERT_TRUE(cluster.run(dead, dead.fs->release(last.handle)));
  ASSERT_TRUE(write(dead, journal.handle, 0, "done"));
  dead.fs->commit_records();
  memory = std::make_shared<std::vector<std::byte>>(*memory);

  SharedCluster::Client& next = cluster.add_client("next", with_records());
  next.chunks->delay = 1s;
  runtime::Scope scope(next.node.executor());
  scope.spawn(next.fs->recover());
  ASSERT_EQ(cluster.run(b, b.fs->get_attributes(journal.inode.id))->size, 4u);
  cluster.world.isolate("next");
  const Result<Inode> found = cluster.run(b, b.fs->lookup(meta::kRootInode, "last"));
  ASSERT_TRUE(found) << found.error().to_string();
  EXPECT_EQ(found->size, 256_KiB);
}

}  // namespace
}  // namespace claudefs::client::testing
