// Goal: a file whose write and close succeeded is complete, however many clients fill the cluster, and the
// trash never blocks new data. Method: whole simulated clusters of small nodes.
#include <deque>
#include <random>

#include <gtest/gtest.h>

#include "base/log.h"
#include "client/trash.h"
#include "meta/quota.h"
#include "sim/run.h"
#include "simulator/extra_mount.h"

namespace claudefs::simulator {
namespace space_test {

using namespace std::chrono_literals;
using client::Caller;
using client::HandleId;
using runtime::Task;
using Names = std::vector<std::string>;

constexpr u64 kFileBytes = 400'000;
const Caller kAlice{1000, 1000, {}}, kBob{2000, 2000, {}};

Buffer content_of(const std::string& name) {
  std::mt19937_64 random(std::hash<std::string>()(name));
  std::vector<u64> words(kFileBytes / 8);
  for (u64& word : words) word = random();
  return Buffer::copy_of(std::as_bytes(std::span(words)));
}

// Only the write may fail: once it is accepted, there must be space for it.
Task<Result<void>> save(client::FileSystem* files, std::string name, Caller caller = {}) {
  const client::NewNode node{.parent = meta::kRootInode, .name = name, .mode = 0644, .caller = caller};
  client::OpenFlags flags;
  flags.write = true;
  const client::Opened opened = co_await files->create_file(node, flags);
  Result<void> written = co_await files->write(opened.handle, 0, content_of(name)).result();
  const Result<void> closed = co_await files->release(opened.handle).result();
  EXPECT_TRUE(closed) << name << ": " << closed.error().to_string();
  co_return written;
}

Task<void> save_until_full(client::FileSystem* files, std::string prefix, Names* saved, std::size_t* ended) {
  for (int i = 0;; ++i) {
    const std::string name = prefix + std::to_string(i);
    const Result<void> done = co_await save(files, name);
    if (!done) {
      EXPECT_EQ(done.error().code, Errc::no_space);
      break;
    }
    saved->push_back(name);
  }
  ++*ended;
}

struct Space : ::testing::Test {
  explicit Space(u64 seed = 0) : cluster(options(seed)) {}
  static ClusterOptions options(u64 seed) {
    ClusterOptions out;
    out.seed = seed;
    out.shards = 2;
    out.clients = 0;
    out.trash = out.tls = true;
    out.server_bytes = 24_MiB;
    return out;
  }
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    cluster.world().faults().disk_bytes = 1_GiB;  // the logs need more than the nodes' size
    for (const auto& server : cluster.servers()) cluster.start_server(*server);
    cluster.world().run_for(10s);
    add_mount();
    client::AttributeChange change;
    change.mode = 0777;
    ASSERT_TRUE(run(files().set_attributes(meta::kRootInode, change)));
  }
  void TearDown() override {
    for (ExtraMachine& machine : machines) machine.crash();
  }
  ExtraMachine& add_mount(const std::string& rights = {}) {
    auto settings = cluster.mount_settings(meta::kDefaultVolumeName, client::NameSync::fast);
    if (!rights.empty()) {
      const net::Subject subject{
          .kind = net::Subject::Kind::client, .node = {}, .client = 5, .rights = rights};
      settings.identity.enrolled = std::make_shared<const net::Credentials>(
          net::Authority::of(cluster.spec().id, cluster.spec().secret).issue_own(subject));
      settings.identity.secret.clear();
    }
    ExtraMachine& machine = machines.emplace_back();
    machine.start(cluster.world(), "mount" + std::to_string(machines.size()));
    machine.mount = run(mount_at(machine.node, settings));
    return machine;
  }
  // Both are about the newest mount.
  client::FileSystem& files() { return machines.back().mount->files(); }
  template <class T>
  T run(Task<T> task) {
    return sim::run(cluster.world(), *machines.back().node, std::move(task)).value();
  }
  Errc try_save(const std::string& name, const Caller& caller = {}) {
    const Result<void> done = run(save(&files(), name, caller));
    return done ? Errc::ok : done.error().code;
  }
  void remove(const std::string& name) {
    EXPECT_TRUE(run(files().unlink(meta::kRootInode, name, {})));
    EXPECT_TRUE(run(files().sync_all()));
  }
  void save_and_remove(const std::string& name, const Caller& caller) {
    EXPECT_EQ(try_save(name, caller), Errc::ok) << name;
    remove(name);
  }
  // Expects the save to end with `expected` in less than `limit`.
  void expect_save(const std::string& name, const Caller& caller, Errc expected, runtime::Duration limit) {
    const runtime::Instant began = cluster.world().now();
    EXPECT_EQ(try_save(name, caller), expected) << name;
    EXPECT_LT((cluster.world().now() - began) / 1ms, limit / 1ms) << name;
  }
  void replace(const std::string& from, const std::string& to) {
    EXPECT_TRUE(run(files().rename({meta::kRootInode, from, meta::kRootInode, to})));
  }
  Names fill() {
    Names saved;
    std::size_t ended = 0;
    for (ExtraMachine& machine : machines)
      machine.scope->spawn(
          save_until_full(&machine.mount->files(), machine.node->name() + "-", &saved, &ended));
    CFS_CHECK(cluster.world().run_until([&] { return ended == machines.size(); }, 5min));
    return saved;
  }
  HandleId open(const std::string& name) {
    return run(files().open(run(files().lookup(meta::kRootInode, name)).value().id, {})).value().handle;
  }
  bool is_complete(HandleId handle, const std::string& name) {
    const auto read = run(files().read(handle, 0, kFileBytes));
    return read && Buffer::join(read->pieces).text() == content_of(name).text();
  }
  Names trash_of(const Caller& caller) {
    client::Trash trash(files(), machines.back().mount->router(), caller);
    EXPECT_TRUE(run(trash.load()));
    Names out;
    for (const client::Trashed& entry : trash.entries()) out.push_back(entry.path);
    return out;
  }
  void limit_alice(meta::QuotaUse hard) {
    const meta::SetQuota op{{meta::QuotaKind::user, meta::kDefaultVolume, kAlice.uid}, {hard, {}, 60}};
    Server& server = *cluster.servers()[0];
    auto call = server.node->service().call_op(meta::home_of(op.subject, 2), op);
    ASSERT_TRUE(sim::run(cluster.world(), *server.machine, std::move(call)).value());
    cluster.world().run_for(12s);
  }
  bool alerts_full() {
    return std::ranges::count(cluster.servers()[0]->node->service().alerts(), "cluster_full",
                              &cluster::Alert::kind) != 0;
  }

  Cluster cluster;
  std::deque<ExtraMachine> machines;
};

struct CrowdedSpace : Space, ::testing::WithParamInterface<u64> {
  CrowdedSpace() : Space(GetParam()) {}
};
INSTANTIATE_TEST_SUITE_P(Seeds, CrowdedSpace, ::testing::Range(u64{0}, u64{5}));

TEST_P(CrowdedSpace, many_clients_fill_the_cluster_and_no_accepted_write_is_lost) {
  while (machines.size() < 12) add_mount();
  const u64 promised = run(files().usage()).value().free_bytes;
  EXPECT_FALSE(alerts_full());
  const Names saved = fill();
  EXPECT_GE(saved.size() * kFileBytes, promised);
  cluster.world().run_for(10s);
  add_mount();
  for (const std::string& name : saved) EXPECT_TRUE(is_complete(open(name), name)) << name;
  EXPECT_EQ(run(files().usage()).value().free_bytes, 0u);
  EXPECT_TRUE(alerts_full());
}

// Such records are stored inline, and take space on the nodes only when the servers make chunks of them.
Task<Result<void>> sync_records(client::FileSystem* files, runtime::Env* env, u64 bytes) {
  constexpr u64 kRecordBytes = 16_KiB;
  const client::NewNode node{.parent = meta::kRootInode, .name = "log", .mode = 0644};
  const HandleId handle = (co_await files->create_file(node, {.write = true})).handle;
  for (u64 offset = 0; offset < bytes; offset += kRecordBytes) {
    co_await files->write(handle, offset, content_of(std::to_string(offset)).slice(0, kRecordBytes));
    const Result<void> synced = co_await files->fsync(handle).result();
    EXPECT_TRUE(synced);
    co_await env->executor().sleep(10ms);
  }
  co_return Result<void>();
}

TEST_F(Space, a_writer_of_small_synced_records_is_stopped_too) {
  const u64 capacity = run(files().usage()).value().free_bytes;
  const Result<void> done = run(sync_records(&files(), machines.back().node, 3 * capacity));
  EXPECT_EQ(done ? Errc::ok : done.error().code, Errc::no_space);
}

// Logs into a new file until the mount crashes or the cluster is full.
Task<void> trickle(client::FileSystem* files, runtime::Env* env, std::string name) {
  const client::NewNode node{.parent = meta::kRootInode, .name = name, .mode = 0644};
  const HandleId handle = (co_await files->create_file(node, {.write = true}).result()).value().handle;
  for (u64 offset = 0; co_await files->write(handle, offset, Buffer::copy_of("x")).result(); ++offset)
    co_await env->executor().sleep(400ms);
}

// The margins of such writers add up to nearly all of the empty cluster.
struct ReservedSpace : Space {
  void start_loggers() {
    while (machines.size() < 25) {
      ExtraMachine& machine = add_mount();
      machine.scope->spawn(trickle(&files(), machine.node, machine.node->name()));
    }
    cluster.world().run_for(2s);
    add_mount();
  }
  Errc try_large_write() {
    const client::NewNode node{.parent = meta::kRootInode, .name = "large", .mode = 0644};
    const HandleId handle = run(files().create_file(node, {.write = true})).value().handle;
    const Result<void> done = run(files().write(handle, 0, Buffer::copy_of(std::string(2_MiB, 'x'))));
    return done ? Errc::ok : done.error().code;
  }
};

TEST_F(ReservedSpace, slow_writers_give_up_their_margins) {
  start_loggers();
  const runtime::Instant began = cluster.world().now();
  EXPECT_EQ(try_large_write(), Errc::ok);
  EXPECT_LT((cluster.world().now() - began) / 1ms, 5000);
}

TEST_F(ReservedSpace, a_write_outwaits_the_reservations_of_dead_clients) {
  start_loggers();
  for (; machines.size() > 1; machines.pop_front()) machines.front().crash();
  EXPECT_EQ(try_large_write(), Errc::ok);
}

TEST_F(Space, buffered_bytes_keep_their_space_while_their_client_is_paused) {
  // Together the writers buffer more than the nodes keep back, and the rest fills within the pause.
  constexpr u64 kWriters = 4, kSavedBefore = 20;
  for (u64 i = 0; i < kWriters; ++i) add_mount();
  for (u64 i = 0; i < kSavedBefore; ++i) ASSERT_EQ(try_save("first" + std::to_string(i)), Errc::ok);
  const auto on = [&](u64 writer, auto task) {
    return sim::run(cluster.world(), *machines[writer].node, std::move(task)).value();
  };
  std::vector<HandleId> handles;
  for (u64 writer = 0; writer < kWriters; ++writer) {
    const client::NewNode node{
        .parent = meta::kRootInode, .name = "slow" + std::to_string(writer), .mode = 0644};
    handles.push_back(
        on(writer, machines[writer].mount->files().create_file(node, {.write = true})).value().handle);
  }
  for (u64 writer = 0; writer < kWriters; ++writer) {
    for (u64 i = 0; i < 4; ++i)
      ASSERT_TRUE(
          on(writer, machines[writer].mount->files().write(handles[writer], i * kFileBytes,
                                                           content_of(fmt::format("slow{}.{}", writer, i)))));
    machines[writer].node->pause(4s);
  }
  for (int i = 0; try_save(std::to_string(i)) == Errc::ok; ++i) ASSERT_LT(i, 100);
  for (u64 writer = 0; writer < kWriters; ++writer)
    EXPECT_TRUE(on(writer, machines[writer].mount->files().fsync(handles[writer]))) << writer;
}

TEST_F(Space, a_full_cluster_refuses_at_once_until_the_trash_can_help) {
  const Names saved = fill();
  const runtime::Instant began = cluster.world().now();
  EXPECT_EQ(try_save("refused"), Errc::no_space);
  EXPECT_LT(cluster.world().now() - began, 1s);
  for (const std::string& name : saved) remove(name);
  for (int i = 0; i < 10; ++i) ASSERT_EQ(try_save("again" + std::to_string(i)), Errc::ok) << i;
}

TEST_F(Space, a_write_waits_for_what_was_just_replaced_or_truncated) {
  Names saved = fill();
  for (const bool truncates : {false, true}) {
    for (int i = 0; i < 20; ++i, saved.pop_back()) {
      const InodeId file = run(files().lookup(meta::kRootInode, saved.back())).value().id;
      if (truncates)
        ASSERT_TRUE(run(files().set_attributes(file, {.size = 0})));
      else
        replace(saved.back(), "last");
    }
    const std::string prefix = truncates ? "truncated" : "replaced";
    for (int i = 0; i < 8; ++i) ASSERT_EQ(try_save(prefix + std::to_string(i)), Errc::ok) << prefix << i;
    for (int i = 8; try_save(prefix + std::to_string(i)) == Errc::ok; ++i) ASSERT_LT(i, 40);
  }
}

TEST_F(Space, no_write_to_a_filling_cluster_stalls) {
  for (int i = 0;; ++i) {
    const runtime::Instant began = cluster.world().now();
    const Errc code = try_save(std::to_string(i));
    EXPECT_LT((cluster.world().now() - began) / 1ms, 500) << i;
    if (code == Errc::no_space) break;
    ASSERT_EQ(code, Errc::ok);
  }
}

TEST_F(Space, a_quota_is_free_soon_after_a_file_that_was_long_open_is_closed_and_removed) {
  limit_alice({kFileBytes + 10'000, 0});
  cluster.world().run_for(30s);
  ASSERT_EQ(try_save("old", kAlice), Errc::ok);
  const HandleId handle = open("old");
  cluster.world().run_for(12s);
  ASSERT_TRUE(run(files().release(handle)));
  ASSERT_TRUE(run(files().unlink(meta::kRootInode, "old", {})));
  expect_save("new", kAlice, Errc::ok, 3s);
}

// The kernel sends the release after close() has returned.
TEST_F(Space, an_unlink_during_the_release_does_not_keep_the_quota) {
  limit_alice({kFileBytes + 10'000, 0});
  cluster.world().run_for(30s);
  const client::NewNode node{.parent = meta::kRootInode, .name = "old", .mode = 0644, .caller = kAlice};
  const HandleId handle = run(files().create_file(node, {.write = true})).value().handle;
  ASSERT_TRUE(run(files().write(handle, 0, content_of("old"))));
  ASSERT_TRUE(run(files().set_lock(handle, client::Lock(1, false, true))));
  ASSERT_TRUE(run(files().fsync(handle)));
  ASSERT_TRUE(run(files().write(handle, 0, Buffer::copy_of("x"))));
  std::vector<Task<Result<void>>> calls;
  calls.push_back(files().release(handle));
  calls.push_back(files().unlink(meta::kRootInode, "old", {}));
  for (const auto& done : run(runtime::join_all(machines.back().node->executor(), std::move(calls))))
    ASSERT_TRUE(done);
  expect_save("new", kAlice, Errc::ok, 3s);
}

TEST_F(Space, a_quota_waits_briefly_for_replaced_files_and_not_for_open_ones) {
  limit_alice({2 * kFileBytes + 10'000, 0});
  cluster.world().run_for(30s);
  for (int i = 0; i < 4; ++i) {
    expect_save(std::to_string(i), kAlice, Errc::ok, 4s);
    replace(std::to_string(i), "last");
  }
  expect_save("open", kAlice, Errc::ok, 4s);
  for (const std::string name : {"open", "last"}) {
    (void)open(name);
    remove(name);
    expect_save("beside " + name, kAlice, Errc::quota_exceeded, 2s);
  }
}

TEST_F(Space, at_a_quota_only_the_oldest_trash_of_its_user_is_evicted) {
  limit_alice({4 * kFileBytes + 10'000, 0});
  save_and_remove("bob", kBob);
  for (int i = 0; i < 8; ++i) save_and_remove(std::to_string(i), kAlice);
  EXPECT_EQ(trash_of({}), (Names{"/4", "/5", "/6", "/7", "/bob"}));
  for (int i = 0; i < 4; ++i) EXPECT_EQ(try_save("kept" + std::to_string(i), kAlice), Errc::ok);
  EXPECT_EQ(try_save("too much", kAlice), Errc::quota_exceeded);
  EXPECT_EQ(trash_of({}), Names{"/bob"});
}

TEST_F(Space, a_quota_takes_the_trash_instead_of_waiting_for_a_temporary_file) {
  limit_alice({2 * kFileBytes + 10'000, 0});
  cluster.world().run_for(30s);
  save_and_remove("trashed", kAlice);
  const client::NewNode node{.parent = meta::kRootInode, .mode = 0600, .caller = kAlice};
  const HandleId temporary =
      run(files().create_unnamed(node, client::OpenFlags(true, true), false)).value().handle;
  ASSERT_TRUE(run(files().write(temporary, 0, content_of("temporary"))));
  ASSERT_TRUE(run(files().release(temporary)));
  expect_save("next", kAlice, Errc::ok, 4s);
}

TEST_F(Space, trash_is_evicted_for_inodes_too) {
  limit_alice({0, 2});
  for (int i = 0; i < 4; ++i) save_and_remove(std::to_string(i), kAlice);
  EXPECT_EQ(trash_of(kAlice), (Names{"/2", "/3"}));
}

TEST_F(Space, a_quota_refuses_at_once_if_the_clock_is_behind_the_trash) {
  limit_alice({0, 1});
  save_and_remove("old", kAlice);
  for (const auto& server : cluster.servers()) server->machine->jump_clock(-10min);
  cluster.world().run_for(5s);
  const runtime::Instant began = cluster.world().now();
  EXPECT_EQ(try_save("refused", kAlice), Errc::quota_exceeded);
  EXPECT_LT(cluster.world().now() - began, 5s);
  for (const auto& server : cluster.servers()) server->machine->jump_clock(10min);
  cluster.world().run_for(5s);
  EXPECT_EQ(try_save("new", kAlice), Errc::ok);
}

TEST_F(Space, trash_stays_if_it_is_open_or_too_small_to_help) {
  limit_alice({2 * kFileBytes + 10'000, 0});
  for (const char* name : {"open", "closed"}) ASSERT_EQ(try_save(name, kAlice), Errc::ok);
  const HandleId handle = open("open");
  remove("open");
  EXPECT_EQ(try_save("new", kAlice), Errc::quota_exceeded);
  remove("closed");
  limit_alice({kFileBytes, 0});
  EXPECT_EQ(try_save("newer", kAlice), Errc::quota_exceeded);
  EXPECT_EQ(trash_of(kAlice), (Names{"/closed", "/open"}));
  EXPECT_TRUE(is_complete(handle, "open"));
}

TEST_F(Space, a_restricted_client_lists_and_empties_only_the_trash_of_its_users) {
  save_and_remove("root", {});
  save_and_remove("alice", kAlice);
  save_and_remove("bob", kBob);
  add_mount("name=restricted&uids=1000-1999");
  EXPECT_EQ(trash_of({}), Names());
  EXPECT_EQ(trash_of(kBob), Names());
  EXPECT_EQ(trash_of(kAlice), Names{"/alice"});
  for (const Caller& caller : {Caller(), kBob, kAlice}) {
    client::Trash trash(files(), machines.back().mount->router(), caller);
    EXPECT_TRUE(run(trash.empty(meta::Hlc{~u64{0}})));
  }
  add_mount();
  EXPECT_EQ(trash_of({}), (Names{"/bob", "/root"}));
}

}  // namespace space_test
}  // namespace claudefs::simulator
