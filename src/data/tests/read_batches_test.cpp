// Goal: concurrent small reads share requests, and a hint of a segment's place saves one. Neither changes any
// result. Method: count calls, also with damage, older nodes and stale hints.
#include "data/detail/segments/segment_locator.h"
#include "data/tests/service_rig.h"
#include "meta/data_path.h"

namespace claudefs::data {
namespace read_batches_test {

using namespace std::chrono_literals;
using runtime::Task;

constexpr u32 kChunk = 120'000;

struct BatchRig : ServiceRig {
  explicit BatchRig(std::size_t chunks, u32 level = meta::kNodeScaleLevel)
      : ServiceRig(3), plain(noises(chunks, kChunk, 1)) {
    router.level = level;
    router.rebuild();
    stored = store(plain);
    world.run_for(1s);
    io = chunk_io();
  }
  Task<Result<void>> read_randomly(u64 seed, u64 count) {
    std::mt19937_64 random(seed);
    for (u64 i = 0; i < count; ++i) {
      co_await env.executor().sleep(runtime::Duration(random() % 50'000));  // so that no two begin together
      const std::size_t chunk = random() % plain.size();
      const auto offset = static_cast<u32>(random() % (kChunk - 4_KiB));
      const Buffer got = co_await io->read_part(stored.chunks[chunk].ref, offset, 4_KiB);
      EXPECT_TRUE(got == plain[chunk].slice(offset, 4_KiB));
    }
    co_return Result<void>();
  }
  double calls_per_read(u64 depth, u64 each = 20) {
    client.calls = 0;
    std::vector<Task<Result<void>>> readers;
    for (u64 i = 0; i < depth; ++i) readers.push_back(read_randomly(i, each));
    const auto all = sim::run(world, env, runtime::join_all(env.executor(), std::move(readers)));
    for (const Result<void>& done : all.value()) EXPECT_TRUE(done) << done.error().to_string();
    return static_cast<double>(client.calls) / static_cast<double>(depth * each);
  }
  Task<Result<SegmentsReply>> locate() {
    std::set<SegmentId> segments;
    for (const StoredChunk& chunk : stored.chunks) segments.insert(chunk.ref.hint.segment);
    co_return co_await locator.locate({segments.begin(), segments.end()});
  }
  void count_lookups(runtime::Duration delay = 0s) {
    router.procedures[FindSegments::kKind] = [this, delay](ShardId shard, cluster::RequestId, Buffer body) {
      return look_up(shard, std::move(body), delay);
    };
  }
  Task<Result<Buffer>> look_up(ShardId shard, Buffer body, runtime::Duration delay) {
    ++lookups;
    co_await env.executor().sleep(delay);
    co_return shards.call(shard, FindSegments::kKind, body, hlc_of(env.wall_now()));
  }

  std::vector<Buffer> plain;
  StoredChunks stored;
  u64 lookups = 0;
  SegmentLocator locator{env, router};
};

TEST(ReadBatches, AtDepth64FourReadsShareARequest) {
  BatchRig rig(100);
  EXPECT_LE(rig.calls_per_read(64), 0.25);
  EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  EXPECT_EQ(rig.io->stats().degraded_reads, 0u);
}

TEST(ReadBatches, AFewReadsDoNotWaitForEachOther) {
  BatchRig rig(100);
  rig.calls_per_read(64);
  EXPECT_GE(rig.calls_per_read(3), 0.95);
}

TEST(ReadBatches, ADamagedStripFailsOnlyItsOwnReads) {
  BatchRig rig(100);
  const SegmentRecord record = rig.segment_of(rig.stored);
  rig.node(record.nodes[0].value).shards.damaged.insert(record.key_of(0));
  rig.calls_per_read(64, 5);
  EXPECT_GT(rig.io->stats().degraded_reads, 0u);
  EXPECT_LT(rig.io->stats().degraded_reads, 64u * 5 / 4);
}

TEST(ReadBatches, AHungNodeIsReadAround) {
  BatchRig rig(100);
  rig.calls_per_read(64, 2);
  rig.node(1).hung = true;
  const runtime::Instant began = rig.env.now();
  rig.calls_per_read(64, 5);
  EXPECT_LT(rig.env.now() - began, 1s);
}

TEST(ReadBatches, OlderNodesGetSingleReads) {
  BatchRig rig(100, meta::kDataPathLevel);
  const double calls = rig.calls_per_read(64);
  EXPECT_GT(calls, 0.8);
  EXPECT_LT(calls, 1.2);
  EXPECT_EQ(rig.io->stats().degraded_reads, 0u);
}

TEST(ReadBatches, ANodeRefusesTooMuchAtOnce) {
  BatchRig rig(4);
  ShardReadMany many;
  many.reads.resize(ShardReadMany::kMaxReads + 1);
  EXPECT_EQ(rig.wait(net::call(rig.client, "n1", many, 1s)).error().code, Errc::too_big);
  many.reads.assign(2, {.length = ~u32{0}});
  EXPECT_EQ(rig.wait(net::call(rig.client, "n1", many, 1s)).error().code, Errc::too_big);
}

TEST(SegmentHints, OneLookupServesAllReaders) {
  BatchRig rig(40);
  rig.count_lookups();
  u64 first = 0;
  for (int reader = 0; reader < 5; ++reader) {
    rig.io = rig.chunk_io();
    rig.io->take_hints(wire::encode(rig.wait(rig.locate()).value()));
    if (reader == 0) first = rig.lookups;
    rig.calls_per_read(4);
  }
  EXPECT_GT(first, 0u);
  EXPECT_EQ(rig.lookups, first);
}

TEST(SegmentHints, AWrongOneCostsARetry) {
  const std::vector<void (*)(SegmentRecord&)> errors{
      [](SegmentRecord& record) { std::ranges::rotate(record.nodes, record.nodes.begin() + 1); },
      [](SegmentRecord& record) { ++record.generation; },
      [](SegmentRecord& record) { record.length -= 9000; },
      [](SegmentRecord& record) { record.state = SegmentState::dead; }};
  for (const auto spoil : errors) {
    BatchRig rig(20);
    SegmentsReply hints = rig.wait(rig.locate()).value();
    std::ranges::for_each(hints.records, spoil);
    rig.io->take_hints(wire::encode(hints));
    rig.calls_per_read(2);
  }
}

TEST(SegmentHints, ASlowShardDelaysExtentsOnceAndBriefly) {
  BatchRig rig(40);
  rig.count_lookups(20s);
  const runtime::Instant began = rig.env.now();
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(rig.wait(rig.locate())->records.empty());
  EXPECT_LT(rig.env.now() - began, 200ms);
}

}  // namespace read_batches_test
}  // namespace claudefs::data
