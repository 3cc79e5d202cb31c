// Goal: backoff delays and paced transfers keep to their limits.
#include <gtest/gtest.h>

#include "runtime/backoff.h"
#include "runtime/pacer.h"

namespace claudefs::runtime {
namespace {

struct FixedRandom final : Random {
  u64 value = 0;
  u64 next() override { return value; }
  void fill_secret(MutableByteSpan) override {}
};

TEST(Backoff, GrowsToItsMaximumAndStartsOver) {
  Backoff backoff(50ms, 300ms);
  for (const Duration delay : {50ms, 100ms, 200ms, 300ms, 300ms}) EXPECT_EQ(backoff.next(), delay);
  backoff.reset();
  EXPECT_EQ(backoff.next(), 50ms);

  Backoff slower(4ms, 10ms, 150);
  for (const Duration delay : {4ms, 6ms, 9ms, 10ms}) EXPECT_EQ(slower.next(), delay);
}

TEST(Backoff, JitterSpansItsRangeAndDoesNotAccumulate) {
  FixedRandom random;
  Backoff backoff(100ns, 1s);
  EXPECT_EQ(backoff.next(random), 75ns);
  random.value = 100;
  EXPECT_EQ(backoff.next(random), 250ns);
  random.value = 201;  // one more than the range has
  EXPECT_EQ(backoff.next(random, {.low = 50, .high = 100}), 200ns);
}

TEST(Pacer, TransfersFollowEachOther) {
  const Instant now = Instant{} + 1h;
  Pacer pacer;
  EXPECT_EQ(pacer.reserve(now, 500, 1000).begin, now);
  const Pacer::Slot second = pacer.reserve(now + 100ms, 500, 2000);
  EXPECT_EQ(second.begin, now + 500ms);
  EXPECT_EQ(second.end, now + 750ms);
  EXPECT_EQ(pacer.reserve(now, 1_GiB, 0).end, now);
}

TEST(Pacer, IdleTimeCountsOnlyUpToTheBurst) {
  Pacer pacer(100ms);
  EXPECT_EQ(pacer.reserve(Instant{}, 300, 1000).end, Instant{} + 200ms);
  EXPECT_EQ(pacer.reserve(Instant{} + 1h, 300, 1000).end, Instant{} + 1h + 200ms);
}

TEST(Pacer, LargeTransfersDoNotOverflow) { EXPECT_EQ(Pacer::time_for(1024_GiB, 1_GiB), 1024s); }

}  // namespace
}  // namespace claudefs::runtime
