// Goal: a burst of writes waits for space once if there is plenty, and holds little of it otherwise.
#include "data/space_reservation.h"

#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace space_reservation_test {

constexpr u64 kWrite = 128_KiB;

runtime::Task<Result<bool>> extend(SpaceReservation* space, u64 buffered) {
  const auto outcome = co_await space->extend(kWrite, [buffered] { return buffered; }, false);
  co_return outcome == SpaceReservation::Outcome::reserved;
}

// Writes 4 MiB in less than a round trip.
int waits_of_a_burst(u64 node_bytes) {
  ServiceRig rig(3);
  for (auto& [id, node] : rig.nodes) node->shards.capacity = node_bytes;
  rig.router.tells_room = true;
  rig.router.rebuild();
  SpaceReservation& space = *rig.io->reservation();
  int waits = 0;
  for (u64 buffered = 0; buffered < 4_MiB; buffered += kWrite) {
    if (!space.covers(kWrite)) {
      ++waits;
      EXPECT_TRUE(rig.wait(extend(&space, buffered)).value());
    }
    space.begin_write(kWrite, buffered);
    space.end_write(kWrite);
  }
  return waits;
}

TEST(SpaceReservation, ABurstWaitsOnceOnLargeNodes) { EXPECT_EQ(waits_of_a_burst(16_GiB), 1); }

TEST(SpaceReservation, ItGrowsInStepsOnSmallNodes) { EXPECT_GE(waits_of_a_burst(256_MiB), 3); }

}  // namespace space_reservation_test
}  // namespace claudefs::data
