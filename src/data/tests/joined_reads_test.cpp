// Goal: chunks that are read at the same time share calls, and that changes no result.
// Method: read many chunks at once, in and out of order and around damage, and count calls and bytes.
#include <numeric>

#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace joined_reads_test {

constexpr u32 kChunk = 120'000;
constexpr std::size_t kChunks = 16;  // one segment, with two shards of data

struct JoinedRig : ServiceRig {
  std::vector<Buffer> plain = noises(kChunks, kChunk, 1);
  StoredChunks stored;
  explicit JoinedRig(bool encrypt = true) : ServiceRig(3) {
    io->set_codec({{}, encrypt});
    stored = store(plain);
  }
  runtime::Task<Result<std::vector<Buffer>>> read_all(std::vector<std::size_t> chunks) {
    std::vector<runtime::Task<Result<Buffer>>> reads;
    for (const std::size_t i : chunks) reads.push_back(io->read(stored.chunks[i].ref));
    std::vector<Buffer> out;
    for (Result<Buffer>& got : co_await runtime::join_all(env.executor(), std::move(reads)))
      out.push_back(co_await std::move(got));
    co_return out;
  }
  std::vector<Buffer> read_at_once(const std::vector<std::size_t>& chunks) {
    io = chunk_io();
    client.calls = client.received = 0;
    const Result<std::vector<Buffer>> got = wait(read_all(chunks));
    EXPECT_TRUE(got) << got.error().to_string();
    for (std::size_t i = 0; got && i < chunks.size(); ++i)
      EXPECT_TRUE((*got)[i] == plain[chunks[i]]) << "chunk " << chunks[i];
    return got.value_or(std::vector<Buffer>(chunks.size()));
  }
};

std::vector<std::size_t> all_chunks() {
  std::vector<std::size_t> out(kChunks);
  std::iota(out.begin(), out.end(), 0);
  return out;
}

TEST(JoinedReads, NeighboursTakeOneCallForEachShard) {
  JoinedRig rig;
  rig.read_at_once(all_chunks());
  EXPECT_EQ(rig.client.calls, 2u);
  EXPECT_EQ(rig.io->stats().degraded_reads, 0u);
}

TEST(JoinedReads, NoOrderFetchesChunksThatNobodyWants) {
  JoinedRig rig;
  std::mt19937_64 random(1);
  for (int round = 0; round < 20; ++round) {
    std::vector<std::size_t> chunks = all_chunks();
    std::ranges::shuffle(chunks, random);
    chunks.resize(1 + random() % kChunks);
    if (round % 2 == 0) std::ranges::sort(chunks);
    rig.read_at_once(chunks);
    EXPECT_LT(rig.client.received, chunks.size() * (kChunk + 4_KiB)) << "round " << round;
  }
}

std::vector<std::size_t> each_in_its_own_call() {
  std::vector<std::size_t> chunks = all_chunks();
  std::ranges::reverse(chunks);
  return chunks;
}

TEST(JoinedReads, NothingIsRebuiltBecauseTheLineIsFull) {
  JoinedRig rig;
  rig.client.time_for_byte = std::chrono::microseconds(1);  // the last answer takes 2 s
  rig.read_at_once(each_in_its_own_call());
  EXPECT_EQ(rig.io->stats().degraded_reads, 0u);
  EXPECT_LT(rig.client.received, kChunks * (kChunk + 4_KiB));
}

TEST(JoinedReads, AHungHolderIsLeftSoonAndThenAvoided) {
  JoinedRig rig;
  rig.node(rig.segment_of(rig.stored).nodes[0].value).hung = true;
  const runtime::Instant began = rig.env.now();
  rig.read_at_once(each_in_its_own_call());
  ASSERT_TRUE(rig.wait(rig.read_all(all_chunks())));
  EXPECT_GT(rig.io->stats().degraded_reads, kChunks / 2 + 1);  // so both passes wanted that holder
  EXPECT_LT(rig.env.now() - began, std::chrono::milliseconds(300));
}

TEST(JoinedReads, NeighboursAreReadAroundDamageInEveryShard) {
  JoinedRig rig;
  const SegmentRecord record = rig.segment_of(rig.stored);
  for (u32 i = 0; i < record.nodes.size(); ++i)
    rig.node(record.nodes[i].value).shards.damaged_blocks[record.key_of(i)] = {5 + 70 * i};
  rig.read_at_once(all_chunks());
  EXPECT_GT(rig.io->stats().degraded_reads, 0u);
}

TEST(JoinedReads, ACachedChunkDoesNotHoldOnToItsNeighbours) {
  JoinedRig rig(false);
  const std::vector<Buffer> got = rig.read_at_once({0, 1});
  ASSERT_EQ(rig.client.calls, 1u);
  const auto address = [&](std::size_t i) { return reinterpret_cast<std::uintptr_t>(got[i].data()); };
  EXPECT_NE(address(1) - address(0), rig.stored.chunks[1].ref.hint.offset);
}

}  // namespace joined_reads_test
}  // namespace claudefs::data
