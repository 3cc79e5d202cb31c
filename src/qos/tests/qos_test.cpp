// Goal: caps, minimums, weights and targets hold, and throttling breaks nothing. Method: simulated clusters.
// The oracle counts the calls that have returned to applications, and ignores the scheduler's own figures.
#include "base/tests/with_mutant.h"
#include "qos/tests/load_rig.h"

namespace claudefs::qos {
namespace qos_test {

TEST(Qos, a_cap_and_a_minimum_hold_for_1_and_for_100_clients) {
  QosRig rig;
  rig.set(tenant, "a", {{max_write, 400'000}});
  rig.add_writers("a1", 1, 1000);
  EXPECT_RATE(rig.rates()["a1"], 400'000);
  rig.add_writers("a2", 99, 1000);
  auto rates = rig.rates();
  EXPECT_RATE(rates["a1"] + rates["a2"], 400'000);

  rig.set(total, "", {{max_write, 500'000}});
  rig.set(tenant, "b", {{min_write, 400'000}});
  rig.add_writers("b1", 1, 4000);
  rates = rig.rates();
  EXPECT_RATE(rates["b1"], 400'000);
  EXPECT_RATE(rates["a1"] + rates["a2"], 100'000);
}

// Loans need this, and their uses never ask for credit.
TEST(Qos, a_client_that_needs_no_credit_learns_which_resources_are_free) {
  QosRig rig;
  rig.mount("a1");
  const auto is_free = [&rig](Resource resource) {
    rig.world.run_for(std::chrono::seconds(5));
    (void)rig.files().gate().is_free(resource);
    rig.world.run_for(std::chrono::seconds(1));
    return rig.files().gate().is_free(resource);
  };
  rig.set(tenant, "b", {{max_ops, 100}});
  EXPECT_TRUE(is_free(Resource::ops));
  rig.set(tenant, "a", {{max_ops, 100}});
  EXPECT_FALSE(is_free(Resource::ops));
  EXPECT_TRUE(is_free(Resource::read));
}

TEST(Qos, a_minimum_of_operations_holds_beside_unpacking_and_is_lent_when_unused) {
  QosRig rig;
  rig.set(total, "", {{max_ops, 200}});
  rig.set(tenant, "b", {{min_ops, 150}});
  for (int i = 0; i < 4; ++i) {
    rig.mount("a1");
    rig.create_forever("a");
  }
  EXPECT_RATE(rig.rates()["a"], 200);
  rig.mount("b1");
  rig.create_forever("b");
  auto rates = rig.rates();
  EXPECT_RATE(rates["b"], 150);
  EXPECT_RATE(rates["a"], 50);
}

TEST(Qos, weights_nest_and_ignore_request_sizes_and_client_counts) {
  QosRig rig;
  rig.set(total, "", {{max_write, 4'000'000}});
  rig.set(tenant, "a", {{weight, 300}, {min_write, 100'000}});
  rig.set(volume, "a2", {{weight, 200}});
  rig.add_writers("a1", 3, 4000);
  rig.add_writers("a2", 1, 200'000);
  rig.add_writers("b1", 5, 30'000);
  auto rates = rig.rates();
  EXPECT_RATE(rates["a1"], 1e6);
  EXPECT_RATE(rates["a2"], 2e6);
  EXPECT_RATE(rates["b1"], 1e6);
}

TEST(Qos, a_request_above_a_seconds_allowance_finishes_and_blocks_nobody) {
  QosRig rig;
  rig.set(volume, "a1", {{max_write, 256_KiB}});
  rig.add_writers("a1", 1, 4_MiB);
  rig.write_forever("same mount", 1000);
  rig.add_writers("a1", 1, 1000);
  auto rates = rig.rates();
  EXPECT_GT(rates["same mount"], 1000);
  EXPECT_RATE(rates["a1"], 128_KiB);
  rig.machines.back().scope.reset();
  rig.done["a1"] = 0;
  rig.world.run_for(20s);
  EXPECT_EQ(rig.done["a1"], 4_MiB);
}

TEST(Qos, a_rebuild_and_clients_get_their_shares) {
  QosRig rig(kThreeNodes);
  rig.mount("b1");
  rig.write("big", simulator::noise_for("big", 48_MiB));
  rig.world.run_for(10s);
  rig.set(total, "", {{max_write, 4_MiB}});
  rig.set(background, "", {{weight, 300}});
  rig.add_writers("a1", 1, 4000);
  rig.add_writers("a1", 1, 100'000);
  simulator::Server& lost = *rig.cluster.servers()[(rig.leader().number + 1) % 3];
  rig.cluster.crash_server(lost);
  rig.cluster.wipe_server(lost);
  rig.cluster.start_server(lost);
  const auto rebuilt = [&] {
    return lost.serves() ? static_cast<double>(lost.node->shards().used_bytes()) : 0;
  };
  rig.world.run_until([&] { return rebuilt() > 6_MiB; }, 120s);  // the rate is steady by then
  const double before = rebuilt();
  rig.done["a1"] = 0;
  rig.world.run_for(15s);
  EXPECT_NEAR(rig.done["a1"], 15_MiB, 15_MiB * 0.05);
  // With 2+1, each rebuilt byte costs three. One strip of 1 MiB may be under way.
  EXPECT_NEAR(rebuilt() - before, 15_MiB, 1_MiB);
}

// Writes its dirty pages back during a recall.
struct DirtyCache final : client::ExternalCache {
  Task<void> revoke(InodeId, client::Recalled) override {
    if (dirty.empty()) co_return;
    client::CachedWrite pages{handle, 0, std::exchange(dirty, {})};
    const Result<bool> written = co_await files->caching().write_back(std::move(pages)).result();
    EXPECT_TRUE(written);
  }
  client::FileSystem* files = nullptr;
  client::HandleId handle{};
  Buffer dirty;
};

TEST(Qos, a_recall_does_not_wait_for_credit_and_the_debt_is_repaid) {
  DirtyCache cache;
  QosRig rig;
  rig.set(volume, "a1", {{max_write, 64_KiB}});
  rig.mount("a1");
  cache.files = &rig.files();
  rig.files().caching().attach(&cache);
  cache.handle = rig.create("mapped");
  ASSERT_TRUE(rig.run(rig.files().write(cache.handle, 0, Buffer::zeros(1))));
  rig.write_forever("later", 1000);
  const Buffer content = cache.dirty = simulator::noise_for("mapped", 3_MiB);
  rig.mount("a1");
  const runtime::Instant began = rig.machines.back().node->now();
  ASSERT_TRUE(rig.run(rig.files().set_attributes(rig.find("mapped").value().id, {.mode = 0600})));
  EXPECT_LT(rig.machines.back().node->now() - began, 5s);
  EXPECT_EQ(rig.rates(30)["later"], 0);
  rig.world.run_for(30s);
  EXPECT_RATE(rig.rates()["later"], 64_KiB);
  EXPECT_TRUE(rig.read("mapped").text() == content.text());
}

TEST(Qos, a_cap_on_an_enrolled_client_survives_failovers_and_ends_with_its_rule) {
  for (const u64 seed : {1u, 2u, 3u}) {
    QosRig rig({.seed = seed, .servers = 3, .clients = 0, .shards = 2, .tls = true, .enrolled = true});
    rig.set(client, "simulated", {{max_write, 200'000}});
    rig.add_writers("a1", 3, 1000);
    rig.world.faults().connection_reset = 200;
    for (int round = 0; round < 2; ++round) {
      rig.cluster.restart_server(rig.leader());
      EXPECT_LT(rig.rates()["a1"], 220'000);
      EXPECT_RATE(rig.rates()["a1"], 200'000);
    }
    rig.set(client, "simulated", {{max_write, 0}});
    EXPECT_GT(rig.rates(1)["a1"], 1e6);
  }
}

TEST(Qos, work_continues_without_the_scheduler) {
  QosRig rig;
  rig.set(volume, "a1", {{max_ops, 10}});
  rig.mount("a1");
  rig.cluster.crash_server(rig.leader());
  EXPECT_TRUE(
      sim::run(rig.world, *rig.machines.back().node, rig.files().gate().admit(Resource::ops, 1000), 6s));
}

Task<Result<void>> write_and_sync(client::FileSystem* files, client::HandleId file, sim::Node* node) {
  co_await files->write(file, 0, Buffer::zeros(10));
  co_await files->fsync(file);
  co_await node->executor().sleep(50ms);
  co_return Result<void>();
}

TEST(Qos, a_latency_target_slows_others_and_alerts_if_that_does_not_help) {
  QosRig rig;
  rig.set(volume, "b1", {{p99_us, 20'000}});
  rig.add_writers("a1", 1, 32_KiB);
  rig.mount("b1");
  rig.start("b1", 1,
            std::bind_front(write_and_sync, &rig.files(), rig.create("log"), rig.machines.back().node));
  // Simulated disks have no queue, so the test makes them slow above this rate.
  const auto run_with_capacity = [&](u64 capacity, int seconds) {
    for (int step = 0; step < 4 * seconds; ++step) {
      rig.done["a1"] = 0;
      rig.world.run_for(250ms);
      rig.world.faults().disk_delay_min = rig.world.faults().disk_delay_max =
          4 * rig.done["a1"] > capacity ? 30ms : 1ms;
    }
  };
  const auto alerts = [&] {
    return std::ranges::count(rig.leader().node->service().alerts(), "latency_target_missed",
                              &cluster::Alert::kind);
  };
  run_with_capacity(8_MiB, 70);
  EXPECT_GE(rig.admin(GetStatus()).value().rules.at(0).latency.attainment(), 0.99);
  EXPECT_GT(4 * rig.done["a1"], 3_MiB);
  EXPECT_EQ(alerts(), 0);
  run_with_capacity(0, 15);
  EXPECT_EQ(alerts(), 1);
  EXPECT_GT(4 * rig.done["a1"], 1_MiB);
  run_with_capacity(1_GiB, 80);
  EXPECT_EQ(alerts(), 0);
  EXPECT_GT(4 * rig.done["a1"], 8_MiB);
}

TEST(Qos, impossible_rules_are_refused_with_the_reason) {
  QosRig rig;
  const auto refused = [&](meta::SetQos op, std::string_view reason) {
    const auto reply = rig.admin(std::move(op));
    EXPECT_TRUE(!reply && reply.error().text.contains(reason)) << reason;
  };
  refused({tenant, "a", {{min_ops, 10}}}, "--total --max-ops");
  rig.set(total, "", {{max_ops, 100}});
  rig.set(tenant, "a", {{min_ops, 20}, {max_ops, 30}});
  refused({tenant, "b", {{min_ops, 71}}}, "of the total");
  refused({volume, "a1", {{min_ops, 30}}}, "of tenant a");
  refused({tenant, "a", {{max_ops, 10}}}, "above max-ops");
  refused({total, "", {{max_ops, 0}}}, "capacity");
  refused({tenant, "a", {{max_read, 10}}}, "64KiB");
  refused({tenant, "a", {{p99_us, 1000}}}, "only a volume");
  refused({tenant, "c", {{weight, 1}}}, "no tenant");
  refused({client, "host:/mnt", {{weight, 1}}}, "host name");
  refused({background, "", {{max_ops, 1}}}, "counts as writing");
}

TEST(Qos, a_rule_ends_with_its_volume) {
  QosRig rig;
  rig.set(volume, "a1", {{max_ops, 1}});
  ASSERT_TRUE(rig.admin(meta::DeleteVolume{"a1", true}));
  rig.add_volume("a1");
  EXPECT_TRUE(rig.admin(GetStatus()).value().rules.empty());
}

}  // namespace qos_test
}  // namespace claudefs::qos
