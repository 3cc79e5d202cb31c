// Runs a group through many short random histories, and proves that the checks notice planted bugs.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <chrono>

#include "base/mutant.h"
#include "core_simulator.h"
#include "seeds.h"

namespace claudefs::raft::testing {
namespace {

#ifdef CLAUDEFS_MUTANTS
constexpr u64 kSeeds = 20'000;
#endif

TEST(CoreSimulation, ThreeMembersStaySafeAndRecover) {
  for (u64 seed = 1; seed <= seeds(600); ++seed) {
    const std::string violation = CoreSimulator(seed, Faults{}).run();
    ASSERT_EQ(violation, "") << "seed " << seed;
  }
}

TEST(CoreSimulation, FiveMembersStaySafeAndRecover) {
  Faults faults;
  faults.members = 5;
  faults.crash_a_tick = 0.006;
  for (u64 seed = 1; seed <= seeds(300); ++seed) {
    const std::string violation = CoreSimulator(seed, faults).run();
    ASSERT_EQ(violation, "") << "seed " << seed;
  }
}

TEST(CoreSimulation, ThreeMembersWhoseDisksAreReplaced) {
  for (u64 seed = 1; seed <= seeds(300); ++seed) {
    Faults faults;
    faults.lost_disk_a_tick = 0.004;
    const std::string violation = CoreSimulator(seed, faults).run();
    ASSERT_EQ(violation, "") << "seed " << seed;
  }
}

TEST(CoreSimulation, SeveralDisksAreReplacedAtOnce) {
  for (u64 seed = first_seed(); seed < first_seed() + seeds(1200); ++seed) {
    Faults faults = Faults::swarm(seed);
    faults.members = 5 + static_cast<int>(seed % 3);
    faults.lost_disk_a_tick = 0.004;
    faults.next_disk_too = 0.8;
    ASSERT_EQ(CoreSimulator(seed, faults).run(), "") << "seed " << seed;
  }
}

TEST(CoreSimulation, TwoMembersWhoseDisksAreReplaced) {
  for (u64 seed = 1; seed <= seeds(200); ++seed) {
    Faults faults;
    faults.members = 2;
    faults.lost_disk_a_tick = 0.004;
    const std::string violation = CoreSimulator(seed, faults).run();
    ASSERT_EQ(violation, "") << "seed " << seed;
  }
}

TEST(CoreSimulation, HeavyLossAndOneOrTwoMembers) {
  for (u64 seed = 1; seed <= seeds(200); ++seed) {
    Faults faults;
    faults.members = static_cast<int>(1 + seed % 3);
    faults.loss = 0.25;
    faults.duplication = 0.2;
    ASSERT_EQ(CoreSimulator(seed, faults).run(), "") << "seed " << seed;
  }
}

TEST(CoreSimulation, ManyKindsOfTrouble) {
  for (u64 seed = first_seed(); seed < first_seed() + seeds(1200); ++seed) {
    const std::string violation = CoreSimulator(seed, Faults::swarm(seed)).run();
    ASSERT_EQ(violation, "") << "seed " << seed;
  }
}

TEST(CoreSimulation, SeedsThatOnceFailed) {
  for (const u64 seed : {3318u, 8159u, 11487u, 15150u, 32367u, 39201u, 111697u})
    ASSERT_EQ(CoreSimulator(seed, Faults::swarm(seed)).run(), "") << "seed " << seed;
}

#ifdef CLAUDEFS_MUTANTS
// One random search must find the mutants, without special cases for any of them.
class CoreSimulationKills : public ::testing::TestWithParam<std::string> {};

TEST_P(CoreSimulationKills, TheMutant) {
  ASSERT_TRUE(Mutant::select(GetParam()));
  const auto began = std::chrono::steady_clock::now();
  u64 seed = 1;
  std::string violation;
  while (violation.empty() && seed <= kSeeds) {
    violation = CoreSimulator(seed, Faults::swarm(seed)).run();
    ++seed;
  }
  Mutant::select("");
  EXPECT_NE(violation, "") << "not noticed in " << kSeeds << " seeds";
  EXPECT_EQ(CoreSimulator(seed - 1, Faults::swarm(seed - 1)).run(), "")
      << "seed " << seed - 1 << " fails without the mutant too";
  const std::chrono::duration<double> took = std::chrono::steady_clock::now() - began;
  fmt::print("{:<36} seed {:>6}  {:6.1f} s  {}\n", GetParam(), seed - 1, took.count(), violation);
}

std::vector<std::string> core_mutants() {
  // Other tests kill these (simtool/mutants.cpp): they are not in the core, or need very rare histories.
  constexpr std::string_view kElsewhere[] = {"raft_host_",
                                             "raft_scrub_",
                                             "raft_change_survives_truncation",
                                             "raft_counts_votes_of_earlier_start",
                                             "raft_joint_counts_old_only",
                                             "raft_late_dismissal_counts",
                                             "raft_members_of_long_ago",
                                             "raft_rolled_back_unnoticed",
                                             "raft_vote_not_persisted"};
  std::vector<std::string> names;
  for (const Mutant* mutant : Mutant::all())
    if (mutant->name().starts_with("raft_") && std::ranges::none_of(kElsewhere, [&](std::string_view other) {
          return mutant->name().starts_with(other);
        }))
      names.emplace_back(mutant->name());
  return names;
}
INSTANTIATE_TEST_SUITE_P(All, CoreSimulationKills, ::testing::ValuesIn(core_mutants()),
                         [](const auto& made) { return made.param; });
#endif

}  // namespace
}  // namespace claudefs::raft::testing
