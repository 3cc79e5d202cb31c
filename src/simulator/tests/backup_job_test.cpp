// Goal: a backup that is listed as complete holds what the volumes' policies promise.
// Method: simulator/backup_job.h, with scripts and at random. CFS_BACKUP_SEEDS=FIRST-LAST runs other seeds.
#include "simulator/backup_job.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "base/log.h"
#include "base/tests/with_mutant.h"
#include "cluster/ask_shards.h"
#include "data/data_keys.h"
#include "data/fsck.h"
#include "data/operations.h"
#include "meta/names.h"
#include "meta/shard_cut.h"

namespace claudefs::simulator::backup_job_test {

using namespace std::chrono_literals;

constexpr meta::TierPolicy kTieredLate{meta::TierUse::tiered, meta::kTierAfterUsual};
constexpr meta::TierPolicy kTieredSoon{meta::TierUse::tiered, 300};
constexpr meta::TierPolicy kOff{meta::TierUse::off};
constexpr u64 kFiles = 12;

struct Scripted : BackupJob {
  explicit Scripted(u32 level = store::kNewestFormat, u32 servers = 1)
      : BackupJob(quiet_seed(), servers, level) {}
  static u64 quiet_seed() {
    if (std::getenv("CFS_BACKUP_LOG") == nullptr) log::set_sink([](log::Level, std::string_view) {});
    return 1;
  }
  void fill(const std::string& volume, u64 step = 1, u64 variant = 0) {
    for (u64 content = 0; content < kFiles; content += step) write(volume, content, variant);
  }
  u64 sum(u64 data::StorageSummaryReply::* figure) {
    u64 total = 0;
    for (auto result = run(cluster::ask_all_shards(env(), router(), data::StorageSummary()));
         const auto& [shard, reply] : result.value())
      total += reply.*figure;
    return total;
  }
  u64 stored() { return sum(&data::StorageSummaryReply::stored_bytes); }
  u64 evicted() { return sum(&data::StorageSummaryReply::away_bytes); }
  std::string alerts() {
    std::string texts;
    for (const cluster::Alert& alert : cluster().servers().front()->node->service().alerts())
      texts += alert.text;
    return texts;
  }
  std::string fsck(bool repair = false) {
    const std::unique_ptr<net::Client> rpc =
        net::Client::create(env(), cluster().mount_settings("").identity);
    const data::FsckOptions options{.repair = repair, .asks_store = true};
    std::string texts;
    for (auto result = run(data::fsck(env(), *rpc, router(), options, [](const auto&) {}));
         const auto& found : result.value().findings)
      texts += found.text + "\n";
    return texts;
  }
  // Runs until the next backup's moment is so near.
  void approach_moment(u64 milliseconds) {
    const auto is_near = [&] {
      const auto backup =
          meta::awaited_backup(cluster().machine(*cluster().servers()[0], ShardId{0})->reader());
      const meta::Hlc wall = meta::hlc_of(env().wall_now());
      return backup && backup->at > wall && backup->at < meta::hlc_after(wall, milliseconds);
    };
    while (!is_near()) cluster().world().run_for(50ms);
  }
  void expect_whole_backups() {
    finish();
    EXPECT_EQ(violations(), std::vector<std::string>());
  }
};

void share_then_tier_the_first_writer(Scripted& job) {
  job.create_volume("raw", {});
  job.fill("raw");
  job.pass(10s);
  job.fill(meta::kDefaultVolumeName, 3);
  job.set_tier("raw", kTieredLate);
  job.remove("raw");
  job.pass(5min);
  ASSERT_NE(job.sum(&data::StorageSummaryReply::moved_bytes), 0u);
}

void archive(Scripted& job, meta::Dedupe dedupe = meta::Dedupe::cluster) {
  job.create_volume("archive", kTieredSoon, dedupe);
  job.fill("archive");
  job.pass(10min);
  ASSERT_GE(job.evicted(), kFiles * 48_KiB);
}

void compact_an_archive(Scripted& job) {
  archive(job);
  job.remove("archive", 6);
  job.pass(2min);
}

void reencrypt_an_archive(Scripted& job) {
  archive(job);
  job.reencrypt();
  job.pass(2min);
}

void cache_a_clone(Scripted& job) {
  job.create_volume("source", kTieredLate);
  job.fill("source");
  job.clone("source", "clone");
  job.pass(1min);
  ASSERT_EQ(job.stored(), 0u);
  job.set_tier("clone", {});
  job.pass(1min);
}

using Script = void (*)(Scripted&);
struct BackupScripts : ::testing::TestWithParam<Script> {};

TEST_P(BackupScripts, LeaveNoGap) {
  Scripted job;
  GetParam()(job);
  job.expect_whole_backups();
  EXPECT_EQ(job.fsck(), "");
}

TEST_P(BackupScripts, LeaveAGapAtLevel4ThatTheUpgradeCloses) {
  Scripted job(4);
  GetParam()(job);
  ASSERT_FALSE(job.violations().empty());
  EXPECT_TRUE(job.violations().front().starts_with("the complete backup")) << job.violations().front();
  job.upgrade();
  job.expect_whole_backups();
  EXPECT_EQ(job.fsck(), "");
}

INSTANTIATE_TEST_SUITE_P(Each, BackupScripts,
                         ::testing::Values(share_then_tier_the_first_writer, compact_an_archive,
                                           reencrypt_an_archive, cache_a_clone));

TEST(BackupJobs, AReencryptedArchiveLeavesFlashAgain) {
  Scripted job;
  archive(job);
  job.set_tier("archive", kTieredLate);
  job.reencrypt();
  job.pass(3min);
  const data::DataKeyStatus keys = job.run(data::data_key_status(job.env(), job.router())).value();
  EXPECT_EQ(keys.oldest, keys.epoch);
  EXPECT_GE(job.evicted(), kFiles * 48_KiB);
  job.expect_whole_backups();
}

TEST(BackupJobs, ARepackedArchiveStaysInThem) {
  Scripted job;
  archive(job);
  job.truncate("archive");
  job.pass(2min);
  job.expect_whole_backups();
}

TEST(BackupJobs, RepackingUploadsNothingEarly) {
  Scripted job;
  job.create_volume("scratch", kTieredLate);
  job.fill("scratch");
  job.truncate("scratch");
  job.pass(5min);
  EXPECT_LT(job.sum(&data::StorageSummaryReply::live_bytes), kFiles * 36_KiB);
  EXPECT_EQ(job.stored(), 0u);
}

// Each rewrite reads what the one before it has written, and nothing is uploaded in between.
TEST(BackupJobs, AnArchiveThatIsRewrittenUnderTierOffReturnsToThem) {
  const Script repack = [](Scripted& job) { job.truncate("archive"); };
  const Script compact = [](Scripted& job) { job.reencrypt(); };
  for (const auto& [first, second] : {std::pair(repack, compact), {compact, repack}, {repack, repack}}) {
    Scripted job;
    archive(job, meta::Dedupe::volume);
    job.set_tier("archive", kOff);
    for (const Script rewrite : {first, second}) {
      rewrite(job);
      job.pass(2min);
    }
    job.set_tier("archive", kTieredLate);
    job.expect_whole_backups();
  }
}

// The new policy reaches the index before the references do.
TEST(BackupJobs, AReferenceInFlightKeepsThePolicyThatItWasMadeUnder) {
  Scripted job(store::kNewestFormat, 3);
  const std::array volumes{"a", "b", "c"};
  for (const char* volume : volumes) job.create_volume(volume, {});
  for (u64 content = 0; content < kFiles; ++content) {  // each in a segment of its own
    job.create_volume(fmt::format("source{}", content), kTieredLate);
    job.write(fmt::format("source{}", content), content);
  }
  job.approach_moment(100);
  job.pass(25s);  // that backup is complete, and the next is yet to begin
  const auto& servers = job.cluster().servers();
  for (const std::size_t from : {1u, 2u})
    job.cluster().world().clog(servers[from]->machine->name(), servers[3 - from]->machine->name(), 90s);
  for (u64 content = 0; content < kFiles; ++content) job.write(volumes.at(content % 3), content);
  job.approach_moment(400);
  job.pass(2s);
  for (const char* volume : volumes) job.set_tier(volume, kTieredLate);
  job.pass(2min);
  job.expect_whole_backups();
}

TEST(BackupJobs, OneWhoseUploadsAreTurnedOffIsIncomplete) {
  Scripted job;
  job.create_volume("secret", {}, meta::Dedupe::volume);
  job.approach_moment(2500);
  job.fill("secret");
  job.approach_moment(100);
  job.pass(400ms);
  job.set_tier("secret", kOff);
  job.pass(15s);
  EXPECT_TRUE(job.alerts().contains("the volume 'secret', where `tier=off` has stopped")) << job.alerts();
  job.expect_whole_backups();
}

TEST(BackupJobs, WaitForATieredVolumesSegmentsWhoseObjectsAreLost) {
  Scripted job;
  job.create_volume("archive", kTieredSoon);
  job.fill("archive");
  const auto is_data = [](const auto& object) { return object.first.size() - object.first.find('/') == 17; };
  const auto is_uploaded = [&] { return std::ranges::any_of(job.cluster().store()->objects(), is_data); };
  while (!is_uploaded()) job.cluster().world().run_for(100ms);
  job.set_tier("archive", kTieredLate);  // so that it stays on flash
  job.pass(2min);
  ASSERT_EQ(job.evicted(), 0u);
  job.approach_moment(100);
  job.pass(20s);
  std::map<std::string, Buffer> objects = job.cluster().store()->objects();
  std::erase_if(objects, is_data);
  job.cluster().store()->load(std::move(objects));
  job.cluster().store()->set_bandwidth(10'000);
  job.forget_backups();
  job.expect_whole_backups();
}

TEST(BackupJobs, AReferenceRequiresAChunkAndItsBase) {
  Scripted job;
  job.create_volume("bases", kTieredLate);
  job.create_volume("deltas", kTieredLate);
  job.fill("bases");
  job.pass(5min);
  job.fill("deltas", 1, 1);
  job.pass(5min);
  ASSERT_GT(job.sum(&data::StorageSummaryReply::saved_bytes), 48_KiB);
  EXPECT_EQ(job.stored(), 0u);
  job.fill(meta::kDefaultVolumeName, 1, 1);
  job.expect_whole_backups();
}

TEST(BackupJobs, SharedContentStaysRequiredIfItsWriterIsTieredBeforeTheUpload) {
  Scripted job;
  job.create_volume("raw", {});
  job.cluster().store()->refuse_all(1min);
  job.fill("raw");
  job.fill(meta::kDefaultVolumeName);
  job.pass(10s);
  job.set_tier("raw", kTieredLate);
  job.expect_whole_backups();
}

TEST(BackupJobs, FsckNamesTheFilesThatBackupsLack) {
  Scripted job(4);
  cache_a_clone(job);
  EXPECT_TRUE(job.fsck().contains("clone/f0 has content that backups lack: finish the cluster's upgrade"));
}

// The policy changes so shortly before a backup's moment that the scan cannot end in time.
TEST(BackupJobs, AreIncompleteAndSayWhyUntilTheScanHasEnded) {
  Scripted job;
  job.create_volume("source", kTieredLate);
  job.fill("source");
  job.clone("source", "clone");
  job.pass(1min);
  job.approach_moment(400);
  job.set_tier("clone", {});
  job.pass(15s);
  EXPECT_TRUE(job.alerts().contains("It may lack older data of the volume 'clone'")) << job.alerts();
  job.expect_whole_backups();
  job.pass(5s);
  EXPECT_FALSE(job.alerts().contains("incomplete"));
}

TEST(BackupJobs, HoldWhatThePoliciesPromise) {
  unsigned long first = 1, last = 4;
  if (const char* range = std::getenv("CFS_BACKUP_SEEDS")) {
    char* end = nullptr;
    first = std::strtoul(range, &end, 10);
    last = *end == '-' ? std::strtoul(end + 1, nullptr, 10) : first;
  }
  Scripted::quiet_seed();
  for (u64 seed = first; seed <= last; ++seed) {
    BackupJob job(seed, seed % 2 == 0 ? 3 : 1);
    for (int step = 0; step < 50 && job.violations().empty(); ++step) job.act_at_random();
    job.finish();
    EXPECT_EQ(job.violations(), std::vector<std::string>()) << "seed " << seed;
    EXPECT_GT(job.backups_judged(), 10u) << "seed " << seed;
  }
}

}  // namespace claudefs::simulator::backup_job_test
