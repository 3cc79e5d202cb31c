// Goal: a node whose shards run on several reactors keeps sessions and leases as one reactor does, and a
// blocked reactor counts as a blocked node. Method: simulated clusters with four reactors on each server.
#include "base/tests/with_mutant.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct PartitionedNode : ::testing::Test {
  explicit PartitionedNode(u32 servers = 1) : rig({.servers = servers, .clients = 0, .server_reactors = 4}) {}

  // An open file with buffered writes, in a shard of a further reactor.
  client::Opened write_without_sync() {
    InodeId parent{};
    for (int i = 0; parent.shard() == ShardId{0}; ++i) {
      const std::string name = fmt::format("d{}", i);
      auto make = meta::MakeDirectory{};
      make.parent = rig.root();
      make.name = name;
      make.mode = 0755;
      parent = rig.call(ShardId{0}, make).value().inode.id;
    }
    const client::Opened file =
        rig.run(rig.files().create_file({.parent = parent, .name = "f", .mode = 0644}, {.write = true}))
            .value();
    EXPECT_TRUE(rig.run(rig.files().fsync(file.handle)));
    EXPECT_TRUE(rig.run(rig.files().write(file.handle, 0, Buffer::copy_of("buffered"))));
    EXPECT_NE(file.inode.id.shard(), ShardId{0});
    return file;
  }
  Server& server(u32 number = 0) { return *rig.cluster.servers().at(number); }
  u64 sessions_lost() { return rig.machines.front().mount->files().lease_stats().sessions_lost; }

  FileRig rig;
};

struct PartitionedCluster : PartitionedNode {
  PartitionedCluster() : PartitionedNode(3) {}
};

TEST_F(PartitionedNode, one_keep_alive_renews_the_leases_of_all_partitions) {
  const client::Opened file = write_without_sync();
  rig.world.run_for(40s);
  EXPECT_EQ(sessions_lost(), 0u);
  EXPECT_TRUE(server()
                  .node->partitions()
                  .of(file.inode.id.shard())
                  .shards()
                  .is_held(file.inode.id.shard(), file.inode.id));

  ASSERT_TRUE(rig.run(rig.files().write(file.handle, 8, Buffer::copy_of(" and more"))));
  rig.mount(meta::kDefaultVolumeName);
  EXPECT_EQ(rig.run(rig.files().get_attributes(file.inode.id)).value().size, 17u);
}

TEST_F(PartitionedNode, no_session_expires_while_any_one_reactor_is_blocked) {
  const client::Opened file = write_without_sync();
  for (unsigned reactor = 0; reactor < 4; ++reactor) {
    server().machine->block_reactor(reactor, 25s);
    rig.world.run_for(35s);
    EXPECT_EQ(sessions_lost(), 0u) << "reactor " << reactor;
  }
  EXPECT_TRUE(rig.run(rig.files().fsync(file.handle)));
}

TEST_F(PartitionedNode, a_blocked_reactor_costs_the_others_no_lease) {
  const client::Opened file = write_without_sync();
  const unsigned own = net::reactor_of(net::partition_of(file.inode.id.shard()), 4);
  server().machine->block_reactor(own % 3 + 1, 30s);
  rig.world.run_for(20s);
  const runtime::Instant began = rig.world.now();
  EXPECT_TRUE(rig.run(rig.files().write(file.handle, 8, Buffer::copy_of("more"))));
  EXPECT_TRUE(rig.run(rig.files().fsync(file.handle)));
  EXPECT_LT(rig.world.now() - began, 1s);
}

TEST_F(PartitionedNode, requests_that_name_no_partition_reach_their_shard) {
  const InodeId file = write_without_sync().inode.id;
  const cluster::ShardRequest request{
      file.shard(), meta::GetAttributes::kKind, {}, wire::encode(meta::GetAttributes{file})};
  const auto reply =
      rig.run(net::call(rig.machines.front().mount->rpc(), server().node->address(), request, 5s));
  EXPECT_EQ(reply.value().message.code, Errc::ok);
}

TEST_F(PartitionedNode, queries_need_no_main_reactor) {
  const InodeId file = write_without_sync().inode.id;
  for (int i = 0; i < 400; ++i)  // enough for a connection to that reactor
    ASSERT_TRUE(rig.call(file.shard(), meta::GetAttributes{file}));
  server().machine->block_reactor(0, 2s);
  const runtime::Instant began = rig.world.now();
  EXPECT_TRUE(rig.call(file.shard(), meta::GetAttributes{file}));
  EXPECT_LT(rig.world.now() - began, 100ms);
}

TEST_F(PartitionedCluster, a_blocked_reactor_counts_as_a_blocked_node) {
  server(2).machine->block_reactor(2, 20s);
  rig.world.run_for(10s);
  EXPECT_FALSE(server(0).node->membership().is_up(NodeId{3}));
  for (ShardId shard{}; shard.value < rig.cluster.options().shards; ++shard.value)
    if (net::reactor_of(net::partition_of(shard), 4) == 2)
      EXPECT_TRUE(server(0).leads(shard) || server(1).leads(shard)) << shard.value;
  rig.world.run_for(20s);
  EXPECT_TRUE(server(0).node->membership().is_up(NodeId{3}));
}

TEST_F(PartitionedNode, all_is_there_after_a_stop_and_a_start_with_other_reactors) {
  const client::Opened file = write_without_sync();
  ASSERT_TRUE(rig.run(rig.files().fsync(file.handle)));
  const LogIndex applied = rig.cluster.machine(server(), file.inode.id.shard())->applied();
  ASSERT_TRUE(sim::run(rig.world, *server().machine, server().node->partitions().checkpoint()).value());
  EXPECT_GE(rig.cluster.machine(server(), file.inode.id.shard())->durable(), applied);
  ASSERT_TRUE(sim::run(rig.world, *server().machine, server().node->stop()));
  rig.cluster.set_server_reactors(3);
  rig.cluster.restart_server(server());
  rig.world.run_for(5s);
  EXPECT_EQ(rig.call(file.inode.id.shard(), meta::GetAttributes{file.inode.id}).value().inode.size, 8u);
}

}  // namespace
}  // namespace claudefs::simulator
