// A simulated server with four shards, and two mounts. Only the mount `fast` has names=fast.
#pragma once

#include <gtest/gtest.h>

#include "base/log.h"
#include "meta/quota.h"
#include "sim/run.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {

struct FourShards : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    cluster.start_server(server());
    cluster.world().run_for(std::chrono::seconds(10));
    for (ExtraMachine* each : {&fast, &other}) {
      each->start(cluster.world(), each == &fast ? "fast" : "other");
      const auto names = each == &fast ? client::NameSync::fast : client::NameSync::sync;
      each->mount = on(*each, mount_at(each->node, cluster.mount_settings(meta::kDefaultVolumeName, names)));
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
  client::Inode seen_by(ExtraMachine& machine, InodeId inode) {
    return on(machine, machine.mount->files().get_attributes(inode)).value();
  }
  template <class Op>
  cluster::ShardReply ask(ShardId shard, const Op& op, cluster::RequestId id = {}) {
    cluster::ShardRequest request;
    request.shard = shard;
    request.kind = Op::kKind;
    request.id = id;
    request.body = wire::encode(op);
    return sim::run(cluster.world(), *server().machine, server().node->service().execute(request)).value();
  }
  Errc send(ShardId shard, const auto& op, cluster::RequestId id = {}) { return ask(shard, op, id).code; }
  void set_quota(InodeId directory) {
    const meta::QuotaSubject subject{meta::QuotaKind::directory, meta::kDefaultVolume, directory.value};
    ASSERT_EQ(send(meta::home_of(subject, 4), meta::SetQuota{subject, {{1'000'000, 10}, {}, 60}}), Errc::ok);
    cluster.world().run_for(std::chrono::seconds(10));
  }
  static ClusterOptions options() {
    ClusterOptions out;
    out.servers = 1;
    out.shards = 4;
    return out;
  }

  static constexpr SessionId kSession{777}, kSquashed{778 | meta::kSquashedSession};
  Cluster cluster{options()};
  ExtraMachine fast, other;
};

}  // namespace claudefs::simulator
