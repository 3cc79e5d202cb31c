#include "base/tests/with_mutant.h"
#include "meta/commands.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

// A new leader evicts no trash for half a minute. Requests that wait for that are retried meanwhile.
TEST(QuotaQueue, does_not_grow_while_requests_wait_for_the_trash) {
  using namespace std::chrono_literals;
  FileRig rig({.servers = 3, .clients = 0, .shards = 4, .trash = true});
  std::vector<InodeId> directories;
  for (int i = 0; i < 8; ++i)
    directories.push_back(
        rig.call({}, meta::MakeDirectory{rig.root(), std::to_string(i), 0755}).value().inode.id);
  rig.write("old", Buffer::copy_of("x"));
  ASSERT_TRUE(rig.call({}, meta::Unlink{.parent = rig.root(), .name = "old", .to_trash = true}));
  meta::SetQuota set{{meta::QuotaKind::volume, meta::kDefaultVolume}};
  set.limits.hard.inodes = 10;
  const ShardId home = meta::home_of(set.subject, 4);
  ASSERT_TRUE(rig.call(home, set));
  for (const auto& server : rig.cluster.servers()) rig.cluster.restart_server(*server);
  rig.world.run_for(5s);
  ExtraMachine& machine = rig.machines.back();
  const auto create = [](cluster::Router* router, InodeId directory, int name) -> runtime::Task<void> {
    (void)co_await router->call(directory.shard(), meta::Create(directory, std::to_string(name)));
  };
  for (int i = 0; i < 24; ++i) machine.scope->spawn(create(&machine.mount->router(), directories[i % 8], i));
  rig.world.run_for(8s);
  ASSERT_EQ(machine.scope->running(), 24U);
  // Behind a queue of retries, the answer would come when its sender has given up.
  const runtime::Instant asked = rig.world.now();
  meta::AskQuota ask;
  ask.ask = {set.subject, {}, {0, 1}};
  (void)rig.call(home, ask);
  EXPECT_LT(rig.world.now() - asked, 2s);
  EXPECT_TRUE(rig.world.run_until([&] { return machine.scope->running() == 0; }, 40s));
}

}  // namespace
}  // namespace claudefs::simulator
