// Recovery jobs on a small cluster whose servers restart. CFS_RECOVERY_SEEDS=FIRST-LAST runs other seeds, and
// CFS_RECOVERY_LOG=1 shows each call.
#include "simulator/recovery_job.h"

#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>

#include "base/log.h"
#include "base/mutant.h"
#include "meta/history/commands.h"
#include "sim/run.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

// Returns the first violation.
std::string run_recovery_job(u64 seed) {
  Cluster cluster({.seed = seed,
                   .servers = seed % 4 == 0 ? 3u : 1u,
                   .clients = 0,
                   .shards = 3,
                   .trash = seed % 5 == 0,
                   .split_at = seed % 3 == 0 ? 6u : 0u,
                   .random_delegation = seed % 7 == 0});
  for (const auto& server : cluster.servers()) cluster.start_server(*server);
  std::string violation;
  const bool restarts_servers = seed % 2 == 0;
  sim::RandomStream random(seed, "restarts");
  RecoveryJob job(
      cluster, "job", sim::RandomStream(seed, "job"),
      [&](const std::string& why) {
        if (violation.empty()) violation = why;
      },
      restarts_servers);
  for (int step = 1; !job.is_done() && violation.empty(); ++step) {
    if (step == 12'000) return "the job does not end";
    cluster.world().run_for(100ms);
    if (restarts_servers && random.between(0, 60) == 0 && cluster.all_serve())
      cluster.restart_server(*cluster.servers()[random.between(0, cluster.servers().size() - 1)]);
  }
  return violation;
}

void prepare_recovery_test() {
  if (std::getenv("CFS_RECOVERY_LOG") == nullptr)
    log::set_sink([](log::Level, std::string_view) {});
  else
    log::set_level(log::Level::debug);
#ifdef CLAUDEFS_MUTANTS
  if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) Mutant::select(bug);
#endif
}

TEST(RecoveryJobs, a_killed_mount_loses_nothing) {
  prepare_recovery_test();
  unsigned first = 1, last = std::getenv("CLAUDEFS_MUTANT") == nullptr ? 8 : 400;
  if (const char* seeds = std::getenv("CFS_RECOVERY_SEEDS"))
    ASSERT_EQ(std::sscanf(seeds, "%u-%u", &first, &last), 2);
  for (u64 seed = first; seed <= last; ++seed) {
    EXPECT_EQ(run_recovery_job(seed), "") << "seed " << seed;
    if (HasFailure() && std::getenv("CLAUDEFS_MUTANT") != nullptr) break;
  }
}

// Single kills of a mount that writes back only when it must.
class KilledMount : public ::testing::TestWithParam<client::NameSync> {
 protected:
  static constexpr u32 kUid = 1001;

  explicit KilledMount(u32 level = store::kNewestFormat) {
    prepare_recovery_test();
    cluster.servers().front()->reads = level;
    cluster.start_server(*cluster.servers().front());
    while (!has_level(cluster, level)) cluster.world().run_for(1s);
    client::ClusterMount::Settings settings = cluster.mount_settings(meta::kDefaultVolumeName, GetParam());
    settings.files.replay = true;
    settings.files.write_back_after = 1h;
    mount.start(settings, 1);
    other.start(cluster.mount_settings(meta::kDefaultVolumeName), 1);
    EXPECT_TRUE(run(other.call({.verb = CallVerb::chmod, .inode = meta::kRootInode, .number = 0777})));
  }
  template <class T>
  T run(runtime::Task<T> task) {
    return sim::run(cluster.world(), host, std::move(task)).value();
  }
  template <class Op>
  typename Op::Reply ask(ShardId shard, Op op) {
    Server& server = *cluster.servers().front();
    return sim::run(cluster.world(), *server.machine, server.node->service().call_op(shard, op))
        .value()
        .value();
  }
  Errc call(const MountUser& user, CallVerb verb, const CallReply& file, std::string bytes = {}) {
    const auto reply = run(user.call({verb, file.inode.id, {}, file.handle, 0, std::move(bytes)}));
    return reply ? Errc::ok : reply.error().code;
  }
  CallReply create(const MountUser& user, std::string name, InodeId parent = meta::kRootInode) {
    return run(user.call({CallVerb::create, parent, std::move(name)})).value();
  }
  void kill() {
    mount.kill_after(0ns);
    cluster.world().run_for(3s);
  }
  // Kills the process, after a change of each copy of `text` in its memory.
  void damage(std::string_view text) {
    const MutableByteSpan all = mount.memory().first(mount.files().options().records->used_bytes() + 1_MiB);
    const std::string_view chars(reinterpret_cast<const char*>(all.data()), all.size());
    ASSERT_TRUE(chars.contains(text));
    for (std::size_t at = 0; (at = chars.find(text, at)) != chars.npos;) all[at] ^= std::byte{1};
    kill();
  }
  void expect_kept_for_recovery(const CallReply& file, const std::string& name, const std::string& content) {
    EXPECT_EQ(call(own, CallVerb::fsync, file), Errc::io_error);
    EXPECT_EQ(run(rival.read_file(file.inode.id)).value(), "");
    const std::set<std::string> names = run(rival.list(meta::kRootInode)).value();
    const auto recovery = names.lower_bound("lost+found-1001-");
    ASSERT_TRUE(recovery != names.end());
    InodeId at = meta::kRootInode;
    for (const std::string& part : {*recovery, std::string("files"), name})
      at = run(rival.call({CallVerb::lookup, at, part})).value().inode.id;
    EXPECT_EQ(run(rival.read_file(at)).value(), content);
  }

  Cluster cluster{{.seed = 1, .servers = 1, .clients = 0, .shards = 2}};
  sim::Node& host = cluster.world().add_node("programs");
  RecoveringMount mount{host, "killed", {1, "killed"}}, other{host, "other", {1, "other"}};
  const MountUser own{mount, kUid}, rival{other, kUid};
};
INSTANTIATE_TEST_SUITE_P(Names, KilledMount,
                         ::testing::Values(client::NameSync::fast, client::NameSync::sync));

TEST_P(KilledMount, keeps_the_changes_of_damaged_records_for_recovery) {
  const CallReply file = create(own, "f");
  ASSERT_EQ(call(own, CallVerb::fsync, file), Errc::ok);
  ASSERT_EQ(call(own, CallVerb::write, file, "the first write"), Errc::ok);
  ASSERT_EQ(call(own, CallVerb::write, file, "second"), Errc::ok);
  damage("the first write");
  expect_kept_for_recovery(file, "f", "second");
}

TEST_P(KilledMount, keeps_them_also_without_the_record_of_its_session) {
  const CallReply file = create(own, "f");
  ASSERT_EQ(call(own, CallVerb::fsync, file), Errc::ok);
  ASSERT_EQ(call(own, CallVerb::write, file, "bytes"), Errc::ok);
  std::vector<std::byte> copy(mount.memory().begin(), mount.memory().begin() + 32_MiB);
  damage(client::RecordStore({copy}).found(client::RecordKind::session).at(0).body.text());
  expect_kept_for_recovery(file, "f", "bytes");
}

TEST_P(KilledMount, repeats_an_error_that_is_reported_only_once) {
  const CallReply file = create(own, "f");
  ASSERT_EQ(call(own, CallVerb::write, file, "some bytes"), Errc::ok);
  damage("some bytes");
  mount.kill_before_next_reply();
  EXPECT_EQ(call(own, CallVerb::sync, {}), Errc::io_error);
  EXPECT_EQ(call(own, CallVerb::sync, {}), Errc::ok);
}

TEST_P(KilledMount, keeps_readers_waiting_until_the_replay_is_over) {
  std::vector<CallReply> files;
  for (int i = 0; i < 20; ++i) files.push_back(create(own, std::to_string(i)));
  ASSERT_EQ(call(own, CallVerb::sync, {}), Errc::ok);
  const std::string bytes(300_KiB, 'x');
  for (const CallReply& file : files) ASSERT_EQ(call(own, CallVerb::write, file, bytes), Errc::ok);
  mount.kill_after(0ns);
  cluster.world().run_until(
      [&] { return mount.machine().is_up() && cluster.world().fault_counts().contains("process killed"); },
      1s);
  mount.machine().slow_down(20'000);
  const InodeId last =
      std::ranges::max(files, {}, [](const CallReply& file) { return file.inode.id; }).inode.id;
  EXPECT_EQ(run(rival.read_file(last)).value().size(), bytes.size());
}

TEST_P(KilledMount, drops_the_attributes_of_closed_files_from_the_kernel) {
  const CallReply file = create(rival, "f");
  const SystemCall stat{CallVerb::stat, file.inode.id};
  for (int i = 0; i < 3; ++i) {
    ASSERT_EQ(run(own.call(stat)).value().inode.mode, 0666);
    cluster.world().run_for(100ms);  // until the lease is trusted
  }
  mount.kill_after(0ns);
  ASSERT_TRUE(run(rival.call({.verb = CallVerb::chmod, .inode = file.inode.id, .number = 0600})));
  EXPECT_EQ(run(own.call(stat)).value().inode.mode, 0600);
}

TEST_P(KilledMount, shows_no_earlier_time_of_a_shared_directory) {
  const InodeId directory = run(own.call({CallVerb::make_directory, meta::kRootInode, "d"})).value().inode.id;
  for (int i = 0; i < 60; ++i) {
    const MountUser& user = i % 2 == 0 ? rival : own;
    const CallReply file = run(user.call({CallVerb::create, directory, std::to_string(i)})).value();
    ASSERT_TRUE(run(user.close(file.inode.id, file.handle)));
  }
  cluster.world().run_for(100ms);
  const meta::Time shown = run(own.call({CallVerb::stat, directory})).value().inode.modified;
  kill();
  EXPECT_GE(run(own.call({CallVerb::stat, directory})).value().inode.modified, shown);
  EXPECT_GE(run(rival.call({CallVerb::stat, directory})).value().inode.modified, shown);
}

TEST_P(KilledMount, gives_back_the_quota_that_was_set_aside) {
  meta::SetQuota limit{{meta::QuotaKind::user, meta::kDefaultVolume, kUid}, {.hard = {1_MiB, 0}}};
  ask(meta::home_of(limit.subject, 2), limit);
  cluster.world().run_for(2s);
  const CallReply file = create(own, "f");
  const std::string bytes(100_KiB, 'x');
  for (int i = 0; i < 4; ++i) ASSERT_EQ(call(own, CallVerb::append, file, bytes), Errc::ok);
  kill();
  ASSERT_TRUE(run(own.close(file.inode.id, file.handle)));
  EXPECT_EQ(run(rival.read_file(file.inode.id)).value().size(), 400_KiB);
  const CallReply rest = create(rival, "g");
  EXPECT_EQ(call(rival, CallVerb::write, rest, std::string(620_KiB, 'y')), Errc::ok);
  EXPECT_EQ(call(rival, CallVerb::fsync, rest), Errc::ok);
}

TEST_P(KilledMount, buffers_nothing_while_a_snapshot_is_taken) {
  InodeId directory{};
  for (int i = 0; directory == InodeId{} || directory.shard() == ShardId{0}; ++i)
    directory =
        run(rival.call({CallVerb::make_directory, meta::kRootInode, std::to_string(i)})).value().inode.id;
  const CallReply file = create(own, "f", directory);
  ASSERT_TRUE(run(own.list(meta::kRootInode)));
  ask(ShardId{0}, meta::FlushClients{{meta::kDefaultVolume, meta::SnapshotId{1}}});
  kill();
  ASSERT_EQ(call(own, CallVerb::write, file, "bytes"), Errc::ok);
  EXPECT_EQ(mount.files().dirty_bytes(), 0u);
}

struct KilledMountOfFirstRelease : KilledMount {
  KilledMountOfFirstRelease() : KilledMount(1) {}
};
INSTANTIATE_TEST_SUITE_P(Names, KilledMountOfFirstRelease, ::testing::Values(client::NameSync::fast));

TEST_P(KilledMountOfFirstRelease, loses_nothing_and_repeats_nothing) {
  const CallReply file = create(own, "f");
  ASSERT_EQ(call(own, CallVerb::write, file, "bytes"), Errc::ok);
  kill();
  EXPECT_EQ(run(rival.read_file(file.inode.id)).value(), "bytes");
  for (runtime::Duration delay = 10us; delay < 20ms; delay *= 2)
    for (const CallVerb verb : {CallVerb::add_xattr, CallVerb::remove_xattr}) {
      mount.kill_after(delay);
      ASSERT_EQ(call(own, verb, file, "value"), Errc::ok);
      cluster.world().run_for(100ms);
    }
}

}  // namespace
}  // namespace claudefs::simulator
