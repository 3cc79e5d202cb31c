// Runs workloads under rules, and counts the calls that have returned to applications.
#pragma once

#include "qos/tests/rig.h"

namespace claudefs::qos::qos_test {

using namespace std::chrono_literals;
using runtime::Task;
using enum meta::QosScope;
using enum meta::QosSetting;

inline constexpr simulator::ClusterOptions kThreeNodes{.servers = 3, .clients = 0, .shards = 2};

using Work = std::function<Task<Result<void>>()>;

template <class T>
Task<Result<void>> succeeds(Task<Result<T>> task) {
  co_await std::move(task);
  co_return Result<void>();
}

inline Task<void> repeat(sim::Node* node, Work work, u64 amount, u64* done) {
  for (;; *done += amount) {
    const Result<void> result = co_await work();
    EXPECT_TRUE(result) << result.error().text;
    co_await node->executor().sleep(1ms);
  }
}

struct QosRig : TenantRig {
  using TenantRig::TenantRig;
  ~QosRig() {
    for (const auto& machine : machines)
      if (machine.mount) EXPECT_EQ(machine.mount->files().lease_stats().sessions_lost, 0u);
  }
  void set(meta::QosScope scope, std::string name, meta::QosSettings settings) {
    EXPECT_TRUE(admin(meta::SetQos{scope, std::move(name), std::move(settings)}));
    world.run_for(1s);
  }
  void start(const std::string& group, u64 amount, Work work) {
    machines.back().scope->spawn(repeat(machines.back().node, std::move(work), amount, &done[group]));
  }
  void write_forever(const std::string& group, u64 bytes) {
    const client::HandleId file = create(std::to_string(++names));
    start(group, bytes,
          [&fs = files(), file, data = Buffer::zeros(bytes)] { return fs.write(file, 0, data); });
  }
  void add_writers(const std::string& on, int count, u64 bytes) {
    for (int i = 0; i < count; ++i) {
      mount(on);
      write_forever(on, bytes);
    }
  }
  void create_forever(const std::string& group) {
    const InodeId parent =
        run(files().make_directory({.parent = root(), .name = std::to_string(++names), .mode = 0755}))
            .value()
            .id;
    start(group, 1, [this, &fs = files(), parent] {
      return succeeds(
          fs.make_node({.parent = parent, .name = std::to_string(++names), .type = meta::FileType::regular}));
    });
  }
  std::map<std::string, double> rates(int seconds = 5) {
    world.run_for(2s);
    for (auto& [group, amount] : done) amount = 0;
    world.run_for(seconds * 1s);
    std::map<std::string, double> out;
    for (const auto& [group, amount] : done) out[group] = static_cast<double>(amount) / seconds;
    return out;
  }
  simulator::Server& leader() {
    return **std::ranges::find_if(cluster.servers(), [](const auto& server) {
      return server->serves() && server->node->service().leads(ShardId{0});
    });
  }

  std::map<std::string, u64> done;
  u64 names = 0;
};

#define EXPECT_RATE(actual, wanted) EXPECT_NEAR(actual, wanted, (wanted) * 0.1)

}  // namespace claudefs::qos::qos_test
