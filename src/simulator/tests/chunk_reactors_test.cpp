// A client's data path on several reactors.
#include "data/chunk_reactors.h"

#include <set>

#include "runtime/reactors.h"
#include "runtime/trace.h"
#include "simulator/tests/four_shards.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct ChunkReactors : FourShards {
  static constexpr unsigned kReactors = 4;
  void SetUp() override {
    FourShards::SetUp();
    many.start(cluster.world(), "many");
    many.node->set_reactors(kReactors);
    many.mount = on(many, mount_at(many.node, cluster.mount_settings(meta::kDefaultVolumeName)));
  }
  void TearDown() override {
    io.reset();
    many.crash();
    FourShards::TearDown();
  }
  void open(data::ChunkIo::Options options = {}) {
    client::ClusterMount& mount = *many.mount;
    io = data::create_spread_chunk_io({*many.node, mount.rpc(), mount.router(), kSession, {}}, options,
                                      mount.links());
  }
  std::vector<Buffer> noise(std::size_t count, std::size_t bytes) {
    std::vector<Buffer> chunks;
    while (chunks.size() < count)
      many.node->random().fill_secret(chunks.emplace_back(Buffer::allocate(bytes)).mutable_span());
    return chunks;
  }
  // Stores these batches at the same time.
  void store(std::size_t batches, std::size_t chunks, std::size_t bytes) {
    std::vector<runtime::Task<Result<data::StoredChunks>>> stores;
    while (stores.size() < batches) {
      const std::vector<Buffer> batch = noise(chunks, bytes);
      plain.insert(plain.end(), batch.begin(), batch.end());
      stores.push_back(io->store(batch, data::Source::large_file));
    }
    for (const auto& stored : on(many, runtime::join_all(many.node->executor(), std::move(stores))))
      for (const data::StoredChunk& chunk : stored.value().chunks) refs.push_back(chunk.ref);
  }
  static runtime::Task<Result<Buffer>> read_there(runtime::Env* env, data::ChunkIoSource source,
                                                  meta::ChunkRef ref) {
    const std::shared_ptr<data::ChunkIo> own = source(*env);
    if (own == nullptr) co_return fail(Errc::cancelled);
    co_return co_await own->read(ref).result();
  }
  runtime::Task<Result<Buffer>> read_on(unsigned index, data::ChunkIoSource source, meta::ChunkRef ref) {
    runtime::IoReactor& reactor = *runtime::reactors_of(*many.node).at(index);
    return reactor.run(read_there(&reactor.env(), std::move(source), ref));
  }
  static runtime::Task<void> note(runtime::Task<Result<Buffer>> read, std::optional<Errc>* outcome) {
    const Result<Buffer> got = co_await std::move(read);
    *outcome = got ? Errc::ok : got.error().code;
  }

  ExtraMachine many;
  std::unique_ptr<data::ChunkIo> io;
  std::vector<Buffer> plain;
  std::vector<meta::ChunkRef> refs;
};

TEST_F(ChunkReactors, data_passes_the_further_reactors_and_is_fetched_once_for_all) {
  open();
  const u64 sent_by_main = many.mount->rpc().stats().bytes_sent;
  store(6, 3, 100'000);
  EXPECT_LT(many.mount->rpc().stats().bytes_sent - sent_by_main, 100'000u);
  EXPECT_GT(many.mount->rpc_stats().bytes_sent, 1'800'000u);
  for (std::size_t i = 0; i < refs.size(); ++i) {
    std::vector<runtime::Task<Result<Buffer>>> reads;
    reads.push_back(io->read(refs[i]));
    for (unsigned index = 1; index < kReactors; ++index)
      reads.push_back(read_on(index, data::source_of(*io), refs[i]));
    for (const Result<Buffer>& got : on(many, runtime::join_all(many.node->executor(), std::move(reads))))
      EXPECT_TRUE(got.value() == plain[i]);
  }
  EXPECT_EQ(io->stats().chunks_stored, refs.size());
  EXPECT_EQ(io->stats().chunks_read, refs.size());
}

TEST_F(ChunkReactors, small_files_share_segments) {
  open();
  store(40, 1, 8000);
  std::set<SegmentId> segments;
  for (const meta::ChunkRef& ref : refs) segments.insert(ref.hint.segment);
  EXPECT_LE(segments.size(), 2u);
}

TEST_F(ChunkReactors, a_blocked_reactor_delays_only_its_share_of_the_reads) {
  open();
  store(9, 3, 100'000);
  many.node->block_reactor(2, 2s);
  std::vector<std::optional<Errc>> outcomes(refs.size());
  for (std::size_t i = 0; i < refs.size(); ++i)
    many.scope->spawn(note(io->read_part(refs[i], 5000, 100), &outcomes[i]));
  cluster.world().run_for(1s);
  EXPECT_GT(std::ranges::count(outcomes, Errc::ok), 0);
  EXPECT_LT(std::ranges::count(outcomes, Errc::ok), std::ssize(refs));
  cluster.world().run_for(2s);
  EXPECT_EQ(std::ranges::count(outcomes, Errc::ok), std::ssize(refs));
}

TEST_F(ChunkReactors, reads_of_further_reactors_end_when_the_mount_is_destroyed) {
  open();
  store(3, 3, 100'000);
  cluster.world().isolate("many");
  const data::ChunkIoSource source = data::source_of(*io);
  std::vector<std::optional<Errc>> outcomes(refs.size());
  for (std::size_t i = 0; i < refs.size(); ++i)
    many.scope->spawn(note(read_on(1 + i % 3, source, refs[i]), &outcomes[i]));
  cluster.world().run_for(100ms);
  io.reset();
  many.mount.reset();
  cluster.world().run_for(5min);  // a read of its own reactor lasts until its time limit
  EXPECT_EQ(std::ranges::count(outcomes, Errc::unavailable), std::ssize(refs));
  EXPECT_EQ(on(many, read_on(1, source, refs[0])).error().code, Errc::cancelled);
}

runtime::Task<Result<u64>> nodes_epoch_of_link(runtime::Env* env, std::shared_ptr<cluster::Links> links) {
  co_return links->here(*env)->router().map().nodes_epoch;
}

// With its old map, it would choose layouts and racks for a cluster that has grown since.
TEST_F(ChunkReactors, a_reactor_that_was_idle_writes_by_the_map_of_the_main_one) {
  cluster::ClusterMap map = many.mount->router().map();
  map.strips_bypass_tls = false;  // else it fetches a map while it writes
  ++map.nodes_epoch;
  many.mount->router().learn(map);
  open();
  store(1, 1, 8000);
  cluster.world().run_for(10s);
  ++map.nodes_epoch;
  many.mount->router().learn(map);
  ASSERT_TRUE(
      on(many, io->store(noise(1, 8000), data::Source::other)));  // a home would fetch a map afterwards
  runtime::IoReactor& writer = *runtime::reactors_of(*many.node).at(1);
  EXPECT_EQ(on(many, writer.run(nodes_epoch_of_link(&writer.env(), many.mount->links()))).value(),
            map.nodes_epoch);
}

runtime::Task<Result<Buffer>> read_traced(runtime::Env* env, data::ChunkIo* io, meta::ChunkRef ref,
                                          runtime::TraceRecord* to) {
  const auto keep = [to](runtime::TraceRecord record) { *to = std::move(record); };
  const runtime::Span root("read", std::make_shared<runtime::Trace>(env->executor(), 1, keep));
  co_return co_await io->read(ref).result();
}

TEST_F(ChunkReactors, a_trace_follows_a_read_to_the_node) {
  open();
  store(1, 3, 100'000);
  runtime::TraceRecord trace;
  ASSERT_TRUE(on(many, read_traced(many.node, io.get(), refs[0], &trace)));
  EXPECT_TRUE(std::ranges::any_of(trace.spans,
                                  [](const runtime::SpanRecord& span) { return span.node.has_value(); }));
  for (u32 i = 1; i < trace.spans.size(); ++i) EXPECT_LT(trace.spans[i].parent, i);
}

}  // namespace
}  // namespace claudefs::simulator
