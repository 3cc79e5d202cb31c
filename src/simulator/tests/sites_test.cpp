// Replication between sites. CFS_SITE_SEEDS=FIRST-LAST runs other seeds, and CFS_SITE_LOG=1 shows the logs.
#include <gtest/gtest.h>

#include "base/log.h"
#include "meta/quota.h"
#include "simulator/site_users.h"
#include "simulator/tests/file_rig.h"
#include "site/conflict.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

bool silence_site_logs() {
  if (std::getenv("CFS_SITE_LOG") == nullptr) log::set_sink([](log::Level, std::string_view) {});
  return true;
}

TEST(SiteRuns, keep_their_promises) {
  silence_site_logs();
  unsigned first = 7, last = 10;
  if (const char* seeds = std::getenv("CFS_SITE_SEEDS"))
    ASSERT_EQ(std::sscanf(seeds, "%u-%u", &first, &last), 2);
#ifdef CLAUDEFS_MUTANTS
  if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) {
    Mutant::select(bug);
    for (u64 seed = first; seed <= 30; ++seed) ASSERT_EQ(run_sites(seed), "") << "seed " << seed;
  }
#endif
  for (u64 seed = first; seed <= last; ++seed) EXPECT_EQ(run_sites(seed), "") << "seed " << seed;
}

TEST(SiteAgents, go_on_with_a_transfer_while_the_lead_moves) {
  silence_site_logs();
  Sites sites({{.servers = 1, .shards = 1}, {.servers = 3, .shards = 1}});
  Site &a = sites[0], &b = sites[1];
  ASSERT_TRUE(a.run(write_file(&a.files(), "file", 0, std::string(noise_for("file", 3_MiB).text()))));
  ASSERT_TRUE(sites.pair({.bandwidth = 128_KiB}));
  std::set<u32> leaders;
  for (int turn = 0; turn < 10; ++turn, sites.world().run_for(5s))
    for (const auto& server : b.cluster.servers()) {
      if (!server->node->service().leads(ShardId{0})) continue;
      leaders.insert(server->number);
      (void)sim::run(sites.world(), *server->machine,
                     server->node->raft().transfer_leadership(
                         ShardId{0}, NodeId{static_cast<u16>((server->number + 1) % 3 + 1)}));
      break;
    }
  EXPECT_GT(leaders.size(), 1U);
  EXPECT_TRUE(b.run(b.files().resolve("file")));
  EXPECT_TRUE(sites.converge());
}

struct TwoSites : ::testing::Test {
  static void write(Site& site, const std::string& path, const std::string& content, u64 offset = 0) {
    ASSERT_TRUE(site.run(write_file(&site.files(), path, offset, content)));
  }
  static site::PairStatus status(Site& site) { return site.run(site.admin->status()).value().at(0); }
  static client::Inode inode(Site& site, const std::string& path) {
    return site.run(site.files().resolve(path)).value_or(client::Inode{});
  }
  static std::size_t rows(Site& site) {
    std::size_t count = 0;
    for (u16 shard = 0; shard < site.cluster.options().shards; ++shard)
      site.cluster.machine(*site.cluster.servers()[0], ShardId{shard})
          ->reader()
          .scan("\x37", "\x37", [&](auto, auto) { return ++count != 0; });
    return count;
  }
  std::string noise(std::size_t bytes) {
    std::vector<u64> words(bytes / 8);
    for (u64& word : words) word = random.next();
    return {reinterpret_cast<const char*>(words.data()), bytes};
  }
  FileTree converge() {
    const Result<FileTree> tree = sites.converge();
    EXPECT_TRUE(tree) << tree.error().to_string();
    return tree.value_or(FileTree());
  }
  void TearDown() override {
    sites.check_clusters([](const std::string& why) { ADD_FAILURE() << why; });
  }

  bool quiet = silence_site_logs();
  sim::RandomStream random{1, "noise"};
  Sites sites{{{.servers = 1, .shards = 2}, {.servers = 1, .shards = 3}}};
  Site &a = sites[0], &b = sites[1];
};

TEST_F(TwoSites, send_only_missing_chunks) {
  const std::string content = noise(10_MiB);
  write(a, "large", content);
  ASSERT_TRUE(sites.pair());
  converge();
  const InodeId replica = inode(b, "large").id;
  const u64 before = status(a).sent_bytes;
  EXPECT_GT(before, 10_MiB);
  write(a, "copy", content);
  write(a, "large", "changed", 5_MiB);
  converge();
  write(b, "large", "and back", 9_MiB);
  EXPECT_EQ(converge().size(), 3U);
  EXPECT_LT(status(a).sent_bytes - before + status(b).sent_bytes, 100_KiB);
  EXPECT_EQ(inode(b, "large").id, replica);
}

TEST_F(TwoSites, stage_changes_that_exceed_one_command) {
  const auto scatter = [&](u64 shift) {
    for (u64 i = 0; i < 60; ++i) write(a, "pages", noise(6000), i * 100'000 + shift);
  };
  scatter(0);
  ASSERT_TRUE(sites.pair());
  const FileTree first = converge();
  ASSERT_TRUE(b.run(
      b.admin->router.call(ShardId{0}, meta::CreateSnapshot{.volume = meta::kDefaultVolume, .name = "s"})));
  const u64 generation = inode(b, "pages").extent_generation;
  scatter(3000);
  ASSERT_TRUE(a.run(a.files().set_attributes(inode(a, "pages").id, {.size = 5'004'000})));
  converge();
  EXPECT_GT(inode(b, "pages").extent_generation, generation);
  sites.world().run_for(30s);
  EXPECT_TRUE(b.run(read_tree(&b.files(), inode(b, ".snapshots/s").id)).value().at("pages") ==
              first.at("pages"));
}

TEST_F(TwoSites, skip_holes) {
  write(a, "sparse", "end", u64{1} << 50);
  ASSERT_TRUE(sites.pair());
  ASSERT_TRUE(sites.await_sync());
  EXPECT_EQ(inode(b, "sparse").allocated_bytes, 3U);
  EXPECT_EQ(a.run(a.admin->verify(status(a).link, true, [](const auto&) {})).value().different, 0U);
}

TEST_F(TwoSites, replicate_a_file_that_never_rests) {
  ASSERT_TRUE(sites.pair());
  for (u64 second = 0; second < 90; ++second, sites.world().run_for(1s)) write(a, "log", "x", 1_MiB + second);
  EXPECT_GT(inode(b, "log").size, 1_MiB + 45);
  EXPECT_EQ(converge().size(), 2U);
}

TEST_F(TwoSites, keep_to_the_bandwidth_and_let_small_changes_pass) {
  write(a, "large", noise(24_MiB));
  ASSERT_TRUE(sites.pair());
  ASSERT_TRUE(b.run(b.admin->change(status(b).link, [](site::Pair& pair) { pair.bandwidth = 1_MiB; })));
  sites.world().run_for(5s);
  write(a, "small", "x");
  sites.world().run_for(15s);
  EXPECT_EQ(inode(b, "small").size, 1U);
  EXPECT_EQ(inode(b, "large").type, client::FileType::none);
  EXPECT_LT(status(b).received_bytes, 21_MiB);
  sites.world().reset_connections(a.hosts()[0], b.hosts()[0]);
  converge();
  EXPECT_LT(status(b).received_bytes, 29_MiB);
}

TEST_F(TwoSites, never_mix_two_versions) {
  const std::string first = noise(8_MiB), second = noise(8_MiB);
  write(a, "file", first);
  ASSERT_TRUE(sites.pair({.bandwidth = 1_MiB}));
  while (status(b).received_bytes < 1_MiB) sites.world().run_for(100ms);
  write(a, "file", second);
  for (int poll = 0; poll < 600 && inode(b, "file").size == 0; ++poll) sites.world().run_for(100ms);
  const std::string seen = b.run(read_tree(&b.files(), meta::kRootInode)).value()["file"].content;
  EXPECT_TRUE(seen == first || seen == second);
  EXPECT_TRUE(converge()["file"].content == second);
}

TEST_F(TwoSites, keep_a_journal_from_the_other_sites_database) {
  for (const char* name : {"both", "one", "own"}) write(a, name, "old");
  ASSERT_TRUE(sites.pair());
  converge();
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  sites.world().block(b.hosts()[0], a.hosts()[0]);
  write(b, "one", "b");
  for (const char* name : {"both", "own"}) write(a, name, "a");
  for (const char* name : {"both-journal", "one-wal", "own-journal"}) write(a, name, noise(200'000));
  write(b, "both", "b");
  sites.world().heal();
  const FileTree tree = converge();
  for (const char* name : {"both-journal", "one-wal"}) EXPECT_FALSE(tree.contains(name)) << name;
  EXPECT_TRUE(tree.contains("own-journal"));
  EXPECT_EQ(std::ranges::count(tree, 200'000U, [](const auto& each) { return each.second.content.size(); }),
            3);
  write(b, "own-journal", "b");  // after it has seen the database
  EXPECT_TRUE(converge().contains("own-journal"));
}

TEST_F(TwoSites, date_a_delayed_write_by_when_it_was_made) {
  write(a, "log", "old");
  ASSERT_TRUE(sites.pair());
  converge();
  const client::HandleId handle = a.run(a.files().open(inode(a, "log").id, {.write = true})).value().handle;
  ASSERT_TRUE(a.run(a.files().write(handle, 0, Buffer::copy_of(as_bytes("one")))));
  sites.world().isolate(a.hosts()[0]);
  sites.world().run_for(3s);
  write(b, "log", "two");
  sites.world().run_for(3s);
  sites.world().heal();
  sites.world().block(a.hosts()[0], b.hosts()[0]);
  ASSERT_TRUE(a.run(a.files().fsync(handle)));
  ASSERT_TRUE(a.run(a.files().release(handle)));
  sites.world().heal();
  const FileTree tree = converge();
  EXPECT_EQ(tree.at("log").content, "two");
  EXPECT_EQ(std::ranges::count(tree, "one", [](const auto& each) { return each.second.content; }), 1);
}

TEST_F(TwoSites, refuse_writes_to_a_replica_until_it_is_promoted) {
  write(a, "file", "a");
  ASSERT_TRUE(sites.pair({.read_only = true}));
  converge();
  for (const char* name : {"file", "new"})
    EXPECT_EQ(b.run(write_file(&b.files(), name, 0, "b")).error().code, Errc::read_only);
  ASSERT_TRUE(b.run(b.admin->promote(meta::kDefaultVolume)));
  write(b, "file", "b");
  EXPECT_EQ(converge()["file"].content, "b");
}

TEST_F(TwoSites, refuse_a_clock_that_is_far_ahead) {
  write(a, "file", "old");
  ASSERT_TRUE(sites.pair());
  converge();
  b.cluster.servers()[0]->machine->jump_clock(50min);
  sites.world().run_for(5s);
  write(b, "file", "bad");
  sites.world().run_for(10s);
  EXPECT_TRUE(status(a).problem.contains("50 min ahead")) << status(a).problem;
  b.cluster.servers()[0]->machine->jump_clock(-50min);
  converge();
  write(a, "file", "new");
  EXPECT_EQ(converge()["file"].content, "new");
}

TEST_F(TwoSites, report_a_file_over_quota_and_go_on_with_others) {
  const auto limit = [&](i64 bytes) {
    meta::SetQuota set{{meta::QuotaKind::volume, meta::kDefaultVolume}};
    set.limits.hard.bytes = bytes;
    ASSERT_TRUE(b.run(b.admin->router.call(meta::home_of(set.subject, 3), set)));
  };
  limit(100_KiB);
  sites.world().run_for(2min);  // a new limit has a grace period
  write(a, "large", noise(1_MiB));
  write(a, "small", "x");
  ASSERT_TRUE(sites.pair());
  sites.world().run_for(30s);
  EXPECT_EQ(inode(b, "small").size, 1U);
  for (Site* site : {&a, &b})
    EXPECT_TRUE(status(*site).problem.contains("/large: quota_exceeded")) << status(*site).problem;
  limit(0);
  converge();
  EXPECT_LT(status(b).received_bytes, 2_MiB);
}

TEST_F(TwoSites, keep_no_rows_for_files_that_are_long_gone) {
  ASSERT_TRUE(sites.pair());
  converge();
  const std::size_t before = rows(a);
  for (int i = 0; i < 20; ++i) write(a, std::to_string(i), "x");
  converge();
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(a.run(a.files().unlink(meta::kRootInode, std::to_string(i), {})));
  converge();
  EXPECT_GE(rows(a), before + 60);
  for (Site* site : {&a, &b}) site->cluster.servers()[0]->machine->jump_clock(31 * 24h);
  sites.world().run_for(4min);
  EXPECT_LE(rows(a), before + 3);
  EXPECT_TRUE(a.run(a.admin->unpair(status(a).link)).value());
  sites.world().run_for(5s);
  EXPECT_EQ(rows(b), 4U);  // the catalog and each shard's fence
}

}  // namespace
}  // namespace claudefs::simulator
