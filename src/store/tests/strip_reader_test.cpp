// Goal: further reactors read and write strips on their own rings, and never return the bytes of another
// strip.
#include "store/strip_reader.h"

#include "base/tests/with_mutant.h"
#include "runtime/disk_stats.h"
#include "runtime/reactors.h"
#include "sim/run.h"
#include "store/drive.h"
#include "store/kv_uncached.h"
#include "store/memory_kv.h"
#include "store/tests/shards_at.h"

namespace claudefs::store {
namespace strip_reader_test {
using namespace std::chrono_literals;
using runtime::Task;

constexpr u32 kLength = 300'000;
const ShardKey kFirst{SegmentId{1}}, kSecond{SegmentId{2}};

Buffer content_of(ShardKey key) {
  Buffer out = Buffer::allocate(kLength, 4_KiB);
  for (u32 i = 0; i < kLength; ++i)
    out.data()[i] = static_cast<std::byte>(i * 7 + (i >> 12) + key.segment.value);
  return out;
}

// A drive of the third reactor, its view on the main one, and its reader on the second one.
struct Rig {
  Task<Result<void>> open(ShardsAt at, Kv* index) {
    OpenStore open = [at](runtime::Env& owner, Kv& rows) { return at.open(owner, 64_MiB, &rows); };
    shards = co_await open_drive(env, *runtime::reactors_of(env).at(2), *index, std::move(open));
    while (shards->is_checking_index()) co_await env.executor().sleep(1ms);
    co_return co_await second.run(set_reader(true)).result();
  }
  Task<Result<void>> close() {
    co_await second.run(set_reader(false));
    co_await shards->stop();
    co_return Result<void>();
  }
  Task<Result<void>> set_reader(bool exists) {
    reader = exists ? StripReader::create(second.env(), *shards) : nullptr;
    co_return Result<void>();
  }
  Task<Result<void>> write(ShardKey key) { return shards->write(key, std::vector(1, content_of(key))); }
  Task<Result<Buffer>> read(ShardKey key, bool verifies) {
    return second.run(reader->read(key, 5000, 100'000, verifies));
  }

  runtime::Env& env;
  runtime::IoReactor& second = *runtime::reactors_of(env).at(1);
  std::unique_ptr<ShardStore> shards = nullptr;
  std::unique_ptr<StripReader> reader = nullptr;
};

struct StripsOnReactors : ::testing::TestWithParam<Form> {};

TEST_P(StripsOnReactors, AreWrittenReadCheckedAndRemoved) {
  const TemporaryDirectory directory;
  const auto reactor = runtime::Reactor::create({.reactors = 3}).value();
  const ShardsAt at = GetParam() == Form::device ? make_device(directory / "device", 64_MiB)
                                                 : ShardsAt::of(directory / "strips", GetParam());
  const std::unique_ptr<Kv> kv = open_rocks(reactor->env(), directory / "kv").value();
  const std::unique_ptr<Kv> index = add_uncached(*kv, reactor->env());
  Rig rig{reactor->env()};
  ASSERT_TRUE(run(*reactor, rig.open(at, index.get())));
  EXPECT_FALSE(run(*reactor, rig.read(kFirst, false)));
  for (const ShardKey key : {kFirst, kSecond}) ASSERT_TRUE(run(*reactor, rig.write(key)));
  EXPECT_GE(runtime::io_reactor_bytes(reactor->env().disk()), 2 * u64{kLength});
  EXPECT_GE(rig.shards->used_bytes(), 2 * u64{kLength});
  EXPECT_EQ(rig.shards->list().size(), 2u);
  EXPECT_EQ(run(*reactor, rig.shards->read(kFirst, 0, kLength)), content_of(kFirst));
  for (const bool verifies : {false, true})
    EXPECT_EQ(run(*reactor, rig.read(kFirst, verifies)), content_of(kFirst).slice(5000, 100'000));
  EXPECT_TRUE(run(*reactor, index->flush()));  // so that the row is cold
  EXPECT_EQ(run(*reactor, rig.read(kSecond, true)), content_of(kSecond).slice(5000, 100'000));

  if (GetParam() != Form::files) {
    flip_bit(at.units_path(), place_on_device(at.units_path(), kSecond, 20'000), 1);
    EXPECT_EQ(run(*reactor, rig.read(kSecond, true)).error().code, Errc::corrupt);
  }
  EXPECT_TRUE(run(*reactor, rig.shards->remove(kFirst)));
  EXPECT_EQ(run(*reactor, rig.read(kFirst, false)).error().code, Errc::not_found);
  rig.shards->stop_sharing();
  EXPECT_FALSE(run(*reactor, rig.read(kSecond, false)));
  EXPECT_TRUE(run(*reactor, rig.close()));
}

INSTANTIATE_TEST_SUITE_P(Forms, StripsOnReactors, kForms, name_of_form);

struct SimulatedStripReader : ::testing::Test {
  SimulatedStripReader() {
    node.set_reactors(3);
    rig.emplace(node);
    EXPECT_TRUE(run(rig->open(ShardsAt::of("/strips", Form::arenas), &kv)));
    EXPECT_TRUE(run(rig->write(kFirst)));
  }
  template <class T>
  T run(Task<T> task) {
    return sim::run(world, node, std::move(task)).value();
  }
  static Task<void> read_into(Rig* from, std::optional<Result<Buffer>>* out) {
    *out = co_await from->read(kFirst, false);
  }

  sim::World world{1};
  sim::Node& node = world.add_node("a");
  MemoryKv kv;
  std::optional<Rig> rig;
};

TEST_F(SimulatedStripReader, ASlowReadDoesNotReturnWhatHasTakenTheStripsPlace) {
  sim::FaultOptions slow = node.disk_faults();
  slow.disk_delay_min = slow.disk_delay_max = 20s;
  node.set_disk_faults(slow);
  std::optional<Result<Buffer>> got;
  runtime::Scope scope(node.executor());
  scope.spawn(read_into(&*rig, &got));
  world.run_for(1s);
  node.set_disk_faults({});
  EXPECT_TRUE(run(rig->shards->remove(kFirst)));
  world.run_for(5s);
  EXPECT_TRUE(run(rig->write(kSecond)));
  EXPECT_FALSE(got);
  world.run_for(20s);
  ASSERT_TRUE(got);
  EXPECT_FALSE(*got);
}

// Otherwise a node would admit writes into space that it has just filled.
TEST_F(SimulatedStripReader, AViewCountsAWriteAsSoonAsItHasReturned) {
  const u64 before = rig->shards->used_bytes();
  ASSERT_TRUE(run(rig->write(kSecond)));
  EXPECT_GE(rig->shards->used_bytes(), before + kLength);
  EXPECT_TRUE(rig->shards->contains(kSecond));
}

Task<void> write_through_view(runtime::Env* env, const ShardStore* main, bool* is_written) {
  const std::unique_ptr<ShardStore> view = main->view_for(*env);
  *is_written = (co_await view->write(kSecond, std::vector(1, content_of(kSecond)))).has_value();
}

TEST_F(SimulatedStripReader, AWriteNeedsNothingOfTheMainReactor) {
  node.block_reactor(0, 10s);
  bool is_written = false;
  rig->second.spawn(write_through_view(&rig->second.env(), rig->shards.get(), &is_written));
  world.run_for(1s);
  EXPECT_TRUE(is_written);
}

TEST_F(SimulatedStripReader, NeedsNothingOfTheMainReactorAndItsWritesSurviveACrash) {
  node.block_reactor(0, 10s);
  std::optional<Result<Buffer>> got;
  rig->second.spawn([](StripReader* reader, std::optional<Result<Buffer>>* out) -> Task<void> {
    *out = co_await reader->read(kFirst, 0, kLength, true);
  }(rig->reader.get(), &got));
  world.run_for(1s);
  EXPECT_EQ(got, content_of(kFirst));
  node.crash();
  rig.reset();
  node.restart();
  world.run_for(10s);
  rig.emplace(node);
  ASSERT_TRUE(run(rig->open(ShardsAt::of("/strips", Form::arenas), &kv)));
  EXPECT_EQ(run(rig->read(kFirst, true)), content_of(kFirst).slice(5000, 100'000));
}

}  // namespace strip_reader_test
}  // namespace claudefs::store
