// Goal: in a directory that several clients fill, a create shares a round trip with the previous file's
// content, and never overtakes it. Method: two clients of a simulated cluster that delays or loses batches.
#include "client/tests/held_fixture.h"
#include "meta/ordered_create.h"
#include "meta/steps.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct SharedDirectoryTest : HeldInodesTest {
  // Afterwards a's creates are synchronous, and the content of "previous" is queued.
  void share_at_level(u32 level) {
    EXPECT_TRUE(cluster.run(b, b.router->call(ShardId{0}, meta::SetLevel{level})).has_value());
    cluster.world.run_for(2s);
    directory = make_directory("d");
    write_file(a, directory, "a", "1");
    write_file(b, directory, "b", "2");
    write_file(a, directory, "previous", "content");
    EXPECT_EQ(queued(), 1u);
  }
  u64 queued() const { return a.fs->changes().made - a.fs->changes().durable; }
  static Task<void> create_next(SharedDirectoryTest* test) {
    test->next = co_await test->a.fs->make_node(test->in(test->directory, "next"));
  }
  void start_create() {
    scope.spawn(create_next(this));
    cluster.world.run_for(500ms);
  }
  bool next_exists() { return cluster.run(b, b.fs->lookup(directory, "next")).has_value(); }
  void expect_both_files() {
    ASSERT_TRUE(cluster.world.run_until([this] { return next.has_value(); }, 60s));
    EXPECT_TRUE(next.value().has_value());
    EXPECT_TRUE(next_exists());
    EXPECT_EQ(content_of(b, directory, "previous"), "content");
  }

  InodeId directory{};
  std::optional<Result<Inode>> next;
  runtime::Scope scope{a.node.executor()};
};

TEST_F(SharedDirectoryTest, a_create_does_not_wait_for_the_reply_to_the_batch) {
  share_at_level(meta::kOrderedCreateLevel);
  cluster.answers_after[meta::ApplySteps::kKind] = 1s;
  cluster.loses_requests_of = meta::Create::kKind;  // the fake log would reorder simultaneous proposals
  scope.spawn(create_next(this));
  cluster.world.run_for(20ms);
  cluster.loses_requests_of = 0;
  cluster.world.run_for(500ms);
  EXPECT_TRUE(next.has_value());
  EXPECT_EQ(queued(), 1u);
  expect_both_files();
}

TEST_F(SharedDirectoryTest, a_create_waits_while_servers_may_be_older) {
  share_at_level(meta::kOrderedCreateLevel - 1);
  cluster.answers_after[meta::ApplySteps::kKind] = 1s;
  start_create();
  EXPECT_FALSE(next_exists());
  expect_both_files();
}

TEST_F(SharedDirectoryTest, a_create_does_not_overtake_a_lost_batch) {
  share_at_level(meta::kOrderedCreateLevel);
  cluster.loses_requests_of = meta::ApplySteps::kKind;
  start_create();
  EXPECT_FALSE(next_exists());
  cluster.loses_requests_of = 0;
  expect_both_files();
}

TEST_F(SharedDirectoryTest, a_refused_create_follows_the_replay_of_its_batch) {
  share_at_level(meta::kOrderedCreateLevel);
  cluster.loses_requests_of = meta::ApplySteps::kKind;
  start_create();
  cluster.loses_keep_alives = true;
  cluster.world.run_for(15s);
  cluster.loses_keep_alives = false;
  cluster.world.run_for(2s);
  EXPECT_FALSE(next_exists());
  cluster.loses_requests_of = 0;
  expect_both_files();
}

TEST_F(SharedDirectoryTest, a_create_whose_reply_is_lost_is_applied_once) {
  share_at_level(meta::kOrderedCreateLevel);
  cluster.loses_answers_to = meta::Create::kKind;
  start_create();
  cluster.lead(1);
  cluster.loses_answers_to = 0;
  expect_both_files();
}

TEST_F(SharedDirectoryTest, a_failed_create_does_not_affect_the_batch) {
  share_at_level(meta::kOrderedCreateLevel);
  EXPECT_EQ(create(a, directory, "b").error().code, Errc::exists);
  EXPECT_EQ(content_of(b, directory, "previous"), "content");
}

TEST_F(SharedDirectoryTest, concurrent_changes_suspend_read_leases_briefly) {
  share_at_level(meta::kOrderedCreateLevel);
  SharedCluster::Client& reader = cluster.add_client("reader");
  const auto is_cached = [&] {
    EXPECT_TRUE(cluster.run(reader, reader.fs->get_attributes(directory)).has_value());
    cluster.world.run_for(20ms);
    const u64 before = cluster.requests;
    EXPECT_TRUE(cluster.run(reader, reader.fs->get_attributes(directory)).has_value());
    return cluster.requests == before;
  };
  EXPECT_TRUE(is_cached());
  scope.spawn(create_next(this));
  EXPECT_TRUE(create(b, directory, "other").has_value());
  cluster.world.run_for(20ms);
  EXPECT_FALSE(is_cached());
  cluster.world.run_for(200ms);
  EXPECT_TRUE(is_cached());
}

}  // namespace
}  // namespace claudefs::client::testing
