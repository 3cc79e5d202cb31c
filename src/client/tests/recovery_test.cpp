// Goal: a call that was under way when its process died takes effect once. Method: a simulated cluster that
// loses chosen messages, and a second client on the records of the first.
#include "base/tests/with_mutant.h"
#include "client/record_store.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct RecoveryTest : LeasesTest {
  Options with_records() {
    Options out;
    out.records = std::make_shared<RecordStore>(RecordMemory{*memory, memory});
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

}  // namespace
}  // namespace claudefs::client::testing
