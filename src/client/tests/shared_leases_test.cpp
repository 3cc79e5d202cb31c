// Goal: mounts that change different names of one directory need one request for each change and no recall,
// and stay coherent. Method: simulated clients that make the calls which Linux makes, and counts of messages.
#include <deque>

#include "base/tests/with_mutant.h"
#include "client/tests/held_fixture.h"
#include "meta/commands.h"
#include "meta/quota.h"
#include "meta/shared_directory.h"
#include "meta/steps.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct SharedLeasesTest : ::testing::Test {
  using Client = SharedCluster::Client;
  static constexpr u64 kMounts = 4;
  explicit SharedLeasesTest(const meta::SplitPolicy& policy = {}, u16 shards = 1)
      : cluster(11, policy, shards) {
    EXPECT_TRUE(
        cluster.run(older, older.router->call(ShardId{0}, meta::SetLevel{meta::kSharedDirectoryLevel})));
    cluster.world.run_for(2s);
    while (mounts.size() < kMounts) add_mount();
    directory =
        cluster.run(older, older.fs->make_directory({.parent = meta::kRootInode, .name = "d", .mode = 0777}))
            ->id;
  }
  void add_mount() {
    mounts.push_back(&cluster.add_client(fmt::format("m{}", mounts.size()), fast()));
    mounts.back()->fs->share_directories();
  }

  static Task<Result<Inode>> find(FileSystem* fs, InodeId parent, std::string name) {
    co_await fs->lookup(meta::kRootInode, "d");
    co_await fs->get_attributes(parent);
    co_return co_await fs->lookup(parent, std::move(name));
  }
  static Task<Result<void>> write_new(FileSystem* fs, InodeId parent, std::string name) {
    if (co_await find(fs, parent, name).result()) co_return fail(Errc::exists);
    co_await fs->get_attributes(parent);
    const Opened file = co_await fs->create_file({.parent = parent, .name = name, .mode = 0644}, writing());
    co_await fs->write(file.handle, 0, Buffer::adopt(std::string(kFileBytes, 'x')));
    co_return co_await fs->release(file.handle).result();
  }
  static Task<Result<void>> erase(FileSystem* fs, InodeId parent, std::string name) {
    co_await find(fs, parent, name);
    co_await fs->get_attributes(parent);
    co_return co_await fs->unlink(parent, std::move(name), {}).result();
  }
  static Task<Result<u64>> list_long(FileSystem* fs, InodeId parent) {
    const HandleId handle = co_await fs->open_directory(parent);
    for (u64 count = 0, after = 0;;) {
      const DirectoryPage page = co_await fs->read_directory(handle, after, true);
      if (page.entries.empty()) co_return count;
      for (const DirectoryEntry& entry : page.entries) (void)co_await find(fs, parent, entry.name).result();
      count += page.entries.size();
      after = page.entries.back().cookie;
    }
  }
  Result<void> create(Client& at, const std::string& name) {
    return cluster.run(at, write_new(at.fs.get(), directory, name));
  }
  bool sees(Client& at, const std::string& name) {
    return cluster.run(at, find(at.fs.get(), directory, name)).has_value();
  }
  Inode stat(Client& at) { return cluster.run(at, at.fs->get_attributes(directory)).value(); }
  static u64 queued(Client& at) { return at.fs->changes().made - at.fs->changes().durable; }

  // As mdtest: each mount goes through the files of the one `shift` further on.
  using Verb = Task<Result<void>> (*)(FileSystem*, InodeId, std::string);
  Task<void> rank(Verb verb, u64 own, u64 shift, u64 from, u64 to, u64* running) {
    for (u64 file = from; file < to; ++file) {
      const std::string name = fmt::format("f.{}.{}", (own + shift) % mounts.size(), file);
      const Result<void> done = co_await verb(mounts[own]->fs.get(), directory, name).result();
      EXPECT_TRUE(done.has_value()) << name << ": " << done.error().to_string();
    }
    --*running;
  }
  struct Cost {  // for each file
    double requests, entries, recalls, microseconds;
  };
  Cost totals() const {
    double entries = 0, recalls = 0;
    for (const auto& log : cluster.logs) entries += static_cast<double>(log.size());
    for (const Client* each : mounts) recalls += static_cast<double>(each->fs->lease_stats().recalls);
    return {static_cast<double>(cluster.requests), entries, recalls,
            static_cast<double>(cluster.world.now().ns) / 1e3};
  }
  Cost phase(Verb verb, u64 from, u64 to, u64 shift = 0) {
    const Cost before = totals();
    u64 running = mounts.size();
    std::deque<runtime::Scope> scopes;
    for (u64 own = 0; own < mounts.size(); ++own)
      scopes.emplace_back(mounts[own]->node.executor()).spawn(rank(verb, own, shift, from, to, &running));
    EXPECT_TRUE(cluster.world.run_until([&] { return running == 0; }, 120s));
    const Cost after = totals();
    const auto files = static_cast<double>((to - from) * mounts.size());
    const Cost cost{(after.requests - before.requests) / files, (after.entries - before.entries) / files,
                    (after.recalls - before.recalls) / files,
                    (after.microseconds - before.microseconds) / files};
    return cost;
  }
  // Afterwards all mounts hold shared leases.
  void share() {
    phase(write_new, made, made + 30);
    made += 30;
    for (Client* each : mounts) {
      EXPECT_TRUE(create(*each, fmt::format("last.{}.{}", each->node.name(), made)));
      EXPECT_TRUE(is_estimate(stat(*each)));
    }
  }
  void create_locally(Client& at, const std::string& name) {
    const u64 before = at.fs->lease_stats().shared_changes;
    ASSERT_TRUE(create(at, name));
    ASSERT_EQ(at.fs->lease_stats().shared_changes, before + 1);
    ASSERT_NE(queued(at), 0u);
  }
  template <class T>
  static Task<void> keep(Task<T> task, std::optional<T>* out) {
    *out = co_await std::move(task).result();
  }
  Client& a() { return *mounts[0]; }
  Client& b() { return *mounts[1]; }

  static constexpr u64 kFileBytes = 3901;
  SharedCluster cluster;
  Client& older = cluster.add_client("older");  // asks for no shared lease, like a gateway
  std::vector<Client*> mounts;
  InodeId directory{};
  u64 made = 0;
};

TEST_F(SharedLeasesTest, a_create_or_unlink_takes_one_request_and_no_recall) {
  share();
  const Cost creates = phase(write_new, 30, 400);
  EXPECT_LT(creates.requests, 1.1);
  EXPECT_LT(creates.entries, 0.1);
  EXPECT_EQ(creates.recalls, 0);
  cluster.world.run_for(2s);
  const Cost unlinks = phase(erase, 0, 400, 1);
  EXPECT_LT(unlinks.requests, 1.2);
  EXPECT_LT(unlinks.entries, 0.1);
  EXPECT_LT(unlinks.recalls, 0.05);
  EXPECT_EQ(stat(older).size, kMounts);
}

TEST_F(SharedLeasesTest, a_queued_create_is_seen_everywhere_and_has_one_winner) {
  share();
  create_locally(a(), "x");
  EXPECT_EQ(cluster.run(b(), find(b().fs.get(), directory, "x")).value_or(Inode()).size, kFileBytes);
  create_locally(a(), "y");
  EXPECT_FALSE(cluster.run(older, older.fs->make_node({.parent = directory, .name = "y"})));
  create_locally(a(), "z");
  EXPECT_FALSE(
      cluster.run(b(), b().fs->rename({directory, "x", directory, "z", meta::RenameMode::no_replace})));
  create_locally(a(), "listed");
  EXPECT_EQ(stat(older).size, kMounts * 31 + 4);
  EXPECT_EQ(a().fs->lease_stats().sessions_lost, 0u);
}

TEST_F(SharedLeasesTest, a_name_is_not_delegated_while_it_is_being_created) {
  share();
  for (int delay = 0; delay < 30; ++delay) {
    const std::string name = fmt::format("race{}", delay);
    ASSERT_TRUE(create(a(), name + "-before"));
    ASSERT_TRUE(create(b(), name + "-other"));
    std::optional<Result<Inode>> theirs;
    runtime::Scope scope(older.node.executor());
    scope.spawn(keep(older.fs->make_node({.parent = directory, .name = name}), &theirs));
    cluster.world.run_for(delay * 20us);
    const bool wins = create(a(), name).has_value();
    ASSERT_TRUE(cluster.world.run_until([&] { return theirs.has_value(); }, 10s));
    EXPECT_NE(wins, theirs.value().has_value());
  }
}

TEST_F(SharedLeasesTest, a_grant_that_crosses_its_recall_is_not_used) {
  share();
  cluster.answers_after[meta::ShareDirectory::kKind] = 100ms;
  std::optional<Result<Inode>> looked_up;
  runtime::Scope scope(a().node.executor());
  scope.spawn(keep(a().fs->lookup(directory, "x"), &looked_up));
  cluster.world.run_for(5ms);
  ASSERT_TRUE(cluster.run(older, older.fs->make_node({.parent = directory, .name = "x"})));
  ASSERT_TRUE(cluster.run(older, older.fs->set_attributes(directory, {.mode = 0700})));
  ASSERT_TRUE(cluster.world.run_until([&] { return looked_up.has_value(); }, 10s));
  EXPECT_EQ(stat(a()).mode, 0700);
  EXPECT_TRUE(sees(a(), "x"));
}

TEST_F(SharedLeasesTest, an_own_rename_ends_what_was_known_of_its_names) {
  share();
  create_locally(a(), "temporary");
  EXPECT_FALSE(sees(a(), "final"));
  ASSERT_TRUE(cluster.run(a(), a().fs->rename({directory, "temporary", directory, "final"})));
  create_locally(a(), "next");
  EXPECT_TRUE(sees(a(), "final"));
  EXPECT_FALSE(sees(a(), "temporary"));
}

TEST_F(SharedLeasesTest, rmdir_sees_a_queued_entry) {
  share();
  for (Client* each : mounts)
    ASSERT_TRUE(
        cluster.run(*each, erase(each->fs.get(), directory, fmt::format("last.{}.30", each->node.name()))));
  phase(erase, 0, 30);
  for (Client* each : mounts) ASSERT_TRUE(cluster.run(*each, each->fs->sync_all()));
  create_locally(a(), "x");
  const Result<void> removed = cluster.run(b(), b().fs->remove_directory(meta::kRootInode, "d", {}));
  EXPECT_EQ(removed ? Errc::ok : removed.error().code, Errc::not_empty);
}

TEST_F(SharedLeasesTest, mtime_misses_no_change_never_runs_backwards_and_settles) {
  share();
  meta::Time last = stat(a()).modified;
  for (int i = 0; i < 20; ++i) {
    ASSERT_TRUE(create(*mounts[1 + i % 3], fmt::format("t{}", i)));
    if (i % 7 == 6) EXPECT_GT(stat(older).modified, last);
    const meta::Time now = stat(a()).modified;
    EXPECT_GT(now, std::exchange(last, now));
  }
  cluster.world.run_for(100ms);
  last = stat(a()).modified;
  cluster.world.run_for(300ms);
  const Inode settled = stat(a());
  EXPECT_FALSE(is_estimate(settled));
  EXPECT_GT(settled.modified, last);
  cluster.world.run_for(1s);
  for (Client* each : {&a(), &b(), &older}) EXPECT_EQ(stat(*each), settled);
}

// As tar does right after a job.
TEST_F(SharedLeasesTest, an_opened_directory_keeps_its_times_until_it_changes) {
  share();
  ASSERT_TRUE(cluster.run(a(), a().fs->open_directory(directory)));
  const Inode opened = stat(a());
  EXPECT_FALSE(is_estimate(opened));
  EXPECT_FALSE(sees(a(), "absent"));
  ASSERT_TRUE(cluster.run(a(), list_long(a().fs.get(), directory)));
  EXPECT_EQ(stat(a()).changed, opened.changed);
  EXPECT_EQ(stat(older).changed, opened.changed);
  share();
  EXPECT_GT(stat(a()).changed, opened.changed);
}

TEST_F(SharedLeasesTest, an_mtime_that_was_set_stays) {
  share();
  const meta::Time past{1000, 0};
  ASSERT_TRUE(cluster.run(b(), b().fs->set_attributes(directory, {.modified = past})));
  Options eager = fast();
  eager.random_delegation = true;
  Client& late = cluster.add_client("late", eager);
  late.fs->share_directories();
  for (int i = 0; i < 20; ++i) EXPECT_FALSE(sees(late, fmt::format("absent{}", i)));
  for (Client* each : {&late, &a(), &b(), &older}) EXPECT_EQ(stat(*each).modified, past);
}

TEST_F(SharedLeasesTest, an_fsync_of_the_directory_commits_the_entries_of_others) {
  share();
  create_locally(a(), "x");
  const HandleId handle = *cluster.run(b(), b().fs->open_directory(directory));
  ASSERT_TRUE(cluster.run(b(), b().fs->fsync_directory(handle)));
  EXPECT_EQ(queued(a()), 0u);
}

TEST_F(SharedLeasesTest, a_new_leader_learns_of_delegated_names) {
  share();
  cluster.loses_requests_of = meta::ApplySteps::kKind;
  create_locally(a(), "x");
  cluster.lead(1);
  std::optional<Result<Inode>> theirs;
  runtime::Scope scope(older.node.executor());
  scope.spawn(keep(older.fs->make_node({.parent = directory, .name = "x"}), &theirs));
  cluster.world.run_for(3s);
  cluster.loses_requests_of = 0;
  ASSERT_TRUE(cluster.world.run_until([&] { return theirs.has_value(); }, 30s));
  EXPECT_FALSE(theirs.value().has_value());
  EXPECT_TRUE(cluster.run(a(), a().fs->sync_all()));
}

TEST_F(SharedLeasesTest, an_expired_session_replays_its_names_and_times) {
  share();
  create_locally(a(), "x");
  const meta::Time shown = stat(a()).modified;
  a().node.pause(15s);
  cluster.world.run_for(20s);
  EXPECT_EQ(a().fs->lease_stats().sessions_lost, 1u);
  EXPECT_TRUE(sees(b(), "x"));
  EXPECT_GT(stat(b()).modified, shown);
  EXPECT_TRUE(cluster.run(a(), a().fs->sync_all()));
}

TEST_F(SharedLeasesTest, a_handover_commits_names_and_times) {
  share();
  create_locally(a(), "x");
  const meta::Time shown = stat(a()).modified;
  ASSERT_TRUE(cluster.run(a(), a().fs->hand_over()));
  EXPECT_EQ(a().fs->lease_stats().shared_held, 0u);
  EXPECT_TRUE(sees(older, "x"));
  EXPECT_GT(stat(older).modified, shown);
}

TEST_F(SharedLeasesTest, a_quota_holds) {
  constexpr i64 kFiles = 300;
  const meta::QuotaSubject subject{meta::QuotaKind::directory, meta::kDefaultVolume, directory.value};
  ASSERT_TRUE(cluster.run(
      older, older.router->call(ShardId{0}, meta::SetQuota{subject, {{1 << 30, kFiles}, {}, 60}})));
  cluster.world.run_for(5s);
  share();
  for (u64 i = 0; i < 2 * kFiles; ++i) (void)create(*mounts[i % kMounts], fmt::format("q{}", i));
  EXPECT_LE(stat(older).size, u64{kFiles});
  EXPECT_GT(stat(older).size, u64{kFiles} * 9 / 10);
}

// The commit of a batch for several shards may arrive after its client has returned the lease.
TEST_F(SharedLeasesTest, promised_steps_keep_their_name_and_the_permissions) {
  const InodeId id = cluster.run(older, older.router->call(ShardId{0}, meta::GrantInodes{1}))->first;
  const meta::Create step{.parent = directory, .name = "x", .mode = 0644, .caller = {.uid = 7}};
  const TxnId txn{77};
  ASSERT_TRUE(cluster.run(
      older,
      older.router->call(
          ShardId{0},
          meta::PrepareSteps{txn, ShardId{0}, SessionId{777}, {{step.kKind, wire::encode(step), {}, id}}})));
  EXPECT_TRUE(cluster.run(a(), a().fs->make_node({.parent = directory, .name = "other"})));
  std::optional<Result<Inode>> chmod, rival;
  runtime::Scope scope(older.node.executor());
  scope.spawn(keep(older.fs->set_attributes(directory, {.mode = 0700}), &chmod));
  scope.spawn(keep(older.fs->make_node({.parent = directory, .name = "x"}), &rival));
  cluster.world.run_for(200ms);
  ASSERT_TRUE(cluster.run(a(), a().router->call(ShardId{0}, meta::CommitTransaction{txn})));
  ASSERT_TRUE(cluster.world.run_until([&] { return chmod && rival; }, 10s));
  EXPECT_TRUE(chmod.value().has_value());
  EXPECT_EQ(cluster.run(b(), b().fs->lookup(directory, "x")).value_or(Inode()).id, id);
}

TEST_F(SharedLeasesTest, a_watcher_costs_the_writers_less_than_half) {
  Client& watcher = cluster.add_client("watcher", fast());
  watcher.fs->share_directories();
  share();
  const Cost alone = phase(write_new, 30, 200);
  runtime::Scope scope(watcher.node.executor());
  u64 listings = 0;
  scope.spawn([](FileSystem* fs, InodeId watched, u64* count) -> Task<void> {
    while (co_await list_long(fs, watched).result()) ++*count;
  }(watcher.fs.get(), directory, &listings));
  EXPECT_LT(phase(write_new, 200, 600).microseconds, 2 * alone.microseconds);
  EXPECT_TRUE(cluster.world.run_until([&] { return listings != 0; }, 10s));
}

TEST_F(SharedLeasesTest, an_older_writer_suspends_sharing_instead_of_waiting_for_each_stat) {
  share();
  runtime::Scope scope(older.node.executor());
  u64 done = 0;
  scope.spawn([](FileSystem* fs, InodeId parent, u64* count) -> Task<void> {
    while (co_await write_new(fs, parent, fmt::format("old{}", *count)).result()) ++*count;
  }(older.fs.get(), directory, &done));
  phase(write_new, 30, 400);
  EXPECT_GT(done, 50u);
}

meta::SplitPolicy splits_when_hot() {
  meta::SplitPolicy policy;
  policy.hot_from = 64;
  policy.hot_changes = 400;
  policy.figures = std::make_shared<meta::SplitFigures>();
  return policy;
}

struct SplitSharedLeasesTest : SharedLeasesTest {
  SplitSharedLeasesTest() : SharedLeasesTest(splits_when_hot(), 4) {}
};

TEST_F(SplitSharedLeasesTest, a_crowded_directory_spreads_and_keeps_its_costs) {
  while (mounts.size() < 8) add_mount();
  phase(write_new, 0, 100);
  cluster.world.run_for(2s);
  EXPECT_NE(cluster.split.figures->splits, 0u);
  phase(write_new, 100, 130);
  const Cost creates = phase(write_new, 130, 250);
  EXPECT_LT(creates.requests, 1.2);
  EXPECT_LT(creates.entries, 0.3);
  const meta::Time shown = stat(a()).modified;
  EXPECT_EQ(stat(older).size, 8 * 250u);
  EXPECT_GE(stat(older).modified, shown);
  cluster.world.run_for(3s);
  const Cost unlinks = phase(erase, 0, 250, 1);
  EXPECT_LT(unlinks.requests, 1.8);
  EXPECT_LT(unlinks.entries, 0.5);
  EXPECT_TRUE(cluster.run(older, older.fs->remove_directory(meta::kRootInode, "d", {})));
  for (Client* each : mounts) EXPECT_EQ(each->fs->lease_stats().sessions_lost, 0u);
}

}  // namespace
}  // namespace claudefs::client::testing
