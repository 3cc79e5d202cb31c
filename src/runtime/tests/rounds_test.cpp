// Goal: background tasks wake together, and none looks less often than it has asked for.
#include "runtime/rounds.h"

#include <gtest/gtest.h>

namespace claudefs::runtime {

TEST(Rounds, TasksMeetAndKeepTheirPace) {
  for (const Duration every : {500ms, 1000ms, 3000ms})
    for (Instant now{}; now < Instant{} + 2s; now = now + 25ms) {
      const Instant first = next_round(now, every);
      EXPECT_GT(first, now);
      EXPECT_LE(first, now + every);
      EXPECT_EQ(first.ns % kRoundsBeginEvery.count(), 0);
      EXPECT_EQ(next_round(first + 3ms, every), first + every);
    }
}

TEST(Rounds, AShortPauseIsExact) {
  const Instant now = Instant{} + 490ms;
  EXPECT_EQ(next_round(now, 20ms), now + 20ms);
}

}  // namespace claudefs::runtime
