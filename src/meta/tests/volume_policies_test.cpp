// Goal: a volume gets all of the policies of a request or none, whatever leader fails, and a new volume gets
// nothing from an earlier one of its name.
#include "meta/volume_policies.h"

#include <gtest/gtest.h>

#include "meta/audit_log.h"
#include "meta/exports.h"
#include "meta/level.h"
#include "meta/mounted_volume.h"
#include "meta/open_audit.h"
#include "meta/tenants.h"
#include "meta/tests/cluster.h"

namespace claudefs::meta::testing {
namespace volume_policies_test {

using namespace std::chrono_literals;

constexpr ShardId kRecords{0};

void raise_level(Cluster& cluster, u32 level) {
  ASSERT_TRUE(cluster.call(kRecords, SetLevel{level}));
  cluster.run_for(2s);
}

PolicySet strict_policies() {
  return {.change = {.trash_hours = 0, .dedupe = Dedupe::volume},
          .snapshots = Schedule{{3600, 2}},
          .audit = AuditPolicy::opens,
          .tier = TierPolicy{TierUse::off},
          .retention = RetentionPolicy{.enabled = true}};
}
constexpr int kStrictInShard0 = 6;

// Counts those of strict_policies() that one state of shard 0 has.
int count_strict(Cluster& cluster, const Volume& volume) {
  ShardMachine* const machine = cluster.members.at(cluster.leader.at(kRecords))->service->machine(kRecords);
  const auto ask = [machine]<class Op>(const Op& op) {
    return wire::decode<typename Op::Reply>(machine->query(Op::kKind, wire::encode(op)).value()).value();
  };
  const std::vector<Feed> feeds = ask(ListFeeds{}).feeds;
  const auto feed = std::ranges::find(feeds, volume.id, &Feed::volume);
  return (ask(FindVolume{volume.name}).policy.trash_hours == 0) +
         !ask(ListSnapshots{{volume.id, {}}}).schedule.empty() +
         (feed != feeds.end() && feed->consumers.contains(kAuditConsumer)) + ask(GetOpenAudit{volume.id}).on +
         (tier_policy_of(machine->reader(), volume.id).use == TierUse::off) +
         ask(ListRetention{}).volumes.contains(volume.id);
}

TEST(VolumePolicies, a_refused_one_leaves_the_others_unset) {
  for (const u32 level : {3u, kPolicySetLevel}) {
    Cluster cluster(1, 4, 1);
    raise_level(cluster, level);
    const Volume volume = cluster.call(kRecords, CreateVolume{"v", {.dedupe = Dedupe::volume}}).value();
    PolicySet wrong = strict_policies();
    wrong.retention->max_seconds = 0;
    EXPECT_EQ(code_of(cluster.call(kRecords, SetVolumePolicies{volume.id, wrong})), Errc::invalid_argument);
    EXPECT_EQ(count_strict(cluster, volume), 0);
    EXPECT_EQ(code_of(cluster.call(kRecords, CreateVolumeWithPolicies{.name = "w", .policies = wrong})),
              Errc::invalid_argument);
    EXPECT_EQ(code_of(cluster.call(kRecords, FindVolume{"w"})), Errc::not_found);
    const Errc right = code_of(cluster.call(kRecords, SetVolumePolicies{volume.id, strict_policies()}));
    EXPECT_EQ(right, level == 3 ? Errc::unsupported : Errc::ok);
    EXPECT_EQ(count_strict(cluster, volume), level == 3 ? 0 : kStrictInShard0);
  }
}

runtime::Task<void> send_once(Cluster* cluster, CreateVolumeWithPolicies create) {
  const cluster::RequestId none;
  (void)co_await cluster->request(kRecords, CreateVolumeWithPolicies::kKind, none, wire::encode(create));
}

TEST(VolumePolicies, an_interrupted_creation_has_all_or_does_not_exist) {
  Cluster cluster(2, 4, 3);
  raise_level(cluster, kPolicySetLevel);
  constexpr int kAttempts = 12;
  for (int i = 0; i < kAttempts; ++i) {
    std::optional<runtime::Scope> caller(std::in_place, cluster.env.executor());
    caller->spawn(send_once(&cluster, {.name = fmt::format("v{}", i), .policies = strict_policies()}));
    cluster.run_for(i * 700us);
    caller.reset();
    const std::size_t leader = cluster.leader.at(kRecords);
    cluster.crash(leader);
    cluster.restart(leader);
    cluster.run_for(30s);  // until the participants have resolved the transaction
  }
  std::vector<Volume> made = cluster.call(kRecords, ListVolumes{})->whole();
  made.erase(made.begin());  // default
  EXPECT_GT(made.size(), 0u);
  EXPECT_LT(made.size(), kAttempts);
  for (const Volume& volume : made) EXPECT_EQ(count_strict(cluster, volume), kStrictInShard0) << volume.name;
  for (const auto& [shard, at] : cluster.leader)
    EXPECT_EQ(cluster.call(shard, ListRetention{})->volumes.size(), made.size());
  EXPECT_EQ(cluster.loose_ends(), 0u);
}

TEST(VolumePolicies, a_consumer_of_a_new_feed_begins_at_its_start) {
  Cluster cluster(1, 2, 1);
  raise_level(cluster, kPolicySetLevel);
  ASSERT_TRUE(cluster.call(kRecords, SetVolumePolicies{kDefaultVolume, {.index = true}}));
  EXPECT_EQ(cluster.call(kRecords, StartFeed{kDefaultVolume, Hlc{77}})->consumers.at(kIndexConsumer).cursor,
            FeedCursor::after(Hlc{77}));
}

TEST(VolumePolicies, page_cache_needs_its_level_and_ends_with_the_volume) {
  Cluster cluster(1, 2, 1);
  raise_level(cluster, kPageCacheLevel - 1);
  const Volume volume = cluster.call(kRecords, CreateVolume{"v"}).value();
  const auto set = [&](PageCachePolicy policy) {
    return code_of(cluster.call(kRecords, SetVolumePolicies{volume.id, {.page_cache = policy}}));
  };
  const auto mounted = [&] { return cluster.call(kRecords, FindMountedVolume{{"v"}}).value(); };
  EXPECT_EQ(set(PageCachePolicy::all), Errc::unsupported);
  EXPECT_EQ(set(PageCachePolicy::readers), Errc::ok);
  EXPECT_EQ(mounted().version, volume.version);
  EXPECT_EQ(code_of(cluster.call(kRecords, ListPageCachePolicies{})), Errc::unsupported);

  raise_level(cluster, kPageCacheLevel);
  EXPECT_EQ(set(static_cast<PageCachePolicy>(3)), Errc::invalid_argument);
  EXPECT_EQ(set(PageCachePolicy::all), Errc::ok);
  EXPECT_EQ(mounted().page_cache, PageCachePolicy::all);
  EXPECT_GT(mounted().version, volume.version);
  EXPECT_EQ(cluster.call(kRecords, ListPageCachePolicies{})->volumes.size(), 1u);
  ASSERT_TRUE(cluster.call(kRecords, DeleteVolume{"v"}));
  cluster.run_for(30s);
  EXPECT_TRUE(cluster.call(kRecords, ListPageCachePolicies{})->volumes.empty());
}

TEST(VolumeNames, exports_do_not_pass_to_the_next_volume) {
  for (const u32 level : {3u, kPolicySetLevel}) {
    Cluster cluster(1, 4, 1);
    raise_level(cluster, level);
    const auto exported = [&] { return cluster.call(kRecords, ListExports{})->all.size(); };
    ASSERT_TRUE(cluster.call(kRecords, CreateVolume{"data"}));
    for (const auto& [volume, directory] : {std::pair("data", ""), {"data", "a"}, {"default", ""}})
      ASSERT_TRUE(cluster.call(kRecords, SetExport{{volume, directory, {"10.0.0.0/8"}}}));
    EXPECT_EQ(code_of(cluster.call(kRecords, CreateVolume{"data"})), Errc::exists);
    EXPECT_EQ(exported(), 3u);
    ASSERT_TRUE(cluster.call(kRecords, DeleteVolume{"data"}));
    EXPECT_EQ(exported(), level == 3 ? 3u : 1u);
    EXPECT_EQ(cluster.call(kRecords, SetExport{{"data", "b", {"10.0.0.0/8"}}}).has_value(), level == 3);
    ASSERT_TRUE(cluster.call(kRecords, CreateVolume{"data"}));
    EXPECT_EQ(exported(), 1u);
  }
}

TEST(VolumeNames, the_s3_catalog_is_reserved) {
  Cluster cluster(1, 2, 1);
  raise_level(cluster, 3);
  const std::string name(kS3CatalogVolume);
  ASSERT_TRUE(cluster.call(kRecords, CreateTenant{"t"}));
  EXPECT_EQ(code_of(cluster.call(kRecords, CreateTenantVolume{{name, {.dedupe = Dedupe::volume}}, "t"})),
            Errc::invalid_argument);
  EXPECT_EQ(code_of(cluster.call(kRecords, CreateClone{{kDefaultVolume, SnapshotId{1}}, name})),
            Errc::invalid_argument);
  EXPECT_TRUE(cluster.call(kRecords, CreateVolume{name}));
}

struct Impostor : ListExports {};
Result<Exports> read_as_impostor(const ReadContext&, const Impostor&) { return Exports{}; }

TEST(OperationKindsDeathTest, must_be_unique) {
  OneShard shard;
  EXPECT_DEATH(shard.table.add_command(ListExports::kKind, {}), "0x01e6 is registered twice");
  EXPECT_DEATH(shard.table.query<Impostor>(read_as_impostor, claims_nothing), "both have the kind 0x01e6");
}

}  // namespace volume_policies_test
}  // namespace claudefs::meta::testing
