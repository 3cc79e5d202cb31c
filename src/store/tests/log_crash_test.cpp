// Goal: at whatever moment a node dies, all acknowledged records are replayed in order, and no others that
// were never written.
// Method: at each crash, the simulator loses and tears unflushed writes and directory operations; there are
// several crashes per seed. A replay is compared with the list of records in the order of the appends. It
// must give the records of the previous replay, then a prefix of the last session with all acknowledged
// records.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "sim/run.h"
#include "store/log.h"

namespace claudefs::store {
namespace log_crash_test {
using runtime::Task;
using namespace std::chrono_literals;

constexpr u32 kMagic = 0x54534554;
constexpr LogOptions kSmall{.file_bytes = 64 << 10, .record_bytes_max = 16 << 10};

struct History {
  std::vector<u64> durable;      // the records of the last replay
  std::vector<u64> session;      // the records appended since, in order
  std::size_t acknowledged = 0;  // number of acknowledged records at the start of `session`
  u64 next = 0;
  std::size_t opened = 0;
  bool failed = false;
};

Buffer record_of(u64 n, u64 size) {
  Buffer out = Buffer::zeros(8 + size);
  std::memcpy(out.data(), &n, 8);
  return out;
}
Task<void> append_one(Log& log, History& history, std::size_t place, Buffer content) {
  const auto done = co_await log.append(std::vector<Buffer>(1, content));
  if (done)
    history.acknowledged = std::max(history.acknowledged, place + 1);
  else
    history.failed = true;
}
void check_replay(History& history, const std::vector<u64>& replayed) {
  EXPECT_GE(replayed.size(), history.durable.size() + history.acknowledged)
      << "acknowledged records are lost";
  std::vector<u64> allowed = history.durable;
  allowed.insert(allowed.end(), history.session.begin(), history.session.end());
  EXPECT_LE(replayed.size(), allowed.size());
  allowed.resize(std::min(allowed.size(), replayed.size()));
  EXPECT_EQ(replayed, allowed);
  history.durable = replayed;
  history.session.clear();
  history.acknowledged = 0;
}

// Runs until the crash destroys it.
Task<void> live(sim::Node& node, sim::RandomStream& draw, History& history) {
  std::vector<u64> replayed;
  std::size_t damaged = 0;
  Replay replay{.record =
                    [&replayed](LogPosition, const Buffer& content) {
                      u64 n = 0;
                      std::memcpy(&n, content.data(), 8);
                      replayed.push_back(n);
                    },
                .damaged = [&damaged](LogPosition, std::string) { ++damaged; }};
  auto opened = co_await Log::open(node, "log", kMagic, kSmall, std::move(replay));
  if (!opened) co_return;  // a flush failed during the opening, which is like a crash
  ++history.opened;
  EXPECT_EQ(damaged, 0u) << "a torn tail was taken for damage";
  check_replay(history, replayed);
  history.failed = false;
  Log& log = **opened;
  runtime::Scope scope(node.executor());
  const bool is_calm = draw.chance(250'000);  // then groups are small, and the log writes zeros ahead
  while (!history.failed) {
    const u64 together = is_calm ? 1 : draw.between(1, 12);
    for (u64 i = 0; i < together; ++i) {
      const u64 n = history.next++;
      history.session.push_back(n);
      const u64 size = draw.coin() ? draw.between(0, 200) : draw.between(0, 12'000);
      scope.spawn(append_one(log, history, history.session.size() - 1, record_of(n, size)));
    }
    if (draw.chance(50'000)) log.roll();
    co_await node.executor().sleep(draw.between_times(0us, 2ms));
  }
  co_await scope.join();
  const auto late = co_await log.append(std::vector<Buffer>(1, record_of(0, 0)));
  EXPECT_FALSE(late.has_value()) << "a dead log must stay dead";
}

struct Faults {
  bool failing_flushes = false;
  bool kills = false;  // every other time only the process ends
};

void crash_often(u64 seed, Faults faults, std::size_t& opened) {
  SCOPED_TRACE(seed);
  sim::World world(seed);
  sim::Node& node = world.add_node("a");
  auto draw = world.stream("test");
  History history;
  for (int round = 0; round < 8; ++round) {
    if (faults.failing_flushes && draw.coin())
      world.after(draw.between_times(1ms, 60ms), [&node] { node.fail_flushes(1); });
    {
      runtime::Scope scope(node.executor());
      scope.spawn(live(node, draw, history));
      world.run_for(draw.between_times(100us, 80ms));
      if (faults.kills && round % 2 == 0)
        node.kill();
      else
        node.crash();
    }
    node.restart();
  }
  opened += history.opened;
}

void crash_with_many_seeds(Faults faults) {
  std::size_t opened = 0;
  for (u64 seed = 1; seed <= 80 && !::testing::Test::HasFailure(); ++seed) crash_often(seed, faults, opened);
  EXPECT_GT(opened, 300u);
}

TEST(LogCrash, AcknowledgedRecordsSurviveAndNothingIsInvented) { crash_with_many_seeds({}); }
TEST(LogCrash, NothingIsAcknowledgedAfterAFailedFlush) { crash_with_many_seeds({.failing_flushes = true}); }
TEST(LogCrash, WhatIsReplayedAfterAKillIsDurable) { crash_with_many_seeds({.kills = true}); }
TEST(LogCrash, WhatIsReplayedAfterAFailedFlushIsDurable) {
  crash_with_many_seeds({.failing_flushes = true, .kills = true});
}

// Leaves what a process leaves that is killed while it turns its first file into a spare.
Task<Result<void>> leave_unsynced_spare(sim::Node* node) {
  const std::unique_ptr<Log> log = co_await Log::open(*node, "log", kMagic, kSmall, {});
  const u32 first = (co_await log->append(std::vector<Buffer>(1, record_of(0, 0)))).file;
  log->roll();
  co_await log->stop();
  co_return co_await node->disk().rename(fmt::format("log/{:08x}.log", first), "log/spare.1").result();
}

TEST(LogCrash, ASpareDoesNotComeBackAsADamagedFile) {
  for (u64 seed = 1; seed <= 200 && !::testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    sim::World world(seed);
    sim::Node& node = world.add_node("a");
    ASSERT_TRUE(sim::run(world, node, leave_unsynced_spare(&node))->has_value());
    auto draw = world.stream("test");
    History history;
    for (std::size_t start = 1; start <= 2; ++start) {
      {
        runtime::Scope scope(node.executor());
        scope.spawn(live(node, draw, history));
        ASSERT_TRUE(world.run_until([&] { return history.opened == start; }, 1s));
        world.run_for(draw.between_times(0ms, 1ms));
        node.crash();
      }
      node.restart();
    }
  }
}

// Returns the numbers of the appends that have written behind their own group. A marker there shows it.
Task<Result<std::vector<u64>>> appends_with_zeros(sim::Node* node, Log* log, u64 count, u64 size) {
  const Buffer marker = Buffer::copy_of("x");
  std::vector<u64> out;
  for (u64 n = 0; n < count; ++n) {
    const LogFileInfo last = log->files().back();
    const std::string path = fmt::format("log/{:08x}.log", last.number);
    const u64 behind = last.bytes + size + 8_KiB;
    node->damage_file(path, behind, marker);
    co_await log->append(std::vector<Buffer>(1, record_of(n, size)));
    if (node->file_content(path, behind, 1)->text() != marker.text()) out.push_back(n);
  }
  co_return out;
}

TEST(LogZeros, ComeSeldomAndOnlyBeforeSmallGroupsInNewBlocks) {
  using Numbers = std::vector<u64>;
  sim::World world(1);
  sim::Node& node = world.add_node("a");
  const LogOptions options{.file_bytes = 4_MiB, .record_bytes_max = 1_MiB};
  const std::unique_ptr<Log> log =
      sim::run(world, node, Log::open(node, "log", kMagic, options, {})).value().value();
  const auto next_file = [&] {
    log->roll();
    return sim::run(world, node, log->append(std::vector<Buffer>(1, record_of(0, 0))))->value().file;
  };
  const auto zeros = [&](u64 count, u64 size) {
    return sim::run(world, node, appends_with_zeros(&node, log.get(), count, size))->value();
  };
  const u32 first = next_file();
  EXPECT_EQ(zeros(12, 100_KiB), Numbers());
  EXPECT_EQ(zeros(140, 100), (Numbers{8, 72, 136}));
  next_file();
  ASSERT_TRUE(sim::run(world, node, log->remove_file(first))->has_value());
  next_file();  // this is the first file again
  EXPECT_EQ(zeros(140, 100), Numbers());
  (void)sim::run(world, node, log->stop());
}

}  // namespace log_crash_test
}  // namespace claudefs::store
