// Recovery points between two sites. SiteRuns has them under faults.
#include <gtest/gtest.h>

#include "base/log.h"
#include "client/snapshots.h"
#include "data/capacity.h"
#include "meta/quota.h"
#include "meta/snapshot_space.h"
#include "meta/tenants.h"
#include "meta/xattr_limit.h"
#include "simulator/lost_cluster.h"
#include "simulator/site_users.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct RecoveryPoints : ::testing::Test {
  static std::vector<ClusterOptions> layout(u64 server_bytes, std::size_t count) {
    std::vector<ClusterOptions> all(count, {.servers = 1, .shards = 2, .server_bytes = server_bytes});
    all[0] = {.servers = 1, .shards = 3, .trash = true, .split_at = 4, .server_bytes = server_bytes};
    if (count > 2) all[1].tier = data::TierPace{.store_after = 2s};  // for its backups
    return all;
  }
  explicit RecoveryPoints(u64 server_bytes = 2_GiB, std::size_t count = 2)
      : sites(layout(server_bytes, count)) {
    if (std::getenv("CFS_SITE_LOG") == nullptr) log::set_sink([](log::Level, std::string_view) {});
#ifdef CLAUDEFS_MUTANTS
    if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) Mutant::select(bug);
#endif
  }
  void TearDown() override {
    sites.check_clusters([](const std::string& why) { ADD_FAILURE() << why; });
  }
  void pair(site::PairRequest request = {}) {
    ASSERT_TRUE(sites.pair(std::move(request)));
    set_interval(a, 0);
    set_interval(b, 5);
  }
  static site::PairStatus status(Site& site) { return site.run(site.admin->status()).value().at(0); }
  static void set_interval(Site& site, u32 seconds) {
    const auto edit = [&](site::Pair& pair) { pair.recovery_seconds = seconds; };
    for (const auto& [link, pair] :
         site.run(site.admin->select("", "")).value_or(std::map<u64, site::Pair>()))
      ASSERT_TRUE(site.run(site.admin->change(link, edit)));
  }
  static void write(Site& site, const std::string& path, std::string content, u64 offset = 0) {
    const Result<void> written = site.run(write_file(&site.files(), path, offset, std::move(content)));
    ASSERT_TRUE(written) << written.error().to_string();
  }
  static std::string noise(const std::string& seed, u64 bytes) {
    return std::string(noise_for(seed, bytes).text());
  }
  static InodeId inode(Site& site, const std::string& path) {
    return site.run(site.files().resolve(path)).value_or(client::Inode{}).id;
  }
  static FileTree tree(Site& site, const std::string& path = "") {
    return site.run(read_tree(&site.files(), inode(site, path))).value();
  }
  static client::SnapshotAdmin snapshots(Site& site) {
    return {site.admin->env, site.admin->router, site.files()};
  }
  static std::vector<meta::Snapshot> list(Site& site) { return site.run(snapshots(site).list()).value(); }
  static std::size_t inode_rows(Site& site) {
    std::size_t count = 0;
    for (u16 shard = 0; shard < site.cluster.options().shards; ++shard)
      site.cluster.machine(*site.cluster.servers()[0], ShardId{shard})
          ->reader()
          .scan("\x08", "\x08", [&](auto, auto) { return ++count != 0; });
    return count;
  }
  // Returns the name of a point that has all that the first site has now.
  std::string await_point() {
    const Result<std::string> name = sites.await_recovery_point(a, b);
    EXPECT_TRUE(name) << name.error().to_string();
    return name.value_or("none");
  }
  void expect_equal_point() {
    const std::string name = await_point();
    EXPECT_TRUE(tree(b, ".snapshots/" + name) == tree(a));
  }
  void change_at_random(u64 seed) {
    for (auto result = a.run(change_tree(&a.files(), tree(a), sim::RandomStream(seed, "changes")));
         const client::HandleId handle : result.value())
      ASSERT_TRUE(a.run(a.files().release(handle)));
  }

  Sites sites;
  Site &a = sites[0], &b = sites[1];
};

TEST_F(RecoveryPoints, follow_every_kind_of_change_across_other_snapshots) {
  for (u64 seed = 0; seed < 4; ++seed) change_at_random(seed);
  pair();
  for (u64 round = 1; round <= 4; ++round) {
    expect_equal_point();
    ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, true)));
    for (u64 step = 0; step < 3; ++step) {
      change_at_random(10 * round + step);
      const meta::Snapshot between = a.run(snapshots(a).create("")).value();
      if (step == 1) ASSERT_TRUE(a.run(snapshots(a).remove({between.ref.id})));
    }
    ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, false)));
  }
  expect_equal_point();
}

TEST_F(RecoveryPoints, cost_what_has_changed_and_nothing_when_idle) {
  for (int i = 0; i < 200; ++i) write(a, std::to_string(i), noise(std::to_string(i), 4000));
  write(a, "large", noise("large", 2_MiB), 7_MiB);
  for (u64 window = 10; window < 110; ++window) write(a, "large", "x", window * 4_MiB);
  sites.world().run_for(10s);  // a consolidation between two points makes them compare its windows
  pair();
  const std::string first = await_point();
  EXPECT_LT(status(b).received_bytes, 200 * 4000 + 2_MiB + 150_KiB);  // no content came twice
  set_interval(b, 3600);
  write(a, "large", "changed", 8_MiB);
  write(a, "7", "changed");
  ASSERT_TRUE(sites.await_sync());
  const u64 before = status(b).received_bytes;
  set_interval(b, 5);
  const std::string second = await_point();
  EXPECT_NE(second, first);
  EXPECT_LT(status(b).received_bytes - before, 12_KiB);
  sites.world().run_for(20s);
  const std::string newest = status(b).recovery.snapshot;
  const meta::SnapshotId source = list(a).at(0).ref.id;
  sites.world().run_for(2min);
  const site::RecoveryStatus idle = status(b).recovery;
  EXPECT_TRUE(idle.state == "current" && idle.snapshot == newest && idle.age_ms < 10'000) << idle.age_ms;
  EXPECT_TRUE(list(a).size() == 1 && list(a)[0].ref.id == source);
  EXPECT_EQ(list(b).size(), 1U);
  ASSERT_TRUE(a.run(a.files().set_attributes(inode(a, "large"), {.size = 8_MiB + 3})));
  expect_equal_point();
}

TEST_F(RecoveryPoints, keep_the_previous_point_until_the_next_is_whole) {
  write(a, "one", "old");
  pair({.bandwidth = 256_KiB});
  const std::string first = await_point();
  const FileTree old = tree(a);
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, true)));
  write(a, "one", "new");
  write(a, "two", noise("two", 6_MiB));
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, false)));
  sites.world().run_for(12s);
  b.cluster.restart_server(*b.cluster.servers()[0]);
  sites.world().run_for(10s);
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  sites.world().run_for(1min);
  EXPECT_TRUE(status(b).recovery.state == "old" && status(b).recovery.snapshot == first);
  EXPECT_GT(status(b).recovery.age_ms, 80'000U);
  EXPECT_TRUE(status(b).problem.contains("--from-recovery-point")) << status(b).problem;
  EXPECT_TRUE(list(b).size() == 1 && tree(b, ".snapshots/" + first) == old);
  a.cluster.restart_server(*a.cluster.servers()[0]);
  sites.world().heal();
  expect_equal_point();
}

TEST_F(RecoveryPoints, are_cloned_compared_and_restored_and_outlive_their_pair) {
  for (u64 seed = 0; seed < 4; ++seed) change_at_random(seed);
  write(a, "same", noise("same", 100'000));
  write(a, "changed", "old");
  pair();
  const std::string name = await_point();
  const FileTree old = tree(a);
  ASSERT_TRUE(b.run(snapshots(b).hold(name, true)));
  const meta::Time modified = a.run(a.files().resolve("changed")).value().modified;
  write(a, "changed", "new");
  ASSERT_TRUE(a.run(a.files().set_attributes(inode(a, "changed"), {.modified = modified})));
  const std::string next = await_point();
  const auto changes = b.run(snapshots(b).diff(name, next)).value();
  EXPECT_TRUE(changes.size() == 1 && changes[0].path == "changed");
  EXPECT_EQ(b.run(snapshots(b).diff(name, "")).error().code, Errc::invalid_argument);
  ASSERT_TRUE(sites.converge());
  ASSERT_TRUE(b.run(b.admin->unpair(status(b).link)));

  const meta::Volume clone = b.run(snapshots(b).clone(name, "clone")).value();
  ASSERT_TRUE(b.run(snapshots(b).wait_until_flattened(clone.id)));
  const InodeId same = inode(b, "same");
  const client::SnapshotRestored restored = b.run(snapshots(b).restore(name, "")).value();
  EXPECT_TRUE(restored.restored == 1 && restored.failed == 0 && inode(b, "same") == same)
      << restored.restored;
  EXPECT_TRUE(tree(b) == old);
  EXPECT_EQ(tree(b, ".snapshots/" + restored.replaced.name)["changed"].content, "new");

  ASSERT_TRUE(b.run(snapshots(b).hold(name, false)));
  const std::size_t before = inode_rows(b);
  for (const meta::Snapshot& each : list(b)) ASSERT_TRUE(b.run(snapshots(b).remove({each.ref.id})));
  sites.world().run_for(20s);
  EXPECT_LE(inode_rows(b), before - 3);
  EXPECT_TRUE(
      b.run(b.admin->router.call(ShardId{0}, meta::ListImages{meta::kDefaultVolume})).value().images.empty());
  EXPECT_TRUE(list(a).empty());
  ExtraMachine reader;
  reader.start(sites.world(), "reader");
  reader.mount = sim::run(sites.world(), *reader.node,
                          mount_at(reader.node, b.cluster.mount_settings("clone", client::NameSync::sync)))
                     .value();
  EXPECT_TRUE(sim::run(sites.world(), *reader.node, read_tree(&reader.mount->files(), clone.root))->value() ==
              old);
  reader.crash();
}

TEST_F(RecoveryPoints, are_restored_with_their_own_hard_links) {
  const auto link = [](Site& site, const char* from, const char* to) {
    (void)site.run(site.files().unlink(meta::kRootInode, to, {}));
    ASSERT_TRUE(site.run(site.files().link(inode(site, from), meta::kRootInode, to, {})));
  };
  for (const char* name : {"a", "d"}) {
    write(a, name, "same");
    ASSERT_TRUE(a.run(a.files().set_attributes(inode(a, name), {.modified = meta::Time{5, 0}})));
  }
  link(a, "a", "b");
  link(a, "d", "c");
  pair();
  const std::string name = await_point();
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, true)));
  link(b, "a", "c");
  link(b, "d", "b");
  ASSERT_EQ(b.run(snapshots(b).restore(name, "")).value().failed, 0U);
  EXPECT_TRUE(inode(b, "a") == inode(b, "b") && inode(b, "c") == inode(b, "d"));
  EXPECT_NE(inode(b, "a"), inode(b, "c"));
}

TEST_F(RecoveryPoints, a_promotion_waits_for_the_batch_that_a_pause_has_met) {
  pair();
  ASSERT_TRUE(sites.await_sync());
  const u64 link = status(b).link;
  ASSERT_TRUE(b.run(b.admin->set_paused(link, true)));
  for (int i = 0; i < 60; ++i) {
    ASSERT_TRUE(a.run(
        a.files().make_directory({.parent = meta::kRootInode, .name = std::to_string(i), .mode = 0755})));
    write(a, std::to_string(i) + "/file", "content");
  }
  sites.world().run_for(5s);
  const std::size_t before = inode_rows(b);
  sites.world().faults().disk_delay_min = sites.world().faults().disk_delay_max = 20ms;
  ASSERT_TRUE(b.run(b.admin->set_paused(link, false)));
  ASSERT_TRUE(sites.world().run_until([&] { return inode_rows(b) > before; }, 1min));
  ASSERT_TRUE(b.run(b.admin->set_paused(link, true)));
  ASSERT_TRUE(b.run(b.admin->promote(meta::kDefaultVolume)));
  const std::size_t promoted = inode_rows(b);
  sites.world().run_for(30s);
  EXPECT_EQ(inode_rows(b), promoted);
  sites.world().faults().disk_delay_min = sites.world().faults().disk_delay_max = 100us;
}

TEST_F(RecoveryPoints, start_over_when_the_source_is_deleted) {
  write(a, "gone", "x");
  pair();
  for (int turn = 0; turn < 3; ++turn) {
    expect_equal_point();
    sites.world().run_for(15s);
    for (const meta::Snapshot& each : list(a)) ASSERT_TRUE(a.run(snapshots(a).remove({each.ref.id})));
    ASSERT_TRUE(a.run(a.files().rename({meta::kRootInode, turn == 0 ? "gone" : std::to_string(turn - 1),
                                        meta::kRootInode, std::to_string(turn)})));
  }
  expect_equal_point();
  sites.world().run_for(20s);
  EXPECT_EQ(inode_rows(b), 4U);
}

TEST_F(RecoveryPoints, have_what_replication_refuses_and_count_towards_no_quota) {
  meta::SetQuota set{{meta::QuotaKind::volume, meta::kDefaultVolume}};
  set.limits.hard.bytes = 100_KiB;
  ASSERT_TRUE(b.run(b.admin->router.call(meta::home_of(set.subject, 2), set)));
  sites.world().run_for(2min);  // a new limit has a grace period
  write(a, "large", noise("large", 1_MiB));
  write(a, "attributes", "x");
  ASSERT_TRUE(a.run(a.files().sync_all()));
  for (int i = 0; i < 34; ++i) {  // as a release without the limit could store
    const meta::RestoreXattr xattr{
        {inode(a, "attributes"), "user." + std::to_string(i), Buffer::zeros(64_KiB)}};
    ASSERT_TRUE(a.run(a.admin->router.call(xattr.inode.shard(), xattr)));
  }
  pair();
  expect_equal_point();
  ASSERT_TRUE(a.run(a.files().remove_xattr(inode(a, "attributes"), "user.5")));
  expect_equal_point();
  EXPECT_EQ(inode(b, "large"), InodeId{});
  EXPECT_LT(status(b).received_bytes, 1300_KiB);
  write(b, "local", noise("local", 50_KiB));
}

TEST_F(RecoveryPoints, are_not_made_of_a_first_copy_that_a_quota_refuses) {
  meta::SetQuota set{{meta::QuotaKind::volume, meta::kDefaultVolume}};
  const auto limit = [&](i64 bytes) {
    set.limits.hard.bytes = bytes;
    return b.run(b.admin->router.call(meta::home_of(set.subject, 2), set));
  };
  ASSERT_TRUE(limit(100_KiB));
  sites.world().run_for(2min);  // a new limit has a grace period
  write(a, "small", "x");
  write(a, "large", noise("large", 1_MiB));
  ASSERT_TRUE(sites.pair());
  set_interval(a, 2);
  sites.world().run_for(30s);
  b.cluster.restart_server(*b.cluster.servers()[0]);
  sites.world().run_for(40s);
  ASSERT_TRUE(inode(b, "small") != InodeId{} && inode(b, "large") == InodeId{});
  EXPECT_EQ(status(a).recovery.snapshot, "");
  EXPECT_TRUE(status(a).recovery.problem.contains("has not finished copying")) << status(a).recovery.problem;
  ASSERT_TRUE(limit(2_MiB));
  EXPECT_TRUE(tree(a, ".snapshots/" + sites.await_recovery_point(b, a).value_or("none")) == tree(a));
  // A later refusal does not end the protection of what that site writes.
  write(a, "later", noise("later", 3_MiB));
  sites.world().run_for(20s);
  EXPECT_TRUE(sites.await_recovery_point(b, a) && inode(b, "later") == InodeId{});
}

TEST_F(RecoveryPoints, arrive_with_a_window_full_of_database_pages) {
  const client::NewNode node{.parent = meta::kRootInode, .name = "pages", .mode = 0644};
  const client::HandleId handle = a.run(a.files().create_file(node, {true, true})).value().handle;
  for (u64 page = 0; page < 4_MiB / meta::kInlineMax; ++page) {
    ASSERT_TRUE(a.run(
        a.files().write(handle, page * meta::kInlineMax, noise_for(std::to_string(page), meta::kInlineMax))));
    ASSERT_TRUE(a.run(a.files().fsync(handle)));
  }
  ASSERT_TRUE(a.run(a.files().release(handle)));
  pair();
  sites.world().run_for(15s);
  EXPECT_NE(inode(b, "pages"), InodeId{}) << status(b).problem;
  EXPECT_EQ(status(b).recovery.state, "current") << status(b).recovery.problem;
  expect_equal_point();
}

TEST_F(RecoveryPoints, count_towards_no_limit_of_a_tenant) {
  const auto call = [](Site& site, auto op) { return site.run(site.admin->router.call(ShardId{0}, op)); };
  const auto space = [&](Site& site) {
    return call(site, meta::ListSnapshotSpace{}).value().tenants.begin()->second;
  };
  std::vector<meta::Volume> volumes;
  for (Site* site : {&a, &b}) {
    ASSERT_TRUE(call(*site, meta::CreateTenant{"lab"}));
    volumes.push_back(
        call(*site, meta::CreateTenantVolume{{"data", {.dedupe = meta::Dedupe::volume}}, "lab"}).value());
    ASSERT_TRUE(call(*site, meta::SetSnapshotLimit{"lab", 1}));
  }
  ExtraMachine writer;
  writer.start(sites.world(), "writer");
  const auto run = [&](auto task) { return sim::run(sites.world(), *writer.node, std::move(task)).value(); };
  writer.mount = run(mount_at(writer.node, a.cluster.mount_settings("data", client::NameSync::sync)));
  client::FileSystem& files = writer.mount->files();
  const auto rewrite = [&](const std::string& seed) {
    ASSERT_TRUE(run(write_file(&files, "file", 0, noise(seed, 200_KiB))));
  };
  const auto take_snapshot = [&](const char* name) {
    return call(a, meta::CreateSnapshot{.volume = volumes[0].id, .name = name, .token = 1});
  };
  rewrite("first");
  ASSERT_TRUE(
      a.run(a.admin->pair({b.hosts()[0] + ":7000", b.run(b.admin->make_token("", "")).value(), "data"})));
  set_interval(b, 5);
  const std::string first = await_point();
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, true)));
  rewrite("second");
  sites.world().run_for(3min);
  EXPECT_EQ(space(a).bytes, 0U);  // although the point's source keeps the first version
  ASSERT_TRUE(take_snapshot("own"));
  sites.world().run_for(5s);
  rewrite("third");
  sites.world().run_for(3min);
  EXPECT_EQ(space(a).bytes, 200_KiB);
  EXPECT_FALSE(take_snapshot("refused"));
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, false)));
  EXPECT_NE(await_point(), first);
  sites.world().run_for(3min);
  EXPECT_EQ(space(b).bytes, 0U);
  writer.crash();
}

struct RecoveryPointsInChains : RecoveryPoints {
  RecoveryPointsInChains() : RecoveryPoints(2_GiB, 3) {}
  static site::RecoveryStatus recovery(Site& keeper, Site& source) {
    const std::vector<site::PairStatus> pairs = keeper.run(keeper.admin->status()).value();
    return std::ranges::find(pairs, site::site_name(source.admin->router.map()), &site::PairStatus::peer)
        ->recovery;
  }
  void expect_equal_point_at_end() {
    ASSERT_TRUE(a.run(a.files().sync_all()));
    const Result<std::string> name = sites.await_recovery_point(b, c);
    ASSERT_TRUE(name) << name.error().to_string();
    EXPECT_TRUE(tree(c, ".snapshots/" + *name) == tree(a));
  }
  Site& c = sites[2];
};

TEST_F(RecoveryPointsInChains, are_not_made_of_a_site_that_is_still_copying) {
  write(a, "small", "x");
  write(a, "large", noise("large", 3_MiB));
  ASSERT_TRUE(sites.pair({.bandwidth = 64_KiB}));
  for (Site* site : {&a, &b, &c}) set_interval(*site, 2);
  sites.world().run_for(10s);
  b.cluster.restart_server(*b.cluster.servers()[0]);
  sites.world().run_for(25s);
  ASSERT_TRUE(inode(c, "small") != InodeId{} && inode(b, "large") == InodeId{});
  for (const auto& [keeper, source] : {std::pair(&a, &b), std::pair(&c, &b), std::pair(&b, &c)}) {
    const site::RecoveryStatus waiting = recovery(*keeper, *source);
    EXPECT_EQ(waiting.snapshot, "");
    // The first site's request may still wait behind the large file.
    EXPECT_TRUE(keeper == &a || waiting.problem.contains("has not finished copying")) << waiting.problem;
  }
  ASSERT_TRUE(sites.converge());
  expect_equal_point_at_end();
  // A site that is merely behind a lost one must stay protected.
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  b.cluster.restart_server(*b.cluster.servers()[0]);
  expect_equal_point_at_end();
  sites.world().heal();
}

TEST_F(RecoveryPointsInChains, are_not_made_of_a_restored_site_until_it_has_caught_up) {
  ASSERT_TRUE(sites.pair({.bandwidth = 64_KiB}));
  set_interval(c, 2);
  sites.world().run_for(45s);  // until a backup has the pairs
  ASSERT_TRUE(lose_all_now(b.cluster));
  write(a, "small", "x");
  write(a, "large", noise("large", 2_MiB));
  b.mount();
  sites.world().run_for(5s);
  const std::string before = recovery(c, b).snapshot;
  const auto pairs = b.run(b.admin->select("", "")).value();
  for (const auto& [link, pair] : pairs) ASSERT_TRUE(b.run(b.admin->set_paused(link, false)));
  sites.world().run_for(20s);
  ASSERT_TRUE(inode(c, "small") != InodeId{} && inode(b, "large") == InodeId{});
  EXPECT_TRUE(!before.empty() && recovery(c, b).snapshot == before);
  ASSERT_TRUE(sites.converge());
  expect_equal_point_at_end();
}

TEST_F(RecoveryPointsInChains, are_passed_on_by_a_read_only_replica) {
  for (u64 seed = 0; seed < 4; ++seed) change_at_random(seed);
  write(a, "sparse", noise("sparse", 100'000), 9_MiB);
  ASSERT_TRUE(sites.pair({.read_only = true}));
  for (Site* site : {&a, &b, &c}) set_interval(*site, 5);
  expect_equal_point_at_end();
  // The last site misses several points, and still gets only their changes.
  ASSERT_TRUE(c.run(c.admin->set_paused(status(c).link, true)));
  for (u64 seed = 4; seed < 7; ++seed) {
    change_at_random(seed);
    write(a, "sparse", "changed", seed * 1_MiB);
    await_point();
    if (seed == 5) b.cluster.restart_server(*b.cluster.servers()[0]);
  }
  const VolumeId image = meta::stored_ref(list(c).back().ref).volume;
  ASSERT_TRUE(c.run(c.admin->set_paused(status(c).link, false)));
  expect_equal_point_at_end();
  EXPECT_EQ(meta::stored_ref(list(c).back().ref).volume, image);
  sites.world().run_for(20s);
  EXPECT_EQ(list(b).size(), 1U);
  EXPECT_TRUE(recovery(a, b).state == "not_needed" && recovery(b, c).state == "not_needed");
  // Its age is that of the first site's state.
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  sites.world().run_for(1min);
  EXPECT_TRUE(recovery(c, b).state == "old" && recovery(c, b).age_ms >= 60'000);
  ASSERT_TRUE(b.run(b.admin->promote(meta::kDefaultVolume)));
  write(b, "promoted", "x");
  EXPECT_TRUE(tree(c, ".snapshots/" + sites.await_recovery_point(b, c).value_or("none")) == tree(b));
  sites.world().heal();
}

struct RecoveryPointsOfFullSites : RecoveryPoints {
  RecoveryPointsOfFullSites() : RecoveryPoints(64_MiB) {}
  // In a volume that is not paired.
  void fill(Site& site) {
    const meta::Volume volume =
        site.run(site.admin->router.call(ShardId{0}, meta::CreateVolume{"filler"})).value();
    ExtraMachine filler;
    filler.start(sites.world(), "filler");
    filler.mount =
        sim::run(sites.world(), *filler.node,
                 mount_at(filler.node, site.cluster.mount_settings("filler", client::NameSync::sync)))
            .value();
    client::FileSystem& files = filler.mount->files();
    const auto run = [&](auto task) {
      return sim::run(sites.world(), *filler.node, std::move(task)).value();
    };
    const client::NewNode node{.parent = volume.root, .name = "file", .mode = 0644};
    const client::HandleId handle = run(files.create_file(node, {true, true})).value().handle;
    for (u64 at = 0; run(files.write(handle, at, noise_for(std::to_string(at), 256_KiB))); at += 256_KiB)
      ASSERT_TRUE(run(files.fsync(handle)));
    ASSERT_TRUE(run(files.release(handle)));
    filler.crash();
  }
};

TEST_F(RecoveryPointsOfFullSites, keep_the_last_whole_point_and_say_why) {
  write(a, "old", "old");
  pair();
  await_point();
  fill(b);
  write(a, "new", noise("new", 3_MiB));
  sites.world().run_for(70s);
  const site::RecoveryStatus stuck = status(b).recovery;
  EXPECT_TRUE(stuck.state == "old" && stuck.problem.contains("full")) << stuck.state << stuck.problem;
  EXPECT_EQ(tree(b, ".snapshots/" + stuck.snapshot).size(), 2U);
  ASSERT_TRUE(b.run(b.admin->router.call(ShardId{0}, meta::DeleteVolume{"filler", true})));
  sites.world().run_for(12min);
  expect_equal_point();
}

// Deleting the point would free nothing, and nothing could replace it.
struct RecoveryPointsOfGrowingSurvivors : RecoveryPointsOfFullSites {
  void SetUp() override {
    write(a, "old", noise("old", 1_MiB));
    pair();
    await_point();
    sites.world().run_for(30s);
    sites.world().block(a.hosts()[0], b.hosts()[0]);
    sites.world().run_for(1min);
  }
  void expect_point_after_filling() {
    const std::string point = status(b).recovery.snapshot;
    ASSERT_NE(point, "");
    fill(b);
    sites.world().run_for(2min);
    EXPECT_EQ(status(b).recovery.snapshot, point);
    ASSERT_TRUE(b.run(b.files().unlink(meta::kRootInode, "old", {})));
    ASSERT_TRUE(b.run(b.files().sync_all()));
    sites.world().run_for(2min);
    EXPECT_EQ(status(b).recovery.snapshot, "");
    sites.world().heal();
  }
};

TEST_F(RecoveryPointsOfGrowingSurvivors, stay_beside_more_new_files_than_a_batch) {
  for (std::size_t i = 0; i < site::kMaxBatch + 100; ++i) write(b, fmt::format("new{}", i), "x");
  expect_point_after_filling();
}

TEST_F(RecoveryPointsOfGrowingSurvivors, stay_after_a_restart) {
  b.cluster.restart_server(*b.cluster.servers()[0]);
  sites.world().run_for(1min);
  expect_point_after_filling();
}

TEST_F(RecoveryPointsOfFullSites, are_not_made_of_a_first_copy_that_does_not_fit) {
  fill(b);
  write(a, "large", noise("large", 3_MiB));
  ASSERT_TRUE(sites.pair());
  set_interval(a, 2);
  sites.world().run_for(70s);
  ASSERT_EQ(inode(b, "large"), InodeId{});
  EXPECT_EQ(status(a).recovery.snapshot, "");
}

TEST_F(RecoveryPointsOfFullSites, release_their_source_while_the_other_site_is_away) {
  write(a, "old", noise("old", 1_MiB));
  pair();
  await_point();
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, true)));
  write(a, "old", noise("new", 1_MiB));
  sites.world().run_for(11min);
  EXPECT_EQ(list(a).size(), 1U);
  fill(a);
  sites.world().run_for(2min);
  EXPECT_TRUE(list(a).empty());
  ASSERT_TRUE(b.run(b.admin->set_paused(status(b).link, false)));
  expect_equal_point();
}

// Both sites have a point of the first checkpoint, and a snapshot from which the other makes its own.
struct RecoveryPointsOfCheckpoints : RecoveryPointsOfFullSites {
  Result<void> save(Site& site, const std::string& name) {
    for (u64 at = 0; at < checkpoint_bytes; at += 1_MiB)
      TRY(site.run(write_file(&site.files(), name, at, noise(name + std::to_string(at), 1_MiB))));
    return site.run(site.files().sync_all());
  }
  void SetUp() override {
    sites.world().run_for(5s);
    ASSERT_TRUE(a.run(a.admin->router.refresh()));
    checkpoint_bytes = data::capacity_of(a.admin->router.map()).free_bytes * 6 / 10 / 1_MiB * 1_MiB;
    const Result<void> saved = save(a, "first");
    ASSERT_TRUE(saved && checkpoint_bytes > 8_MiB)
        << checkpoint_bytes << (saved ? "" : saved.error().to_string());
    pair();
    set_interval(b, 0);
    ASSERT_TRUE(sites.await_sync());
    sites.world().run_for(11min);  // so small a site repeats parts of its first copy, which pins them
    for (Site* site : {&a, &b}) set_interval(*site, 5);
    await_point();
    ASSERT_TRUE(sites.await_recovery_point(b, a));
    for (Site* site : {&a, &b}) set_interval(*site, 3600);
  }
  Result<void> replace_checkpoint() {
    TRY(a.run(a.files().unlink(meta::kRootInode, "first", {})));
    return save(a, "second");
  }
  u64 checkpoint_bytes = 0;
};

TEST_F(RecoveryPointsOfCheckpoints, give_way_at_both_sites_before_a_write_fails) {
  const std::string point = status(a).recovery.snapshot;
  const Result<void> saved = replace_checkpoint();
  ASSERT_TRUE(saved) << saved.error().to_string();
  EXPECT_TRUE(status(a).recovery.state == "old" && status(a).recovery.problem.contains(point));
  sites.world().run_for(2min);
  EXPECT_TRUE(status(b).recovery.problem.contains("was deleted")) << status(b).recovery.problem;
  sites.world().run_for(15min);  // the attempts that failed there have pinned their chunks
  const Result<FileTree> converged = sites.converge();
  ASSERT_TRUE(converged) << converged.error().to_string();
  set_interval(b, 5);
  expect_equal_point();
}

TEST_F(RecoveryPointsOfCheckpoints, give_way_while_the_other_site_is_away) {
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  EXPECT_TRUE(replace_checkpoint());
  sites.world().heal();
}

TEST_F(RecoveryPointsOfCheckpoints, give_way_although_a_cut_link_has_interrupted_a_round) {
  for (Site* site : {&a, &b})
    ASSERT_TRUE(site->run(
        site->admin->change(status(*site).link, [](site::Pair& pair) { pair.bandwidth = 32_KiB; })));
  sites.world().run_for(5s);
  write(b, "slow", noise("slow", 2_MiB));
  set_interval(a, 5);
  sites.world().run_for(20s);
  ASSERT_EQ(inode(a, "slow"), InodeId{});
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  EXPECT_TRUE(replace_checkpoint());
  sites.world().heal();
}

TEST_F(RecoveryPointsOfCheckpoints, stay_for_a_restore_after_the_loss_of_the_other_site) {
  const std::string point = status(a).recovery.snapshot;
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  sites.world().run_for(1min);
  ASSERT_TRUE(a.run(a.admin->set_paused(status(a).link, true)));
  EXPECT_FALSE(replace_checkpoint());
  EXPECT_EQ(tree(a, ".snapshots/" + point)["first"].content.size(), checkpoint_bytes);
  sites.world().heal();
}

TEST_F(RecoveryPointsOfCheckpoints, stay_for_a_restore_although_the_other_site_is_connected) {
  const std::string point = status(a).recovery.snapshot;
  ASSERT_TRUE(a.run(a.admin->set_paused(status(a).link, true)));
  EXPECT_FALSE(replace_checkpoint());
  EXPECT_EQ(tree(a, ".snapshots/" + point)["first"].content.size(), checkpoint_bytes);
}

TEST_F(RecoveryPoints, map_owners_and_are_not_kept_of_a_read_only_replica) {
  write(a, "file", "x");
  ASSERT_TRUE(a.run(a.files().set_attributes(inode(a, "file"), {.uid = 1001})));
  ASSERT_TRUE(sites.pair({.read_only = true, .ids = {{{1000, 5000, 10}}}}));
  EXPECT_EQ(b.run(b.files().resolve(".snapshots/" + await_point() + "/file")).value().uid, 5001U);
  EXPECT_EQ(status(a).recovery.state, "not_needed");
  EXPECT_EQ(inode_rows(a), 2U);
}

}  // namespace
}  // namespace claudefs::simulator
