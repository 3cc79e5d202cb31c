// Goal: the rules hold for clients that do not wait for credit, and cost the others nothing extra.
// Method: simulated mounts whose gate is stopped, with data that neither compresses nor deduplicates.
#include "codec/piece_proof.h"
#include "data/messages.h"
#include "data/operations.h"
#include "meta/shared_directory.h"
#include "qos/tests/load_rig.h"

namespace claudefs::qos::qos_test {

Task<Result<void>> write_unique(client::FileSystem* files, client::HandleId file, Buffer data, u64* counter) {
  Buffer unique = Buffer::copy_of(data.text());
  ++*counter;
  for (std::size_t at = 0; at < unique.size(); at += 2048)
    std::memcpy(unique.data() + at, counter, sizeof(u64));
  co_await files->write(file, 0, std::move(unique));
  co_await files->fsync(file);
  co_return Result<void>();
}

Task<Result<void>> list_root(cluster::Router* router, InodeId root) {
  return succeeds(router->call({}, meta::ReadDirectory{root}));
}

Task<Result<void>> read_strip(client::ClusterMount* mount, const data::ShardRead* read, u64* received) {
  const auto reply =
      co_await net::call(mount->rpc(), mount->router().map().nodes.front().address, *read, 10s);
  *received += reply.payload.size();
  co_return Result<void>();
}

struct EnforcementRig : QosRig {
  explicit EnforcementRig(simulator::ClusterOptions options = kThreeNodes) : QosRig(std::move(options)) {}
  void limit(meta::QosSettings settings) {
    set(tenant, "a", std::move(settings));
    world.run_for(3s);  // in which clients may still be unaware of the rule
  }
  void mount_without_gate(const std::string& on) {
    mount(on);
    machines.back().node->set_reactors(3);  // bulk connections carry no keep-alives
    files().gate().stop();
  }
  void store_forever(const std::string& group, u64 bytes) {
    const client::HandleId file = create(std::to_string(++names));
    start(group, bytes,
          std::bind_front(write_unique, &files(), file, simulator::noise_for(group, bytes), &names));
  }
  void list_forever(const std::string& group, int parallel) {
    for (int i = 0; i < parallel; ++i)
      start(group, 1, std::bind_front(list_root, &machines.back().mount->router(), root()));
  }
  void run_until_done(const std::string& group, u64 amount) {
    EXPECT_TRUE(world.run_until([&] { return done[group] > amount; }, 120s));
  }
};

TEST(Enforcement, writes_keep_the_cap_and_a_recall_is_not_delayed) {
  EnforcementRig rig;
  rig.limit({{max_write, 4_MiB}});
  rig.mount("a2");
  rig.store_forever("with gate", 256_KiB);
  rig.mount_without_gate("a1");
  rig.store_forever("without", 1_MiB);
  rig.run_until_done("without", 130_MiB);
  const u64 before = rig.done["without"];
  rig.world.run_for(1s);
  ASSERT_LT(rig.done["without"] - before, 100_MiB);
  auto rates = rig.rates(10);
  EXPECT_RATE(rates["with gate"], 2_MiB);
  EXPECT_RATE(rates["without"], 2_MiB);

  // Below the floor it still makes progress, and no write fails.
  rig.limit({{max_write, 64_KiB}});
  const double slowest = rig.rates(30)["without"];
  EXPECT_GT(slowest, 0);
  EXPECT_LT(slowest, 3 * 256_KiB);

  const Buffer content = simulator::noise_for("dirty", 12_MiB);
  ASSERT_TRUE(rig.run(rig.files().write(rig.create("dirty"), 0, content)));
  rig.mount("a1");
  const runtime::Instant began = rig.machines.back().node->now();
  EXPECT_TRUE(rig.read("dirty").text() == content.text());
  EXPECT_LT(rig.machines.back().node->now() - began, 2s);
}

TEST(Enforcement, reads_keep_the_cap) {
  EnforcementRig rig;
  rig.mount("a1");
  const InodeId inode = rig.write("big", simulator::noise_for("big", 320_MiB));
  rig.limit({{max_read, 8_MiB}});
  rig.mount_without_gate("a1");
  const client::HandleId file = rig.run(rig.files().open(inode, {})).value().handle;
  rig.start("read", 128_KiB, [&fs = rig.files(), file, next = u64{0}]() mutable {
    return succeeds(fs.read(file, next++ * 128_KiB, 128_KiB));
  });
  rig.run_until_done("read", 130_MiB);
  EXPECT_RATE(rig.rates(10)["read"], 8_MiB);
}

TEST(Enforcement, a_read_that_may_be_trimmed_costs_what_the_node_sends) {
  data::ShardRead read;
  EnforcementRig rig({.servers = 1, .clients = 0, .shards = 1});
  rig.mount("a1");
  Buffer content = simulator::noise_for("compressible", 2_MiB);
  for (std::size_t at = 0; at < content.size(); at += 128)
    std::memcpy(content.data() + at + 64, content.data() + at, 64);
  meta::GetExtents get;
  get.inode = rig.write("compressible", content);
  get.length = content.size();
  const meta::Extent longest = std::ranges::max(rig.call({}, get).value().extents, {}, &meta::Extent::length);
  const auto& chunk = std::get<meta::ChunkRef>(longest.content);
  read.key = rig.call({}, data::FindSegments{{chunk.hint.segment}}).value().records.at(0).key_of(0);
  read.offset = chunk.hint.offset;
  read.length = chunk.hint.length;
  read.part_length = 4096;
  rig.limit({{max_read, 2_MiB}});
  rig.mount_without_gate("a1");

  // Without a proof, the node sends the whole chunk.
  rig.start("read", 0, std::bind_front(read_strip, &*rig.machines.back().mount, &read, &rig.done["read"]));
  rig.run_until_done("read", 130_MiB);
  EXPECT_RATE(rig.rates()["read"], 2_MiB);

  read.second_offset = read.offset + read.length;
  read.second_length =
      static_cast<u32>(codec::piece_proof_length(codec::ChunkEncoding::lz4, chunk.chunk_length));
  u64 trimmed = 0;
  ASSERT_TRUE(rig.run(read_strip(&*rig.machines.back().mount, &read, &trimmed)));
  ASSERT_LT(trimmed, read.length / 2);
  EXPECT_RATE(rig.rates()["read"], 2_MiB);
}

TEST(Enforcement, more_requests_connections_and_sessions_gain_an_enrolled_client_nothing) {
  EnforcementRig rig({.servers = 3, .clients = 0, .shards = 1, .tls = true, .enrolled = true});
  rig.limit({{max_ops, 100}});
  rig.mount_without_gate("a1");
  rig.list_forever("a", 4);
  rig.run_until_done("a", 8200);
  ASSERT_NEAR(rig.rates()["a"], 100, 10);
  for (int i = 0; i < 3; ++i) {
    rig.mount_without_gate("a1");
    rig.list_forever("a", 50);
  }
  EXPECT_RATE(rig.rates(15)["a"], 100);
  rig.set(tenant, "a", {{max_ops, 10'000}});
  EXPECT_GT(rig.rates(1)["a"], 5000);
}

// An error of the shard's own shows as well that the node has served the request.
Task<Result<void>> count_if_served(client::ClusterMount* mount, ShardId shard, u64* served) {
  const meta::ReadDirectory list{mount->files().volume().root};
  const auto reply = co_await mount->router().call(shard, list).result();
  const Errc code = reply ? Errc::ok : reply.error().code;
  if (code != Errc::overloaded && code != Errc::timed_out && code != Errc::unavailable) ++*served;
  co_return Result<void>();
}

TEST(Enforcement, the_reactors_of_a_node_share_one_floor) {
  EnforcementRig rig(
      {.servers = 1, .clients = 0, .shards = 4, .tls = true, .enrolled = true, .server_reactors = 4});
  rig.set(meta::QosScope::volume, "default", {{max_ops, 1}});  // which pays for requests without a session
  rig.world.run_for(3s);
  rig.mount_without_gate("default");
  for (u16 i = 0; i < 200; ++i)
    rig.start("a", 0,
              std::bind_front(count_if_served, &*rig.machines.back().mount, ShardId{static_cast<u16>(i % 4)},
                              &rig.done["a"]));
  rig.run_until_done("a", 8200);
  ASSERT_FALSE(rig.world.run_until([&] { return rig.done["a"] > 40'000; }, 15s));  // the floor's burst ends
  EXPECT_NEAR(rig.rates(20)["a"], 20, 4);
}

TEST(Enforcement, a_client_that_requests_too_little_pays_the_rest_at_its_gate) {
  EnforcementRig rig({.servers = 1, .clients = 0, .shards = 1});
  rig.limit({{max_ops, 300}});
  rig.mount("a1");
  const auto three_for_one = [](Gate* gate, cluster::Router* router, InodeId root) -> Task<Result<void>> {
    co_await gate->admit();
    for (int i = 0; i < 3; ++i) co_await list_root(router, root);
    co_return Result<void>();
  };
  rig.start(
      "a", 3,
      std::bind_front(three_for_one, &rig.files().gate(), &rig.machines.back().mount->router(), rig.root()));
  rig.world.run_for(30s);
  EXPECT_RATE(rig.rates()["a"], 300);
}

TEST(Enforcement, a_lookup_in_a_shared_directory_is_an_operation) {
  EnforcementRig rig({.servers = 1, .clients = 0, .shards = 1});
  rig.limit({{max_ops, 300}});
  rig.mount("a1");
  const auto three_for_one = [](Gate* gate, cluster::Router* router, InodeId root) -> Task<Result<void>> {
    const meta::ShareDirectory lookup{root, "name"};
    co_await gate->admit();
    for (int i = 0; i < 3; ++i) co_await router->call({}, lookup);
    co_return Result<void>();
  };
  rig.start(
      "a", 3,
      std::bind_front(three_for_one, &rig.files().gate(), &rig.machines.back().mount->router(), rig.root()));
  rig.world.run_for(30s);
  EXPECT_RATE(rig.rates()["a"], 300);
}

TEST(Enforcement, a_cooperative_client_pays_once) {
  EnforcementRig rig;
  rig.limit({{max_write, 16_MiB}});
  rig.mount("a1");
  rig.store_forever("a", 2_MiB);
  rig.store_forever("a", 128_KiB);
  rig.run_until_done("a", 150_MiB);
  EXPECT_NEAR(rig.rates()["a"], 16_MiB, 16_MiB * 0.04);
}

}  // namespace claudefs::qos::qos_test
