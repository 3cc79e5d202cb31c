// Goal: every shard knows what a volume wants of the object store, and nobody is promised what cannot hold.
#include "meta/tier_policy.h"

#include <gtest/gtest.h>

#include "meta/level.h"
#include "meta/tests/cluster.h"
#include "meta/volumes.h"

namespace claudefs::meta::testing {
namespace tier_policy_test {

using namespace std::chrono_literals;

constexpr ShardId kRecords{0};
constexpr TierPolicy kOff{TierUse::off};
constexpr TierPolicy kAfterTwoDays{TierUse::tiered, 2 * 86400};

std::string refusal(Cluster& cluster, const std::string& volume, TierPolicy policy) {
  const Result<Nothing> done = cluster.call(kRecords, SetTierPolicy{volume, policy});
  return done ? "" : done.error().text;
}

TEST(TierPolicy, every_shard_knows_what_a_volume_wants) {
  Cluster cluster(1, 4, 1);
  PolicyChange alone;
  alone.dedupe = Dedupe::volume;
  const VolumeId data = cluster.call(kRecords, CreateVolume{"data", alone})->id;
  EXPECT_NE(refusal(cluster, "data", kOff).find("claudefs cluster upgrade"), std::string::npos);
  ASSERT_TRUE(cluster.call(kRecords, SetLevel{2}));
  cluster.run_for(5s);
  EXPECT_TRUE(cluster.call(kRecords, ReadTierPolicies{})->rows.empty());

  const auto known = [&](ShardId shard) { return tier_policy_of(cluster.state(shard), data); };
  for (const TierPolicy& policy : {kOff, TierPolicy{}, kAfterTwoDays}) {
    ASSERT_EQ(refusal(cluster, "data", policy), "");
    cluster.run_for(5s);
    for (const auto& [shard, at] : cluster.leader) {
      EXPECT_EQ(known(shard), policy) << shard.value;
      EXPECT_EQ(any_volume_tiers(cluster.state(shard)), policy == kAfterTwoDays) << shard.value;
    }
    const ReadTierPoliciesReply reply = *cluster.call(kRecords, ReadTierPolicies{});
    ASSERT_EQ(reply.rows.size(), 1u);
    EXPECT_EQ(reply.rows[0].volume, data);
    EXPECT_EQ(reply.rows[0].policy, policy);
    EXPECT_TRUE(reply.rows[0].told);
  }
  // Its content may outlive it for a while, and must not go elsewhere then.
  ASSERT_TRUE(cluster.call(kRecords, DeleteVolume{"data", false}));
  cluster.run_for(60s);
  for (const auto& [shard, at] : cluster.leader) EXPECT_EQ(known(shard), kAfterTwoDays) << shard.value;
}

TEST(TierPolicy, nothing_is_set_that_cannot_hold) {
  Cluster cluster(1, 2, 1);
  ASSERT_TRUE(cluster.call(kRecords, SetLevel{2}));
  ASSERT_TRUE(cluster.call(kRecords, CreateVolume{"shares"}));
  // What it has in common with other volumes goes to the store with theirs.
  EXPECT_NE(refusal(cluster, "shares", kOff).find("shares stored content"), std::string::npos);
  EXPECT_EQ(refusal(cluster, "shares", kAfterTwoDays), "");
  EXPECT_NE(refusal(cluster, "other", kAfterTwoDays).find("other"), std::string::npos);
  for (const TierPolicy& wrong : {TierPolicy{TierUse::tiered, 0}, TierPolicy{TierUse::cache, 86400},
                                  TierPolicy{TierUse::tiered, kTierAfterMost + 1}})
    EXPECT_NE(refusal(cluster, "shares", wrong).find("tier-after"), std::string::npos);
  EXPECT_NE(refusal(cluster, "shares", TierPolicy{TierUse{3}}).find("cache, tiered or off"),
            std::string::npos);
}

}  // namespace tier_policy_test
}  // namespace claudefs::meta::testing
