// Goal: a node's main reactor answers keep-alives alone, and renews only what the shard's own reactor would.
// Method: three simulated servers with four reactors, and a session that sends a keep-alive every
// millisecond.
#include "base/tests/with_mutant.h"
#include "meta/quota.h"
#include "meta/session_routes.h"
#include "meta/session_volume.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct Renewals : ::testing::Test {
  static constexpr ShardId kShard{2};
  static constexpr unsigned kReactor = net::reactor_of(net::partition_of(kShard), 4);

  // With a standing in every shard, the main reactor has no other reason to ask that of kShard.
  void SetUp() override {
    for (ShardId shard{}; shard.value < rig.cluster.options().shards; ++shard.value)
      ASSERT_TRUE(rig.call(shard, meta::AttachSession{session}));
    leader = find_leader();
    (void)keep_alive();
    ASSERT_TRUE(renews(keep_alive()));
  }
  void TearDown() override {
    EXPECT_NE(rig.cluster.renewals().judged(), 0u);
    EXPECT_EQ(rig.cluster.renewals().violations(), std::vector<std::string>());
  }
  Server* find_leader() {
    for (const auto& server : rig.cluster.servers())
      if (server->leads(kShard)) return server.get();
    return nullptr;
  }
  meta::RoutedKeepAliveReply keep_alive() {
    meta::RoutedKeepAlive message;
    message.session = session;
    return rig.run(net::call(rig.machines.back().mount->rpc(), leader->node->address(), message, 5s))
        .value()
        .message;
  }
  static bool renews(const meta::KeepAliveReply& reply) {
    return std::ranges::count(reply.shards, kShard, &meta::KeepAliveReply::Shard::shard) != 0;
  }
  // The oracle judges these.
  void keep_alive_for(runtime::Duration time) {
    for (const runtime::Instant end = rig.world.now() + time; rig.world.now() < end; rig.world.run_for(1ms))
      (void)keep_alive();
  }
  void use_shard() { ASSERT_TRUE(rig.call(kShard, meta::AttachSession{session})); }
  // A keep-alive that needs a blocked reactor takes a second.
  bool needs_only_main_reactor() {
    (void)keep_alive();  // a shard that has just woken is asked once
    for (unsigned reactor = 1; reactor < 4; ++reactor) leader->machine->block_reactor(reactor, 100ms);
    const runtime::Instant began = rig.world.now();
    (void)keep_alive();
    const bool was_prompt = rig.world.now() - began < 50ms;
    rig.world.run_for(200ms);
    return was_prompt;
  }

  FileRig rig{{.servers = 3, .clients = 0, .server_reactors = 4}};
  const SessionId session{1000 | meta::session_bits_of(meta::kDefaultVolume)};
  Server* leader = nullptr;
};

TEST_F(Renewals, an_idle_shard_gets_no_entries) {
  for (int round = 0; round < 40; ++round, rig.world.run_for(500ms)) (void)keep_alive();
  const LogIndex last = leader->node->raft().status(kShard).last;
  for (int round = 0; round < 300; ++round, rig.world.run_for(500ms)) (void)keep_alive();
  EXPECT_EQ(leader->node->raft().status(kShard).last, last);
}

TEST_F(Renewals, a_keep_alive_wakes_no_further_reactor) {
  EXPECT_TRUE(needs_only_main_reactor());
  for (int round = 0; round < 40; ++round, rig.world.run_for(500ms)) (void)keep_alive();
  ASSERT_TRUE(rig.world.run_until([&] { return leader->node->raft().status(kShard).quiescent; }, 5s));
  rig.world.run_for(100ms);
  const meta::RoutedKeepAliveReply idle = keep_alive();
  EXPECT_FALSE(renews(idle)) << "the shard is quiescent";
  EXPECT_TRUE(idle.monitors_session && std::ranges::count(idle.led, kShard) == 1);
  EXPECT_TRUE(needs_only_main_reactor());
  use_shard();
  EXPECT_TRUE(renews(keep_alive())) << "at once after a request, and the session was never silent";
  EXPECT_TRUE(needs_only_main_reactor());
}

TEST_F(Renewals, a_blocked_reactor_renews_nothing) {
  leader->machine->block_reactor(kReactor, 20s);
  rig.world.run_for(500ms);
  const meta::RoutedKeepAliveReply reply = keep_alive();
  EXPECT_FALSE(renews(reply));
  EXPECT_EQ(std::ranges::count(reply.led, kShard), 0) << "or the client would not look for another leader";
  keep_alive_for(6s);
}

TEST_F(Renewals, a_leader_that_is_cut_off_renews_nothing) {
  for (const auto& other : rig.cluster.servers())
    if (other.get() != leader) rig.world.block(leader->machine->name(), other->machine->name());
  keep_alive_for(3s);
  EXPECT_FALSE(renews(keep_alive()));
}

// The old leader's reactor does not hear that its successor is elected.
TEST_F(Renewals, a_transfer_ends_renewals_before_the_election) {
  const NodeId next{static_cast<u16>((leader->number + 1) % 3 + 1)};
  runtime::IoReactor& reactor = *runtime::reactors_of(*leader->machine).at(kReactor);
  runtime::Scope scope(leader->machine->executor());
  scope.spawn([](runtime::IoReactor* own, raft::Host* host, NodeId to) -> runtime::Task<void> {
    (void)co_await own->run(own->main(), [](raft::Host* of, NodeId whom) -> runtime::Task<Result<void>> {
      co_return co_await of->transfer_leadership(kShard, whom).result();
    }(host, to));
  }(&reactor, &leader->node->raft(), next));
  const u64 sent = leader->machine->messages_sent();
  rig.world.run_until([&] { return leader->machine->messages_sent() != sent; }, 1s);
  leader->machine->block_reactor(kReactor, 2s);
  ASSERT_TRUE(
      rig.world.run_until([&] { return rig.cluster.servers()[next.value - 1]->leads(kShard); }, 200ms));
  keep_alive_for(1s);
  rig.world.run_for(5s);
}

TEST_F(Renewals, a_fenced_session_is_told_at_once) {
  ASSERT_TRUE(rig.call(kShard, meta::FenceSession{session}));
  const meta::RoutedKeepAliveReply reply = keep_alive();
  EXPECT_TRUE(reply.fenced);
  EXPECT_FALSE(renews(reply));
}

TEST_F(Renewals, a_silent_session_is_fenced) {
  rig.world.run_for(meta::kSessionSilent + 1s);
  EXPECT_EQ(rig.call(kShard, meta::AttachSession{session}).error().code, Errc::fenced);
  EXPECT_TRUE(keep_alive().fenced);
}

TEST_F(Renewals, the_next_keep_alive_tells_of_a_new_quota) {
  meta::SetQuota set;
  set.subject = {meta::QuotaKind::volume, meta::kDefaultVolume};
  set.limits.hard.inodes = 1000;
  ASSERT_TRUE(rig.call(meta::home_of(set.subject, rig.cluster.options().shards), set));
  const meta::RoutedKeepAliveReply reply = keep_alive();
  ASSERT_TRUE(renews(reply));
  for (const meta::KeepAliveReply::Shard& shard : reply.shards) EXPECT_NE(shard.limited, meta::Hlc{});
}

}  // namespace
}  // namespace claudefs::simulator
