// Goal: renames, links and unlinks over shards share transactions, and leave what their client has shown.
// Method: a simulated server with four shards. Mounts work on it, or the test sends the steps itself.
#include <gtest/gtest.h>

#include "base/log.h"
#include "meta/quota.h"
#include "meta/steps.h"
#include "sim/run.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct SpanningSteps : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    cluster.start_server(server());
    cluster.world().run_for(10s);
    for (ExtraMachine* each : {&fast, &other}) {
      each->start(cluster.world(), each == &fast ? "fast" : "other");
      const auto names = each == &fast ? client::NameSync::fast : client::NameSync::sync;
      each->mount = on(*each, mount_at(each->node, cluster.mount_settings(meta::kDefaultVolumeName, names)));
    }
    for (int i = 0; from == InodeId{} || to.shard() == from.shard(); ++i) {
      const client::NewNode node{.parent = meta::kRootInode, .name = std::to_string(i), .mode = 0755};
      from = std::exchange(to, on(other, other.mount->files().make_directory(node)).value().id);
    }
  }
  void TearDown() override {
    fast.crash();
    other.crash();
  }
  template <class T>
  T on(ExtraMachine& machine, runtime::Task<T> task) {
    return sim::run(cluster.world(), *machine.node, std::move(task)).value();
  }
  Server& server() { return *cluster.servers().front(); }
  InodeId make(const std::string& name) {
    return on(fast, fast.mount->files().make_node({.parent = from, .name = name})).value().id;
  }
  client::Inode seen_by(ExtraMachine& machine, InodeId inode) {
    return on(machine, machine.mount->files().get_attributes(inode)).value();
  }
  u64 commands() { return cluster.machine(server(), from.shard())->applied().value; }

  template <class Op>
  Errc send(ShardId shard, const Op& op, cluster::RequestId id = {}) {
    cluster::ShardRequest request;
    request.shard = shard;
    request.kind = Op::kKind;
    request.id = id;
    request.body = wire::encode(op);
    return sim::run(cluster.world(), *server().machine, server().node->service().execute(request))
        .value()
        .code;
  }
  // As a client that has answered these moves.
  Errc send_moves(const std::vector<std::pair<std::string, std::string>>& names) {
    meta::ApplySteps batch{.spanning = true};
    for (const auto& [before, after] : names)
      batch.steps.push_back({meta::Rename::kKind, wire::encode(meta::Rename{from, before, to, after})});
    return send(from.shard(), batch, {kSession, 1, 1});
  }
  static ClusterOptions options() {
    ClusterOptions out;
    out.servers = 1;
    out.shards = 4;
    return out;
  }

  static constexpr SessionId kSession{777};
  Cluster cluster{options()};
  ExtraMachine fast, other;
  InodeId from{}, to{};
};

TEST_F(SpanningSteps, share_transactions_and_keep_their_times) {
  client::FileSystem& files = fast.mount->files();
  std::vector<InodeId> inodes;
  for (int i = 0; i < 300; ++i) inodes.push_back(make(std::to_string(i)));
  const u64 before = commands();
  for (int i = 0; i < 300; ++i)
    ASSERT_TRUE(on(fast, files.rename({from, std::to_string(i), to, std::to_string(i)})));
  for (const InodeId file : inodes)
    ASSERT_TRUE(on(fast, files.link(file, to, fmt::format("link{}", file), {})));
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(on(fast, files.unlink(to, std::to_string(i), {})));
  std::vector<client::Inode> shown;
  for (const InodeId inode : {from, to, inodes.front(), inodes.back()}) shown.push_back(seen_by(fast, inode));
  for (const client::Inode& inode : shown)
    EXPECT_TRUE(wire::encode(seen_by(other, inode.id)) == wire::encode(inode));
  EXPECT_EQ(shown[1].size, 400u);
  EXPECT_EQ(shown[2].nlink, 1u);
  EXPECT_EQ(shown[3].nlink, 2u);
  EXPECT_LT(commands() - before, 50u);
}

TEST_F(SpanningSteps, are_done_once) {
  make("a");
  for (int copy = 0; copy < 2; ++copy) EXPECT_EQ(send_moves({{"a", "b"}}), Errc::ok);
  EXPECT_EQ(seen_by(other, to).size, 1u);
}

TEST_F(SpanningSteps, are_refused_whole_if_they_depend_on_each_other) {
  make("a");
  make("b");
  EXPECT_EQ(send_moves({{"a", "c"}, {"b", "c"}}), Errc::invalid_argument);
  EXPECT_EQ(send_moves({{"a", "c"}, {"a", "d"}}), Errc::invalid_argument);
  EXPECT_EQ(seen_by(other, from).size, 2u);
}

TEST_F(SpanningSteps, are_refused_if_one_shard_has_fenced_their_session) {
  make("a");
  other.mount->files().forget(to);
  cluster.world().run_for(2s);
  ASSERT_EQ(send(to.shard(), meta::FenceSession{kSession}), Errc::ok);
  EXPECT_EQ(send_moves({{"a", "a"}}), Errc::fenced);
  EXPECT_EQ(seen_by(other, from).size, 1u);
}

TEST_F(SpanningSteps, take_a_file_out_of_a_quota_that_was_set_after_their_answer) {
  const InodeId file = make("a");
  ASSERT_TRUE(on(fast, fast.mount->files().sync_all()));
  const meta::QuotaSubject subject{meta::QuotaKind::directory, meta::kDefaultVolume, from.value};
  ASSERT_EQ(send(meta::home_of(subject, 4), meta::SetQuota{subject, {{1'000'000, 10}, {}, 60}}), Errc::ok);
  cluster.world().run_for(10s);
  ASSERT_EQ(seen_by(other, file).quota_directory, from);
  EXPECT_EQ(send_moves({{"a", "a"}}), Errc::ok);
  EXPECT_EQ(seen_by(other, file).quota_directory, InodeId{});
}

}  // namespace
}  // namespace claudefs::simulator
