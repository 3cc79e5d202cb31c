// Goal: in a directory that several mounts change, a name has one winner and the mtime is that of the last
// change. Method: simulated clients that make the calls which Linux makes, and counts of messages.
#include <deque>
#include <ranges>

#include "base/tests/with_mutant.h"
#include "client/tests/held_fixture.h"
#include "meta/commands.h"
#include "meta/names.h"
#include "meta/shared_directory.h"
#include "meta/steps.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct ContestedDirectoryTest : ::testing::Test {
  using Client = SharedCluster::Client;
  static constexpr u64 kMounts = 4;
  explicit ContestedDirectoryTest(const meta::SplitPolicy& policy = {}, u16 shards = 1)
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
    mounts.back()->fs->allow_estimates();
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
  Result<void> create(Client& at, const std::string& name) {
    return cluster.run(at, write_new(at.fs.get(), directory, name));
  }
  bool sees(Client& at, const std::string& name) {
    return cluster.run(at, find(at.fs.get(), directory, name)).has_value();
  }
  Inode stat(Client& at) { return cluster.run(at, at.fs->get_attributes(directory)).value(); }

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
    double requests, entries, recalls;
  };
  Cost totals() const {
    double entries = 0, recalls = 0;
    for (const auto& log : cluster.logs) entries += static_cast<double>(log.size());
    for (const Client* each : mounts) recalls += static_cast<double>(each->fs->lease_stats().recalls);
    return {static_cast<double>(cluster.requests), entries, recalls};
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
                    (after.recalls - before.recalls) / files};
    fmt::print("for each file: {:.2f} requests, {:.2f} log entries, {:.2f} recalls\n", cost.requests,
               cost.entries, cost.recalls);
    return cost;
  }
  void contest() {
    phase(write_new, made, made + 30);
    made += 30;
  }
  // As a mount of release 0.4.0 does after an upgrade of the leader. This one never answers a recall.
  void reclaim_name(const std::string& name) {
    const SessionId session =
        cluster.run(older, older.router->call(ShardId{0}, meta::OpenSession{}))->session;
    const auto send = [&](const auto& op) {
      const auto reply = cluster.run(
          older, older.router->call_for_leases(ShardId{0}, op.kKind, {session, 0, 0}, wire::encode(op)));
      EXPECT_TRUE(reply && reply->code == Errc::ok);
    };
    send(meta::AttachSession{session});
    cluster.lead(1);
    meta::ReclaimSharedLeases reclaim;
    reclaim.session = session;
    reclaim.term = cluster.term;
    reclaim.last = true;
    reclaim.shared = {{directory, {meta::cookie_of(name)}}};
    send(reclaim);
  }
  template <class T>
  static Task<void> keep(Task<T> task, std::optional<T>* out) {
    *out = co_await std::move(task).result();
  }
  Client& a() { return *mounts[0]; }
  Client& b() { return *mounts[1]; }

  static constexpr u64 kFileBytes = 3901;
  SharedCluster cluster;
  Client& older = cluster.add_client("older");  // takes no estimates, like a gateway
  std::vector<Client*> mounts;
  InodeId directory{};
  u64 made = 0;
};

TEST_F(ContestedDirectoryTest, a_create_or_unlink_takes_few_requests_and_no_recall) {
  contest();
  const Cost creates = phase(write_new, 30, 130);
  // The fake log reorders half of the creates with the batch before them, and these are sent again.
  EXPECT_LT(creates.requests, 6.6);
  EXPECT_LT(creates.entries, 2.6);
  EXPECT_LT(creates.recalls, 0.05);
  cluster.world.run_for(2s);
  const Cost unlinks = phase(erase, 0, 130, 1);
  EXPECT_LT(unlinks.requests, 5.2);
  EXPECT_LT(unlinks.entries, 1.2);
  EXPECT_EQ(stat(older).size, 0u);
}

TEST_F(ContestedDirectoryTest, a_change_outlasts_the_session_of_its_mount) {
  contest();
  cluster.world.run_for(70s);  // so that only the leader's rule counts, and not the clients' backoff
  Client& eager = cluster.add_client("eager", fast());
  contest();
  for (const char* name : {"first", "second", "lock"}) ASSERT_TRUE(create(eager, name));
  const auto run = [&](auto task) { return cluster.run(eager, std::move(task)).has_value(); };
  FileSystem& fs = *eager.fs;
  ASSERT_TRUE(run(fs.make_directory({.parent = directory, .name = "directory"})));
  ASSERT_TRUE(run(fs.rename({directory, "first", directory, "renamed"})));
  ASSERT_TRUE(run(fs.link(cluster.run(eager, fs.lookup(directory, "lock"))->id, directory, "linked", {})));
  ASSERT_TRUE(run(fs.unlink(directory, "second", {})));
  eager.node.pause(15s);
  for (const char* name : {"lock", "directory", "renamed", "linked"})
    EXPECT_FALSE(cluster.run(b(), b().fs->make_node({.parent = directory, .name = name}))) << name;
  EXPECT_FALSE(cluster.run(b(), b().fs->unlink(directory, "second", {})));
  cluster.world.run_for(20s);
  EXPECT_TRUE(cluster.run(eager, fs.sync_all()));
}

TEST_F(ContestedDirectoryTest, the_mtime_is_that_of_the_last_change) {
  contest();
  const Inode last = cluster.run(b(), b().fs->make_node({.parent = directory, .name = "last"})).value();
  for (int round = 0; round < 3; ++round) {
    for (Client* each : mounts) {
      EXPECT_EQ(stat(*each).modified, last.changed);
      EXPECT_TRUE(sees(*each, "last"));
    }
    cluster.world.run_for(150ms);
  }
}

TEST_F(ContestedDirectoryTest, an_older_mount_gets_no_shared_lease) {
  contest();
  const auto reply = cluster.run(older, older.router->call(ShardId{0}, meta::ShareDirectory{directory, "x"}));
  EXPECT_EQ(reply.value().term, Term{});
  EXPECT_NE(reply.value().retry_ms, 0u);
}

TEST_F(ContestedDirectoryTest, a_shared_lease_of_an_older_leader_is_recalled_first) {
  reclaim_name("x");
  std::optional<Result<Inode>> rival, attributes, other;
  runtime::Scope scope(older.node.executor());
  scope.spawn(keep(older.fs->make_node({.parent = directory, .name = "x"}), &rival));
  scope.spawn(keep(older.fs->make_node({.parent = directory, .name = "y"}), &other));
  runtime::Scope reader(a().node.executor());
  reader.spawn(keep(a().fs->get_attributes(directory), &attributes));
  cluster.world.run_for(5s);
  EXPECT_TRUE(other.has_value());
  EXPECT_FALSE(rival.has_value());
  EXPECT_FALSE(attributes.has_value());
  EXPECT_TRUE(cluster.world.run_until([&] { return rival && attributes; }, 60s));
}

// The commit of a batch for several shards may arrive after its client has returned the lease.
TEST_F(ContestedDirectoryTest, promised_steps_keep_their_name_and_the_permissions) {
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

meta::SplitPolicy small_fragments() {
  meta::SplitPolicy policy;
  policy.split_at = policy.split_held_at = 16;
  policy.merge_below = 0;
  policy.figures = std::make_shared<meta::SplitFigures>();
  return policy;
}

struct SplitContestedDirectoryTest : ContestedDirectoryTest {
  SplitContestedDirectoryTest() : ContestedDirectoryTest(small_fragments(), 4) {}
};

TEST_F(SplitContestedDirectoryTest, a_crowd_asks_few_fragments_and_ends_with_one_mtime) {
  phase(write_new, 0, 48);
  cluster.world.run_for(10s);
  const u64 fragments = cluster.split.figures->splits;
  ASSERT_GE(fragments, 12u);
  while (mounts.size() < 128) add_mount();
  phase(write_new, 48, 50);
  const Cost creates = phase(write_new, 50, 56);
  fmt::print("{} fragments\n", cluster.split.figures->splits);
  // Exact attributes would take three requests to each fragment.
  EXPECT_LT(creates.requests, 3.0 * static_cast<double>(fragments));
  const Inode exact = stat(older);
  for (Client* each : mounts | std::views::take(16)) {
    const Inode shown = stat(*each);
    EXPECT_FALSE(is_estimate(shown));
    EXPECT_EQ(shown.modified, exact.modified);
  }
}

}  // namespace
}  // namespace claudefs::client::testing
