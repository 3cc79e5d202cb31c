// Goal: of the copies in the object store enough stay to go back an hour, a day and a week, and each stays
// whole when others go.
#include "node/kept_copies.h"

#include <gtest/gtest.h>

#include "base/tests/with_mutant.h"
#include "node/tests/objects.h"
#include "sim/run.h"

namespace claudefs::node {
namespace kept_copies_test {

using namespace std::chrono_literals;

constexpr u64 kMinute = 60'000;
const meta::Hlc kStart = meta::hlc_of(runtime::WallTime{1'700'000'000'000'000'000});
meta::Hlc after_minutes(u64 minutes) { return meta::hlc_after(kStart, minutes * kMinute); }

// Copies of every minute, as they are left after so many.
std::vector<KeptCopy> left_after(u64 minutes, runtime::Duration keep) {
  std::vector<KeptCopy> kept;
  for (u64 minute = 1; minute <= minutes; ++minute) {
    kept.push_back({minute, after_minutes(minute), {}, 0});
    take_surplus(kept, after_minutes(minute), keep);
  }
  return kept;
}

// How many minutes older than `wanted` the first copy is that is at least so old.
u64 misses(const std::vector<KeptCopy>& kept, u64 now, u64 wanted) {
  u64 best = ~u64{0};
  for (const KeptCopy& copy : kept)
    if (now - copy.number >= wanted) best = std::min(best, now - copy.number - wanted);
  return best;
}

TEST(KeptCopies, AnHourADayAndAWeekBack) {
  constexpr u64 kNow = 9 * 24 * 60 + 7;
  const std::vector<KeptCopy> kept = left_after(kNow, 8 * 24h);
  EXPECT_LT(kept.size(), 45u);
  EXPECT_EQ(kept.back().number, kNow);
  EXPECT_LE(misses(kept, kNow, 10), 10u);
  EXPECT_LE(misses(kept, kNow, 60), 60u);
  EXPECT_LE(misses(kept, kNow, 5 * 60), 60u);
  EXPECT_LE(misses(kept, kNow, 24 * 60), 24 * 60u);
  EXPECT_LE(misses(kept, kNow, 7 * 24 * 60), 24 * 60u);
  EXPECT_GT(kept.front().number, kNow - 8 * 24 * 60 - 1);
}

TEST(KeptCopies, TwoStayHoweverOldTheyAre) {
  std::vector<KeptCopy> kept = {
      {1, after_minutes(1), {}, 0}, {2, after_minutes(2), {}, 0}, {3, after_minutes(3), {}, 0}};
  EXPECT_EQ(take_surplus(kept, after_minutes(10'000), 0s).size(), 1u);
  EXPECT_EQ(kept.front().number, 2u);
}

TEST(KeptCopies, TheNewestCompleteOneStaysHoweverOldItIs) {
  std::vector<KeptCopy> kept;
  for (u64 n = 1; n <= 5; ++n) kept.push_back({n, after_minutes(n), meta::Hlc{n <= 2 ? 0 : ~u64{0}}, 0});
  take_surplus(kept, after_minutes(10'000), 1h);
  ASSERT_EQ(kept.size(), 3u);
  EXPECT_EQ(kept.front().number, 2u);
}

TEST(KeptCopies, BackupsFromBeforeARestoreAgeFromTheRestore) {
  const u64 own = first_of_generation(1);
  CopiesRecord backups{.begun = own + 3, .restored_from = 2, .restored_at = after_minutes(5000)};
  for (const u64 n : {1, 2, 3}) backups.kept.push_back({n, after_minutes(n), {}, 0});
  for (const u64 n : {2, 3}) backups.kept.push_back({own + n, after_minutes(5000 + n), {}, 0});
  expire_backups(backups, after_minutes(5059), 1h);
  EXPECT_TRUE(backups.going.empty());
  expire_backups(backups, after_minutes(5061), 1h);
  EXPECT_EQ(backups.kept.front().number, own + 2);
  EXPECT_EQ(backups.going.size(), 3u);
}

TEST(KeptCopies, ACopyThatGoesLeavesWhatOthersName) {
  sim::World world(1);
  sim::Node& env = world.add_node("host");
  testing::Objects store;
  const CopyStore copies(env, store, net::ClusterId(), "secret");
  const auto run = [&](runtime::Task<Result<void>> task) {
    ASSERT_TRUE(sim::run(world, env, std::move(task))->has_value());
  };
  // Shard 0 writes everything for copies 1 and 3, and changes for 2 and 4. Shard 1 wrote little, for copy 1.
  const std::vector<std::vector<CopyPart>> parts = {
      {{1, 2, 0}}, {{1, 2, 0}, {2, 1, 0}}, {{3, 1, 0}}, {{3, 1, 0}, {4, 1, 0}}};
  for (u64 number = 1; number <= 4; ++number) {
    MetadataCopy copy;
    copy.about.number = number;
    copy.shards = {{parts[number - 1], 0}, {{{1, 0, 0}}, 0}};
    for (const CopyObject& object : objects_of(copy))
      if (object.copy == number) run(copies.put(object, std::vector<Buffer>(1, wire::encode(copy))));
  }
  const auto has = [&](CopyObject object) { return store.all.contains(name_of(net::ClusterId(), object)); };
  run(remove_copy(copies, 1, {2}));
  EXPECT_TRUE(has({1, ShardId{0}, 0}) && has({1, ShardId{0}, 1}) && has(small_parts_of(1)));
  EXPECT_FALSE(has(description_of(1)));
  run(remove_copy(copies, 1, {2}));  // again, after an interruption
  run(remove_copy(copies, 2, {1, 2, 3, 4}));
  EXPECT_FALSE(has({1, ShardId{0}, 0}) || has({1, ShardId{0}, 1}) || has({2, ShardId{0}, 0}));
  EXPECT_TRUE(has(small_parts_of(1)));
  run(remove_copy(copies, 4, {3}));
  EXPECT_TRUE(has({3, ShardId{0}, 0}) && has(small_parts_of(1)));
  run(remove_copy(copies, 3, {}));
  EXPECT_TRUE(store.all.empty());
}

TEST(KeptCopies, ALostNeighbourDoesNotHideWhatLaterCopiesNeed) {
  sim::World world(1);
  sim::Node& env = world.add_node("host");
  testing::Objects store;
  const CopyStore copies(env, store, net::ClusterId(), "secret");
  for (const u64 number : {1, 3}) {
    const MetadataCopy copy{{.number = number}, {{{{1, 0, 0}}, 0}}};
    for (const CopyObject& object : objects_of(copy))
      ASSERT_TRUE(sim::run(world, env, copies.put(object, {wire::encode(copy)}))->has_value());
  }
  ASSERT_TRUE(sim::run(world, env, remove_copy(copies, 1, {2, 3}))->has_value());
  EXPECT_TRUE(store.all.contains(name_of(net::ClusterId(), small_parts_of(1))));
}

TEST(KeptCopies, WhatAnUnfinishedCopyWroteGoes) {
  sim::World world(1);
  sim::Node& env = world.add_node("host");
  testing::Objects store;
  const CopyStore copies(env, store, net::ClusterId(), "secret");
  for (const CopyObject& object : {CopyObject{5, ShardId{0}, 0}, CopyObject{5, ShardId{2}, 0},
                                   CopyObject{5, ShardId{2}, 1}, small_parts_of(5)})
    ASSERT_TRUE(sim::run(world, env, copies.put(object, {}))->has_value());
  ASSERT_TRUE(sim::run(world, env, remove_unfinished_copy(copies, 5, 3))->has_value());
  EXPECT_TRUE(store.all.empty());
}

}  // namespace kept_copies_test
}  // namespace claudefs::node
