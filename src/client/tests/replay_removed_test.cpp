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

}  // namespace
}  // namespace claudefs::client::testing
