// Goal: a shard exists completely or not at all, and every flipped bit is found when it is read.
// Method: random shards, compared with a map, on real files, in a directory and on a raw device; crashes in
// the simulator. For tests of raw devices only see device_test.cpp.
#include "store/shard_store.h"

#include <map>
#include <random>

#include "base/tests/noise.h"
#include "sim/run.h"
#include "store/tests/shards_at.h"

namespace claudefs::store {
namespace shard_store_test {
using namespace detail;
using runtime::Env;
using runtime::Task;
using namespace std::chrono_literals;

using Model = std::map<ShardKey, std::string>;

ShardKey key_of(u64 n) { return {SegmentId{n * 37 % 1000}, static_cast<u8>(n % 6), static_cast<u32>(n % 3)}; }
std::string content_of(ShardKey key, u32 length) {
  return noise_text(length, key.segment.value * 1000 + key.index * 10 + key.generation);
}
std::vector<Buffer> pieces_of(std::string_view text, std::size_t piece) {
  std::vector<Buffer> out;
  for (std::size_t at = 0; at < text.size(); at += piece)
    out.push_back(Buffer::copy_of(text.substr(at, piece)));
  return out;
}

class ShardStoreTest : public ::testing::TestWithParam<Form> {
 protected:
  void open(u64 bytes_max = 1_GiB) {
    auto opened = store::run(*reactor, at.open(reactor->env(), bytes_max));
    ASSERT_TRUE(opened.has_value()) << opened.error().to_string();
    shards = std::move(*opened);
  }
  Result<void> write(ShardKey key, std::string_view text, std::size_t piece = 10'000) {
    return store::run(*reactor, shards->write(key, pieces_of(text, piece)));
  }
  Result<Buffer> read(ShardKey key, u32 offset, u32 length) {
    return store::run(*reactor, shards->read(key, offset, length));
  }
  std::string path(ShardKey key, u32 length) {
    return directory / ("shards/" + shard_directory_name(key.segment) + "/" + shard_file_name({key, length}));
  }
  // Flips a bit of the shard, wherever it is.
  void flip(ShardKey key, u32 length, u64 byte, unsigned bit) {
    if (at.raw || at.arenas)
      flip_bit(at.units_path(), place_on_device(at.units_path(), key, byte), bit);
    else
      flip_bit(path(key, length), byte, bit);
  }
  TemporaryDirectory directory;
  const ShardsAt at = GetParam() == Form::device ? make_device(directory / "device", 64_MiB)
                                                 : ShardsAt::of(directory.path(), GetParam());
  std::unique_ptr<runtime::Reactor> reactor = make_reactor();
  std::unique_ptr<ShardStore> shards;
};
INSTANTIATE_TEST_SUITE_P(All, ShardStoreTest, kForms, name_of_form);
using ShardFilesTest = ShardStoreTest;
INSTANTIATE_TEST_SUITE_P(All, ShardFilesTest, ::testing::Values(Form::files), name_of_form);

TEST_P(ShardStoreTest, HoldsWhatWasWrittenAlsoAfterReopening) {
  open();
  std::mt19937_64 random(5);
  Model model;
  u64 used = 0;
  for (u64 n = 0; n < 60; ++n) {
    const u32 length = static_cast<u32>(random() % 4 == 0 ? random() % 3 * 4096 : random() % 50'000);
    model[key_of(n)] = content_of(key_of(n), length);
    ASSERT_TRUE(write(key_of(n), model[key_of(n)], 1 + random() % 9000).has_value());
    used += at.bytes_of(length);
  }
  for (int round = 0; round < 2; ++round) {
    EXPECT_EQ(shards->used_bytes(), used);
    const auto list = shards->list();
    ASSERT_EQ(list.size(), model.size());
    std::size_t place = 0;
    for (const auto& [key, text] : model) {
      EXPECT_EQ(list[place].key, key);
      EXPECT_EQ(list[place++].length, text.size());
      const u32 offset = text.empty() ? 0 : static_cast<u32>(random() % text.size());
      const u32 length = static_cast<u32>(random() % (text.size() - offset + 1));
      const auto got = read(key, offset, length);
      ASSERT_TRUE(got.has_value()) << got.error().to_string();
      EXPECT_EQ(got->text(), text.substr(offset, length));
      EXPECT_EQ(read(key, offset, static_cast<u32>(text.size()) - offset + 1).error().code,
                Errc::out_of_range);
    }
    open();
  }
  const ShardKey gone = model.begin()->first;
  EXPECT_TRUE(store::run(*reactor, shards->remove(gone)).has_value());
  EXPECT_TRUE(store::run(*reactor, shards->remove(gone)).has_value());
  EXPECT_FALSE(shards->contains(gone));
  EXPECT_EQ(read(gone, 0, 0).error().code, Errc::not_found);
  store::run(*reactor, [](ShardStore& s) -> Task<int> {
    co_await s.stop();
    co_return 0;
  }(*shards));
  open();
  EXPECT_EQ(shards->list().size(), model.size() - 1);
}

TEST_P(ShardStoreTest, EveryFlippedBitIsFoundWhenItsBlockIsRead) {
  open();
  const ShardKey key{SegmentId{9}, 1, 2};
  const std::string text = content_of(key, 20'000);
  ASSERT_TRUE(write(key, text).has_value());
  const u64 size = shard_file_bytes(20'000);
  std::mt19937_64 random(6);
  for (int round = 0; round < 300; ++round) {
    // First every byte of the head, then random ones.
    const u64 byte = round < 84 ? static_cast<u64>(round) : random() % size;
    flip(key, 20'000, byte, round % 8);
    open();  // so that the store forgets the head that it has read
    const bool padding = byte >= kShardHeader + 4 * shard_blocks(20'000) && byte < shard_data_at(20'000);
    const auto got = read(key, 0, 20'000);
    EXPECT_EQ(got.has_value(), padding) << byte;
    const auto verified = store::run(*reactor, shards->verify(key));
    ASSERT_FALSE(verified) << byte;
    EXPECT_EQ(verified.error().code, Errc::corrupt) << byte;
    if (!got) {
      EXPECT_EQ(got.error().code, Errc::corrupt) << byte;
    }
    if (byte >= shard_data_at(20'000) + kShardBlock) {
      EXPECT_TRUE(read(key, 0, kShardBlock).has_value());
    }
    flip(key, 20'000, byte, round % 8);
    EXPECT_TRUE(store::run(*reactor, shards->verify(key)));
  }
}

TEST_P(ShardFilesTest, VerifyingReadsTheFileAndNotWhatIsKeptOfIt) {
  open();
  const ShardKey key{SegmentId{9}, 1, 2};
  ASSERT_TRUE(write(key, content_of(key, 5000)));
  ASSERT_TRUE(read(key, 0, 5000));  // the store keeps the head in memory
  flip_bit(path(key, 5000), 64, 0);
  EXPECT_TRUE(read(key, 0, 5000));
  EXPECT_FALSE(store::run(*reactor, shards->verify(key)));
  flip_bit(path(key, 5000), 64, 0);
  const u64 size = std::filesystem::file_size(path(key, 5000));
  for (const u64 other : {size - 1, size + 1, u64{100}}) {
    std::filesystem::resize_file(path(key, 5000), other);
    EXPECT_FALSE(store::run(*reactor, shards->verify(key))) << other;
  }
  std::filesystem::remove(path(key, 5000));
  EXPECT_EQ(store::run(*reactor, shards->verify(key)).error().code, Errc::not_found);
  EXPECT_TRUE(shards->contains(key)) << "lost, and not known to be removed";
}

TEST_P(ShardStoreTest, RetriesAreFineOtherBytesAreRefusedDamageIsReplaced) {
  open();
  const ShardKey key{SegmentId{9}, 1, 2};
  const std::string text = content_of(key, 20'000);
  ASSERT_TRUE(write(key, text).has_value());
  EXPECT_TRUE(write(key, text, 7).has_value());
  EXPECT_EQ(write(key, text.substr(1)).error().code, Errc::exists);
  std::string other = text;
  other[9999] ^= 1;
  EXPECT_EQ(write(key, other).error().code, Errc::exists);
  flip(key, 20'000, 9000, 0);
  EXPECT_EQ(read(key, 0, 20'000).error().code, Errc::corrupt);
  EXPECT_TRUE(write(key, text).has_value());
  EXPECT_EQ(read(key, 0, 20'000)->text(), text);
  EXPECT_EQ(shards->used_bytes(), at.bytes_of(20'000));
}

TEST_P(ShardFilesTest, AFileUnderAWrongNameIsFound) {
  open();
  const ShardKey key{SegmentId{9}, 1, 2};
  const ShardKey other{SegmentId{9}, 2, 2};
  ASSERT_TRUE(write(key, content_of(key, 5000)).has_value());
  std::filesystem::rename(path(key, 5000), path(other, 5000));
  open();
  EXPECT_EQ(read(other, 0, 100).error().code, Errc::corrupt);
}

TEST_P(ShardStoreTest, LimitsItsSpaceAndClearsLeftovers) {
  open(100'000);
  EXPECT_TRUE(write({SegmentId{1}, 0, 0}, std::string(60'000, 'x')).has_value());
  EXPECT_EQ(write({SegmentId{2}, 0, 0}, std::string(60'000, 'x')).error().code, Errc::no_space);
  if (at.raw || at.arenas) return;
  const std::string leftover = directory / "shards/01/tmp.4";
  std::ofstream(leftover) << "half a shard";
  open(100'000);
  EXPECT_FALSE(std::filesystem::exists(leftover));
  EXPECT_EQ(shards->list().size(), 1u);
}

struct Acknowledged {
  Model written;
  std::map<ShardKey, u32> issued;
};
Task<void> write_one(ShardStore& shards, ShardKey key, std::string text, Acknowledged& known) {
  known.issued[key] = static_cast<u32>(text.size());
  std::vector<Buffer> pieces = pieces_of(text, 3000);
  const auto done = co_await shards.write(key, std::move(pieces));
  EXPECT_TRUE(done.has_value()) << done.error().to_string();
  known.written[key] = std::move(text);
}
Task<Result<void>> check_all(ShardStore& shards, ShardsAt at, Acknowledged& known) {
  u64 used = 0;
  const std::vector<ShardInfo> list = shards.list();
  for (const ShardInfo& info : list) {
    used += at.bytes_of(info.length);
    EXPECT_TRUE(known.issued.contains(info.key) && known.issued[info.key] == info.length);
    const Buffer got = co_await shards.read(info.key, 0, info.length);
    EXPECT_EQ(got.text(), content_of(info.key, info.length)) << "there, but not whole";
    known.written[info.key] = content_of(info.key, info.length);  // a shard that was seen once must stay
  }
  EXPECT_EQ(used, shards.used_bytes());
  for (const auto& [key, text] : known.written)
    EXPECT_TRUE(shards.contains(key)) << "an acknowledged shard is lost";
  co_return Result<void>();
}
Task<Result<void>> live(sim::Node& node, ShardsAt at, sim::RandomStream& draw, Acknowledged& known) {
  const std::unique_ptr<ShardStore> shards = co_await at.open(node, 1_GiB);
  co_await check_all(*shards, at, known);
  runtime::Scope scope(node.executor());
  for (;;) {
    const ShardKey key = key_of(draw.next());
    const u32 length = static_cast<u32>(draw.between(0, 30'000));
    if (!known.issued.contains(key) || known.issued[key] == length)
      scope.spawn(write_one(*shards, key, content_of(key, length), known));
    co_await node.executor().sleep(draw.between_times(0us, 400us));
  }
}
Task<void> live_and_report(sim::Node& node, ShardsAt at, sim::RandomStream& draw, Acknowledged& known) {
  const auto ended = co_await live(node, at, draw, known);
  ADD_FAILURE() << ended.error().to_string();
}
class ShardStoreSim : public ::testing::TestWithParam<Form> {};
INSTANTIATE_TEST_SUITE_P(All, ShardStoreSim, kForms, name_of_form);
TEST_P(ShardStoreSim, AcknowledgedShardsSurviveCrashesOthersAreWholeOrAbsent) {
  const ShardsAt at = ShardsAt::of("disk", GetParam());
  u64 written = 0;
  for (u64 seed = 1; seed <= 30 && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    sim::World world(seed);
    sim::Node& node = world.add_node("a");
    if (at.raw) node.add_device(at.path, 1_GiB);
    auto draw = world.stream("test");
    Acknowledged known;
    for (int round = 0; round < 5; ++round) {
      {
        runtime::Scope scope(node.executor());
        scope.spawn(live_and_report(node, at, draw, known));
        world.run_for(draw.between_times(1ms, 60ms));
        node.crash();
      }
      node.restart();
    }
    written += known.written.size();
  }
  EXPECT_GT(written, 500u);
}

Task<Result<void>> open_and_check(sim::Node* node, ShardsAt at, Acknowledged* known) {
  const std::unique_ptr<ShardStore> shards = co_await at.open(*node, 1_GiB);
  co_await check_all(*shards, at, *known);
  co_await shards->stop();
  co_return Result<void>();
}
TEST_P(ShardStoreSim, AShardThatIsFoundAfterAKillSurvivesAPowerCut) {
  const ShardsAt at = ShardsAt::of("disk", GetParam());
  for (u64 seed = 1; seed <= 30 && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    sim::World world(seed);
    sim::Node& node = world.add_node("a");
    if (at.raw) node.add_device(at.path, 1_GiB);
    auto draw = world.stream("test");
    Acknowledged known;
    {
      runtime::Scope scope(node.executor());
      scope.spawn(live_and_report(node, at, draw, known));
      world.run_for(draw.between_times(5ms, 20ms));
      node.kill();
    }
    for (int start = 0; start < 2; ++start) {
      node.restart();
      ASSERT_TRUE(sim::run(world, node, open_and_check(&node, at, &known))->has_value());
      node.crash();
    }
  }
}

}  // namespace shard_store_test
}  // namespace claudefs::store
