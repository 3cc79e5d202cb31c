// Goal: a replay reports content for a removed file as a conflict only if another client removed it.
// Method: the session expires while the chunks of a closed file are being stored.
#include "client/tests/held_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct ReplayOfRemovedFileTest : HeldInodesTest {
  void SetUp() override {
    cluster::ShardRequest raise;
    raise.kind = meta::SetLevel::kKind;
    raise.body = wire::encode(meta::SetLevel{3});
    SharedCluster::Server& server = *cluster.servers[cluster.leader];
    ASSERT_EQ(sim::run(cluster.world, server.node, server.service->execute(raise))->code, Errc::ok);
    Options without_trash = fast();
    without_trash.keep_removed = false;
    writer = &cluster.add_client("writer", without_trash);
    SharedCluster::Client& c = *writer;
    directory = make_directory("d");
    write_file(c, directory, "first", "c");
    write_file(c, directory, "f", "c");
    ASSERT_TRUE(fsync_directory(c, directory));
    const InodeId file = cluster.run(c, c.fs->lookup(directory, "f"))->id;
    c.chunks->delay = 120s;
    const HandleId handle = cluster.run(c, c.fs->open(file, writing()))->handle;
    ASSERT_TRUE(cluster.run(c, c.fs->write(handle, 0, Buffer::copy_of(std::string(100'000, 'x')))));
    ASSERT_TRUE(cluster.run(c, c.fs->release(handle)));
  }
  void begin_outage() {
    ASSERT_NE(writer->fs->dirty_bytes(), 0u);
    cluster.loses_keep_alives = true;
    cluster.world.run_for(30s);
  }
  void end_outage() {
    writer->chunks->delay = {};
    cluster.loses_keep_alives = false;
    cluster.world.run_for(150s);
    ASSERT_NE(writer->fs->lease_stats().sessions_lost, 0u);
  }

  SharedCluster::Client* writer = nullptr;
  InodeId directory{};
};

TEST_F(ReplayOfRemovedFileTest, its_own_removal_is_no_conflict) {
  ASSERT_TRUE(cluster.run(*writer, writer->fs->unlink(directory, "f", {})));
  ASSERT_EQ(names_in(b, directory), std::vector<std::string>{"first"});
  begin_outage();
  end_outage();
  EXPECT_TRUE(cluster.run(*writer, writer->fs->sync_all()));
  EXPECT_EQ(names_in(b, meta::kRootInode), std::vector<std::string>{"d"});
}

TEST_F(ReplayOfRemovedFileTest, a_removal_by_another_client_is_one) {
  begin_outage();
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(directory, "f", {})));
  end_outage();
  EXPECT_FALSE(cluster.run(*writer, writer->fs->sync_all()));
  EXPECT_TRUE(names_in(b, meta::kRootInode).back().starts_with("lost+found"));
}

TEST_F(ReplayOfRemovedFileTest, a_later_conflict_does_not_hide_an_unreported_loss) {
  writer->fs->keep_unreported({Errc::io_error, "a change is lost"});
  begin_outage();
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(directory, "f", {})));
  end_outage();
  EXPECT_EQ(cluster.run(*writer, writer->fs->sync_all()).error().text, "a change is lost");
  EXPECT_TRUE(cluster.run(*writer, writer->fs->sync_all()));
}

TEST_F(ReplayOfRemovedFileTest, a_handover_keeps_the_loss) {
  const InodeId file = cluster.run(*writer, writer->fs->lookup(directory, "f"))->id;
  const HandleId handle = cluster.run(*writer, writer->fs->open(file, writing()))->handle;
  begin_outage();
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(directory, "f", {})));
  end_outage();
  (void)cluster.run(*writer, writer->fs->prepare_handover());
  (void)cluster.run(*writer, writer->fs->release(handle));
  EXPECT_FALSE(cluster.run(*writer, writer->fs->sync_all()));
}

using OutageWithoutReplayTest = HeldInodesTest;  // below level 3

TEST_F(OutageWithoutReplayTest, a_sync_reports_the_loss_of_a_closed_file_once) {
  const InodeId directory = make_directory("d");
  write_file(a, directory, "first", "c");
  a.chunks->delay = 120s;
  write_file(a, directory, "f", std::string(100'000, 'x'));
  ASSERT_NE(a.fs->dirty_bytes(), 0u);
  cluster.loses_keep_alives = true;
  cluster.world.run_for(30s);
  cluster.loses_keep_alives = false;
  cluster.world.run_for(150s);
  EXPECT_FALSE(cluster.run(a, a.fs->sync_all()));
  EXPECT_TRUE(cluster.run(a, a.fs->sync_all()));
}

}  // namespace
}  // namespace claudefs::client::testing
