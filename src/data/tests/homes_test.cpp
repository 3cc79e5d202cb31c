// Goal: the chunks of a large file cost few index requests, and their duplicates are still found.
// Method: store streams through several clients, and count requests, new bytes and rows.
#include "data/detail/index/hooks.h"
#include "data/detail/index/lost_chunks.h"
#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace homes_test {

using namespace std::chrono_literals;

constexpr std::size_t kPart = 30;

struct HomesRig : ServiceRig {
  explicit HomesRig(u32 min_client_level = 4) : ServiceRig(3, 1, kScrubEvery, kReduceAfter, {}, {}, 4) {
    shards.more = &all_commands();
    router.level = 4;
    router.min_client_level = min_client_level;
    router.rebuild();
  }
  // As if the leaders had changed since each earlier write.
  void forget_claims() {
    router.procedures[FindHome::kKind] = [this](ShardId shard, cluster::RequestId, const Buffer& body) {
      HomeClaims none(1);
      return reply_with(find_home(shards.shard(shard), wire::decode<FindHome>(body).value(), none));
    };
  }
  static runtime::Task<Result<Buffer>> reply_with(FindHome::Reply reply) { co_return wire::encode(reply); }
  // Unlike refer(), it sends one message to each shard, as a commit does.
  void commit(const StoredChunks& stored) {
    std::map<ShardId, meta::ChunkDeltas> messages;
    for (const StoredChunk& each : stored.chunks)
      messages[meta::shard_of_chunk(each.ref.hash, 4)].deltas.push_back(
          {each.ref.hash, 1, each.ref.hint, each.ref.chunk_length});
    for (auto& [shard, op] : messages) {
      op.volume = volume;
      ASSERT_TRUE(shards.call(shard, op, hlc_of(env.wall_now())));
    }
  }
  // As a new client writes and commits a file.
  StoredChunks write(const std::vector<Buffer>& plain, Source source = Source::large_file) {
    io = chunk_io();
    forget_claims();
    StoredChunks all;
    for (auto from = plain.begin(); from != plain.end();) {
      const auto to = from + std::min<std::ptrdiff_t>(kPart, plain.end() - from);
      const StoredChunks part = wait(io->store({std::exchange(from, to), to}, source)).value();
      commit(part);
      std::ranges::copy(part.chunks, std::back_inserter(all.chunks));
    }
    return all;
  }
  void expect_content(const StoredChunks& stored, const std::vector<Buffer>& plain) {
    io = chunk_io();
    for (std::size_t i = 0; i < plain.size(); ++i)
      EXPECT_TRUE(wait(io->read(stored.chunks[i].ref)).value() == plain[i]) << i;
  }
  std::size_t hook_rows() {
    std::size_t count = 0;
    for (u16 i = 0; i < shards.count(); ++i)
      for (const auto& [key, value] : shards.shard(ShardId{i}).rows) count += key.starts_with(kHookPrefix);
    return count;
  }
};

std::size_t count_new(const StoredChunks& stored) {
  return std::ranges::count_if(stored.chunks,
                               [](const StoredChunk& each) { return each.new_stored_bytes != 0; });
}

std::vector<Buffer> without_hooks(std::vector<Buffer> plain) {
  std::erase_if(plain,
                [](const Buffer& each) { return is_hook(codec::hash_chunk(HomesRig::key_of({}), each)); });
  return plain;
}

std::set<ShardId> shards_of(const StoredChunks& stored) {
  std::set<ShardId> out;
  for (const StoredChunk& each : stored.chunks) out.insert(meta::shard_of_chunk(each.ref.hash, 4));
  return out;
}

TEST(Homes, ANameSelectsItsHomeAndKeepsItsStem) {
  for (u64 seed = 0; seed < 300; ++seed) {
    const codec::ChunkHash hash = codec::hash_chunk({}, noise(10, seed));
    const u16 count = std::array<u16, 5>{1, 3, 256, 1000, 65535}[seed % 5];
    const auto home = static_cast<u16>(seed * 7919 % count);
    codec::ChunkHash name = codec::homed_name(hash, home, count);
    EXPECT_EQ(meta::shard_of_chunk(name, count), ShardId{home});
    EXPECT_EQ(meta::shard_of_chunk(codec::stem_of_homed(name), count), meta::shard_of_chunk(hash, count));
    EXPECT_TRUE(codec::is_name_of(name, hash));
    const std::size_t byte = seed % 32;
    name.bytes[byte] ^= std::byte{1};
    EXPECT_EQ(codec::is_name_of(name, hash), byte == 6 || byte == 7) << byte;
  }
}

TEST(Homes, ALargeFileIsIndexedInOneShardAndASmallOneByHash) {
  HomesRig rig;
  const std::vector<Buffer> plain = noises(4 * kPart, 40'000, 1);
  const StoredChunks stored = rig.write(plain);
  EXPECT_EQ(shards_of(stored).size(), 1u);
  rig.expect_content(stored, plain);
  rig.io = rig.chunk_io();
  EXPECT_TRUE(rig.wait(rig.io->read_part(stored.chunks[3].ref, 9000, 100)).value() ==
              plain[3].slice(9000, 100));
  EXPECT_EQ(rig.io->stats().chunks_read, 0u);
  EXPECT_EQ(shards_of(rig.write(noises(kPart, 5000, 1000), Source::other)).size(), 4u);
}

TEST(Homes, AreNotUsedWhileOlderClientsAreAdmitted) {
  HomesRig rig(1);
  for (const StoredChunk& each : rig.write(noises(kPart, 5000, 1)).chunks)
    EXPECT_FALSE(codec::is_homed(each.ref.hash));
}

TEST(Homes, AreNotUsedByAClientWhoseMapIsStale) {
  HomesRig rig;
  rig.router.min_client_level = 1;
  const std::vector<Buffer> plain = noises(kPart, 20'000, 1);
  const StoredChunks stored = rig.write(plain);
  for (const StoredChunk& each : stored.chunks) EXPECT_FALSE(codec::is_homed(each.ref.hash));
  rig.expect_content(stored, plain);
}

TEST(Homes, AreNotUsedByAClientThatGetsNoMap) {
  HomesRig rig;
  rig.router.min_client_level = 1;
  rig.router.gives_no_map_until = rig.env.now() + 70s;
  const std::vector<Buffer> plain = noises(kPart, 20'000, 1);
  const Result<StoredChunks> unconfirmed = rig.wait(rig.io->store(plain, Source::large_file));
  ASSERT_FALSE(unconfirmed);
  EXPECT_EQ(unconfirmed.error().code, Errc::unavailable);
  for (const StoredChunk& each : rig.write(plain).chunks) EXPECT_FALSE(codec::is_homed(each.ref.hash));
}

TEST(Homes, ACopyIsFoundWithoutAHook) {
  HomesRig rig;
  for (u64 file = 0; file < 8; ++file) {
    const std::vector<Buffer> plain = without_hooks(noises(kPart, 5000, 100 * file));
    rig.write(plain);
    EXPECT_EQ(count_new(rig.write(plain)), 0u) << file;
  }
}

// No writer has committed when the others search.
TEST(Homes, ConcurrentWritersOfTheSameContentChooseTheSameNames) {
  HomesRig rig;
  const std::vector<Buffer> plain = noises(2 * kPart, 5000, 1);
  for (const std::vector<Buffer>& part : {std::vector(plain.begin(), plain.begin() + kPart),
                                          without_hooks({plain.begin() + kPart, plain.end()})}) {
    std::set<codec::ChunkHash> names;
    for (int writer = 0; writer < 8; ++writer) {
      rig.io = rig.chunk_io();
      const StoredChunks stored = rig.wait(rig.io->store(part, Source::large_file)).value();
      for (const StoredChunk& each : stored.chunks) names.insert(each.ref.hash);
    }
    EXPECT_EQ(names.size(), part.size());
  }
}

TEST(Homes, EachVersionFromAnotherClientStoresOnlyItsChanges) {
  for (const Source first : {Source::large_file, Source::other}) {
    HomesRig rig;
    std::vector<Buffer> plain = noises(10 * kPart, 5000, 1);
    rig.write(plain, first);
    std::size_t changed = 0, stored_again = 0;
    for (u64 version = 1; version <= 6; ++version) {
      for (std::size_t i = version; i < plain.size(); i += 20, ++changed)
        plain[i] = edited(plain[i], i + version);
      const StoredChunks stored = rig.write(plain);
      stored_again += count_new(stored);
      rig.expect_content(stored, plain);
    }
    EXPECT_LE(stored_again, changed + 6 * plain.size() * 3 / 100);
  }
}

TEST(Homes, StoringALostChunkAgainRepairsItEvenWithoutAHook) {
  HomesRig rig;
  std::vector<Buffer> plain = without_hooks(noises(2 * kPart, 20'000, 1));
  plain.resize(kMinChunksForHook - 1);
  const StoredChunks stored = rig.write(plain);
  MarkChunksLost mark;
  for (const StoredChunk& each : stored.chunks) mark.hashes.push_back(each.ref.hash);
  ASSERT_TRUE(rig.shards.call(*shards_of(stored).begin(), mark, hlc_of(rig.env.wall_now())));
  for (auto& [id, node] : rig.nodes) node->shards.shards.clear();
  EXPECT_EQ(count_new(rig.write(plain)), plain.size());
  rig.expect_content(stored, plain);
  EXPECT_FALSE(rig.shards.shard(ShardId{0}).get(kLostHomesKey));
}

TEST(Homes, HooksGoWithTheirChunks) {
  HomesRig rig;
  const StoredChunks stored = rig.write(noises(4 * kPart, 20'000, 1));
  const std::size_t hooks = rig.hook_rows();
  EXPECT_GT(hooks, 0u);
  const StoredChunks substituted = rig.write(without_hooks(noises(kPart, 20'000, 1000)));
  EXPECT_EQ(rig.hook_rows(), hooks + 2);
  rig.refer(stored, -1);
  rig.refer(substituted, -1);
  rig.world.run_for(1min);
  EXPECT_EQ(rig.hook_rows(), 0u);
}

TEST(Strips, BypassTlsOnlyIfAllTheirChunksAreEncrypted) {
  HomesRig rig;
  u64 seed = 0;
  const auto store = [&](bool encrypt, std::size_t count) {
    rig.io->set_codec({{}, encrypt});
    const StoredChunks stored = rig.store(noises(count, 50'000, seed += 100));
    rig.refer(stored);
    return stored.chunks.front().ref.hint.segment;
  };
  EXPECT_TRUE(rig.shards.segment(store(true, 10)).encrypted);
  EXPECT_FALSE(rig.shards.segment(store(false, 10)).encrypted);
  const SegmentId journaled = store(true, 1);
  rig.world.run_for(10s);
  EXPECT_TRUE(rig.shards.segment(journaled).encrypted);
  const SegmentId mixed = store(true, 1);
  ASSERT_EQ(store(false, 1), mixed);
  rig.world.run_for(10s);
  EXPECT_EQ(rig.shards.segment(mixed).state, SegmentState::sealed);
  EXPECT_FALSE(rig.shards.segment(mixed).encrypted);
}

TEST(Strips, AColdSmallReadIsOneRequest) {
  HomesRig rig;
  const std::vector<Buffer> plain = noises(2 * kPart, 120'000, 1);
  const StoredChunks stored = rig.write(plain);
  rig.io = rig.chunk_io();
  std::vector<meta::ChunkRef> refs;
  for (const StoredChunk& each : stored.chunks) refs.push_back(each.ref);
  rig.io->prefetch_places(refs);
  rig.world.run_for(10ms);
  const u64 lookups = rig.shards.calls_made[FindSegments::kKind];
  rig.client.calls = 0;
  for (std::size_t i = 0; i < plain.size(); ++i)
    EXPECT_TRUE(rig.wait(rig.io->read_part(refs[i], 70'000, 4096)).value() == plain[i].slice(70'000, 4096));
  EXPECT_LE(rig.client.calls, plain.size() + 4);  // in each segment, one chunk spans two strips
  EXPECT_EQ(rig.shards.calls_made[FindSegments::kKind], lookups);
}

}  // namespace homes_test
}  // namespace claudefs::data
