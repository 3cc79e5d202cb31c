// Goal: what users write as a policy is what `volume list` shows, and a wrong word is refused with all that
// there is.
#include "manage/volume_policy.h"

#include <gtest/gtest.h>

#include <map>

namespace claudefs::manage {
namespace volume_policy_test {

TEST(VolumePolicy, names_are_sync_or_fast) {
  EXPECT_FALSE(parse_policy({"trash=off"})->set.change.names.has_value());
  EXPECT_EQ(parse_policy({"names=sync"})->set.change.names, meta::NameSync::sync);
  EXPECT_EQ(parse_policy({"trash=off", "names=fast"})->set.change.names, meta::NameSync::fast);
  for (const std::string wrong : {"names", "names=", "names=slow", "names=Fast"}) {
    const Result<PolicyWords> refused = parse_policy({wrong});
    ASSERT_FALSE(refused.has_value()) << wrong;
    EXPECT_EQ(refused.error().code, Errc::invalid_argument);
    EXPECT_NE(refused.error().text.find("names=sync|fast"), std::string::npos) << refused.error().text;
  }
}

TEST(VolumePolicy, what_is_shown_can_be_given_again) {
  VolumeInfo info;
  const auto shown = [&](const std::string& key) {
    const auto text = info.policy();
    return std::map<std::string, std::string>(text.begin(), text.end())[key];
  };
  EXPECT_EQ(shown("names"), "sync");
  info.volume.policy.names = meta::NameSync::fast;
  EXPECT_EQ(shown("names"), "fast");
  EXPECT_EQ(shown("tier"), "cache");
  EXPECT_EQ(shown("tier-after"), "");
  info.tier = {meta::TierUse::tiered, 7 * 86400};
  EXPECT_EQ(shown("tier-after"), "7");
  info.cache = {1_GiB + 1, 90};
  info.snapshots = {{900, 4}};
  info.feed_seconds = 7200;
  info.indexed = true;
  info.audited = AuditPolicy::opens;
  info.retention = {true, meta::RetentionMode::governance, 60};
  info.owner = {"physics", true};
  for (const auto& [key, value] : info.policy())
    EXPECT_TRUE(parse_policy({key + "=" + value}).has_value()) << key << "=" << value;
}

TEST(VolumePolicy, the_object_store_is_used_at_once_later_or_never) {
  const auto given = [](const std::vector<std::string>& words,
                        meta::TierPolicy now = {}) -> Result<std::optional<meta::TierPolicy>> {
    TRY_ASSIGN(const meta::PolicySet set, parse_policy(words)->applied_to({.tier = now}));
    return set.tier;
  };
  constexpr u64 kDay = 86400;
  constexpr meta::TierPolicy kAfterWeek{meta::TierUse::tiered, 7 * kDay};
  EXPECT_EQ(*given({"trash=off"}, kAfterWeek), std::nullopt);
  EXPECT_EQ(*given({"tier=tiered"}), (meta::TierPolicy{meta::TierUse::tiered, 30 * kDay}));
  EXPECT_EQ(*given({"tier-after=7", "tier=tiered"}), kAfterWeek);
  EXPECT_EQ(*given({"tier=tiered"}, kAfterWeek), kAfterWeek);
  EXPECT_EQ(*given({"tier-after=1"}, kAfterWeek), (meta::TierPolicy{meta::TierUse::tiered, kDay}));
  EXPECT_EQ(*given({"tier=off"}, kAfterWeek), meta::TierPolicy{meta::TierUse::off});
  EXPECT_NE(given({"tier-after=7"}).error().text.find("tier=cache"), std::string::npos);
  for (const std::string wrong :
       {"tier=on", "tier-after=0", "tier-after=36h", "tier-after=-1", "tier-after=3651"})
    EXPECT_FALSE(parse_policy({wrong}).has_value()) << wrong;
}

TEST(VolumePolicy, durations_take_any_unit_and_errors_name_one_key) {
  for (const std::string time : {"336h", "14d", "14D", "14 days", "2w"}) {
    const PolicyWords words =
        parse_policy({"trash=" + time, "tier-after=" + time, "changes=" + time}).value();
    EXPECT_EQ(words.set.change.trash_hours, 336u);
    EXPECT_EQ(words.tier_after_seconds, 14 * 86400u);
    EXPECT_EQ(words.set.feed_seconds, 14 * 86400u);
  }
  EXPECT_EQ(parse_policy({"trash=30m"}).error().text,
            "'trash=30m' is no policy; the time is a multiple of 1h, from 1h to 366d");
  EXPECT_TRUE(parse_policy({"colour=red"}).error().text.contains("retention-max"));
}

TEST(VolumePolicy, a_cache_has_a_size_and_a_ttl) {
  EXPECT_EQ(parse_policy({"cache=1.5G"}).value().set.cache_bytes, 1536_MiB);
  EXPECT_EQ(parse_policy({"ttl=30m"}).value().set.ttl_seconds, 1800u);
  EXPECT_EQ(parse_policy({"ttl=off"}).value().set.ttl_seconds, 0u);
  for (const std::string wrong :
       {"cache=", "cache=100", "cache=off", "ttl=5", "ttl=0s", "ttl=-1h", "ttl=367d"})
    EXPECT_FALSE(parse_policy({wrong}).has_value()) << wrong;
}

}  // namespace volume_policy_test
}  // namespace claudefs::manage
