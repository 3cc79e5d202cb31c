// Goal: a purge removes what is unused, and nothing that anybody uses, however stale its candidates are.
// Method: a simulated cluster, in which one mount works on the files while another machine purges them.
#include <gtest/gtest.h>

#include "base/mutant.h"
#include "client/retention.h"
#include "manage/core/purge_batch.h"
#include "manage/core/unrecorded_reads.h"
#include "simulator/invariants.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::manage {
namespace purge_test {
using namespace std::chrono_literals;
using enum meta::PurgeVerdict;
using Verdicts = std::map<std::string, meta::PurgeVerdict>;

constexpr u64 kUnused = 100;
constexpr runtime::Duration kAge = 110s;

struct PurgeRig : simulator::FileRig {
  explicit PurgeRig(
      simulator::ClusterOptions options = {.servers = 1, .clients = 0, .shards = 4, .trash = true})
      : FileRig(std::move(options)) {
#ifdef CLAUDEFS_MUTANTS
    if (const char* bug = std::getenv("CLAUDEFS_MUTANT")) Mutant::select(bug);
#endif
    mount(meta::kDefaultVolumeName);
    top = directory(root(), "scratch");
    batch.rule = {meta::kDefaultVolume, {}, top, kUnused};
  }
  InodeId directory(InodeId parent, const std::string& name) {
    const InodeId made =
        run(files().make_directory({.parent = parent, .name = name, .mode = 0755})).value().id;
    EXPECT_TRUE(run(files().sync_all()));
    return made;
  }
  InodeId file(InodeId parent, const std::string& name) {
    const client::Opened made =
        run(files().create_file({.parent = parent, .name = name, .mode = 0644}, {.write = true})).value();
    EXPECT_TRUE(run(files().write(made.handle, 0, Buffer::copy_of("content"))));
    EXPECT_TRUE(run(files().release(made.handle)));
    EXPECT_TRUE(run(files().sync_all()));
    batch.files.push_back({made.inode.id, {{parent, name}}});
    return made.inode.id;
  }
  client::HandleId open_file(InodeId file, client::OpenFlags flags = {}) {
    return run(files().open(file, std::move(flags))).value().handle;
  }
  void read_file(InodeId file) {
    const client::HandleId handle = open_file(file);
    EXPECT_TRUE(run(files().read(handle, 0, 1)));
    EXPECT_TRUE(run(files().release(handle)));
  }
  void move(InodeId from, const std::string& name, InodeId to) {
    EXPECT_TRUE(run(files().rename({from, name, to, name})));
  }

  static runtime::Task<void> purge_into(simulator::ExtraMachine* at, PurgeBatch batch,
                                        std::optional<Result<void>>* outcome) {
    *outcome = co_await run_purge_batch(at->node, &at->mount->router(), std::move(batch)).result();
  }
  void begin_purge(bool removes = true) {
    verdicts.clear();
    outcome.reset();
    batch.removes = removes;
    batch.report = [this](std::size_t index, const meta::PurgeFinding& finding) {
      verdicts[batch.files[index].names[0].name] = finding.verdict;
    };
    world.after(0s, [this] { machines[0].scope->spawn(purge_into(&machines[0], batch, &outcome)); });
  }
  // Checks that exactly the files that it reports as removed have lost their names.
  Verdicts end_purge() {
    while (!outcome) world.run_for(100ms);
    EXPECT_TRUE(*outcome) << outcome->error().to_string();
    world.run_for(1s);
    for (const meta::PurgeCandidate& each : batch.files) {
      const auto found = call(each.inode.shard(), meta::GetAttributes(each.inode));
      EXPECT_EQ(!found || found->inode.nlink == 0, verdicts[each.names[0].name] == removed)
          << each.names[0].name;
    }
    return verdicts;
  }
  Verdicts purge(bool removes = true) {
    begin_purge(removes);
    return end_purge();
  }

  InodeId top{};
  PurgeBatch batch;
  Verdicts verdicts;
  std::optional<Result<void>> outcome;
};

TEST(Purge, lists_and_removes_only_what_is_unused_and_unprotected) {
  PurgeRig rig;
  client::FileSystem& files = rig.files();
  const InodeId old = rig.file(rig.top, "old"), kept = rig.directory(rig.top, "kept");
  rig.file(rig.directory(kept, "deep"), "below exempt");
  rig.file(rig.root(), "outside");
  for (const InodeId inode : {kept, rig.file(rig.top, "exempt")})
    ASSERT_TRUE(rig.run(files.set_xattr(inode, meta::kExemptXattr, Buffer(), meta::XattrMode::set)));
  ASSERT_TRUE(rig.run(client::set_retention(files, rig.file(rig.top, "immutable"), {.immutable = true})));
  const InodeId unpacked = rig.file(rig.top, "unpacked"), read = rig.file(rig.top, "read");
  rig.open_file(rig.file(rig.top, "open"));
  ASSERT_TRUE(rig.run(files.set_lock(rig.open_file(rig.file(rig.top, "locked")), {.owner = 1})).value());
  rig.read_file(read);
  rig.world.run_for(kAge);
  rig.read_file(read);  // relatime does not record this
  ASSERT_TRUE(
      rig.run(files.set_attributes(unpacked, {.accessed = meta::Time{1}, .modified = meta::Time{1}})));
  ASSERT_TRUE(rig.run(files.sync_all()));
  Verdicts expected{{"old", due},       {"below exempt", exempt}, {"outside", not_due},
                    {"exempt", exempt}, {"immutable", retained},  {"unpacked", not_due},
                    {"read", not_due},  {"open", open},           {"locked", locked}};
  EXPECT_EQ(rig.purge(false), expected);
  expected["old"] = removed;
  EXPECT_EQ(rig.purge(), expected);
  EXPECT_FALSE(rig.run(files.lookup(rig.top, "old")));
  EXPECT_TRUE(rig.run(files.restore_file(old, rig.top, "old", {})));
  expected["old"] = not_due;
  EXPECT_EQ(rig.purge(), expected);
}

TEST(Purge, removes_all_names_of_a_file_or_none_in_any_shard) {
  PurgeRig rig({.servers = 1, .clients = 0, .shards = 4, .split_at = 4});
  Verdicts expected;
  for (int i = 0; i < 24; ++i) {
    const std::string name = std::to_string(i);
    const InodeId file = rig.file(rig.top, name);
    const InodeId other = i % 3 == 0 ? rig.root() : rig.directory(rig.top, "d" + name);
    ASSERT_TRUE(rig.run(rig.files().link(file, other, "link" + name, {})));
    if (i % 6 != 0) rig.batch.files.back().names.push_back({other, "link" + name});
    expected[name] = i % 6 == 0 ? linked : i % 3 == 0 ? not_due : removed;
  }
  rig.world.run_for(kAge);
  ASSERT_FALSE(rig.call(rig.top.shard(), meta::ReadFragments(rig.top)).value().fragments.empty());
  EXPECT_EQ(rig.purge(), expected);
  for (const meta::PurgeCandidate& file : rig.batch.files)
    for (const meta::EntryName& name : file.names)
      EXPECT_EQ(rig.run(rig.files().lookup(name.directory, name.name)).has_value(),
                expected[file.names[0].name] != removed);
}

// The mount has committed none of this when the step begins.
TEST(Purge, spares_what_is_used_or_moved_just_before_each_step) {
  for (const bool during_watch : {false, true}) {
    PurgeRig rig;
    client::FileSystem& files = rig.files();
    const InodeId read = rig.file(rig.top, "read"), written = rig.file(rig.top, "written");
    rig.file(rig.directory(rig.directory(rig.top, "out"), "deep"), "moved out");
    rig.file(rig.directory(rig.directory(rig.root(), "in"), "deep"), "moved in");
    rig.file(rig.top, "reused");
    rig.file(rig.top, "old");
    rig.world.run_for(kAge);
    if (during_watch) {
      rig.begin_purge();
      rig.world.run_for(11'800ms);
    }
    rig.read_file(read);
    ASSERT_TRUE(rig.run(files.write(rig.open_file(written, {.write = true}), 0, Buffer::copy_of("new"))));
    rig.move(rig.top, "out", rig.root());
    rig.move(rig.root(), "in", rig.top);
    ASSERT_TRUE(rig.run(files.rename({rig.top, "reused", rig.top, "elsewhere"})));
    ASSERT_TRUE(rig.run(files.make_node({.parent = rig.top, .name = "reused", .mode = 0644})));
    if (!during_watch) rig.begin_purge();
    for (const auto& [name, verdict] : rig.end_purge()) EXPECT_EQ(verdict == removed, name == "old") << name;
    EXPECT_TRUE(rig.run(files.lookup(rig.top, "reused")));
  }
}

// The kernel may answer reads from its pages until the close, and the mount sees none of them.
TEST(Purge, allows_for_unseen_reads_of_an_open_file) {
  PurgeRig rig({.servers = 1, .clients = 0, .shards = 1});
  rig.batch.rule.unused_seconds = 3600;
  const InodeId brief = rig.file(rig.top, "brief"), changed = rig.file(rig.top, "changed elsewhere");
  rig.read_file(changed);
  const client::HandleId first = rig.open_file(brief), second = rig.open_file(changed);
  rig.world.run_for(10s);
  ASSERT_TRUE(rig.call(changed.shard(), meta::SetAttributes{.inode = changed, .mode = 0600}));
  rig.world.run_for(15min);
  ASSERT_TRUE(rig.run(rig.files().release(first)));
  rig.world.run_for(50min);
  ASSERT_TRUE(rig.run(rig.files().release(second)));
  rig.world.run_for(1min);
  EXPECT_EQ(rig.purge(false), (Verdicts{{"brief", not_due}, {"changed elsewhere", not_due}}));
  rig.world.run_for(25min);
  EXPECT_EQ(rig.purge(), (Verdicts{{"brief", removed}, {"changed elsewhere", not_due}}));
}

TEST(Purge, a_removal_that_comes_too_early_waits) {
  PurgeRig rig;
  const InodeId file = rig.file(rig.top, "read");
  rig.world.run_for(kAge);
  rig.read_file(file);
  for (const auto step : {meta::PurgeFiles::Step::watch, meta::PurgeFiles::Step::remove})
    EXPECT_NE(
        rig.call(file.shard(), meta::PurgeFiles{step, rig.batch.rule, rig.batch.files})->findings[0].verdict,
        removed);
}

TEST(Purge, spares_the_files_of_a_client_that_is_cut_off) {
  PurgeRig rig;
  const InodeId file = rig.file(rig.top, "open");
  rig.world.run_for(kAge);
  rig.open_file(file);
  rig.machines.back().node->pause(60s);
  rig.begin_purge();
  rig.world.run_for(70s);
  EXPECT_EQ(rig.end_purge(), (Verdicts{{"open", unknown}}));
}

TEST(Purge, allows_for_directories_that_were_moved_before_the_upgrade) {
  PurgeRig rig({.servers = 1, .clients = 0, .shards = 4, .older_servers = 1});
  rig.batch.rule.unused_seconds = 400;
  const InodeId moved = rig.directory(rig.root(), "moved");
  rig.file(moved, "file");
  rig.world.run_for(410s);
  rig.move(rig.root(), "moved", rig.top);
  ASSERT_TRUE(rig.run(rig.files().sync_all()));
  EXPECT_EQ(rig.call(ShardId{0}, meta::PurgeFiles{.rule = rig.batch.rule}).error().code, Errc::unsupported);
  rig.cluster.servers()[0]->reads = store::kNewestFormat;
  rig.cluster.restart_server(*rig.cluster.servers()[0]);
  rig.world.run_for(120s);
  EXPECT_EQ(rig.purge(false), (Verdicts{{"file", not_due}}));
  rig.world.run_for(400s);
  ASSERT_TRUE(rig.run(rig.files().make_node({.parent = moved, .name = "new", .mode = 0644})));
  EXPECT_EQ(rig.purge(), (Verdicts{{"file", removed}}));
}

runtime::Task<void> open_later(simulator::ExtraMachine* at, runtime::Duration delay, InodeId file,
                               std::set<InodeId>* opened) {
  co_await at->node->executor().sleep(delay);
  const Result<client::Opened> done = co_await at->mount->files().open(file, {}).result();
  if (done && done->inode.nlink != 0) opened->insert(file);
}

// Opens fall between the check and the removal, and in half of the runs the leader dies then.
TEST(Purge, never_removes_a_file_that_was_opened) {
  u64 removed_files = 0, opened_files = 0;
  for (u64 seed = 1; seed <= 6; ++seed) {
    PurgeRig rig(
        {.seed = seed, .servers = 3, .clients = 0, .shards = 2, .split_at = seed % 3 == 0 ? 8u : 0u});
    for (int i = 0; i < 60; ++i) rig.file(rig.top, std::to_string(i));
    rig.world.run_for(kAge);
    rig.begin_purge();
    sim::RandomStream random(seed, "opens");
    std::set<InodeId> opened;
    simulator::ExtraMachine* const user = &rig.machines.back();
    rig.world.after(12s, [&] {
      for (const meta::PurgeCandidate& file : rig.batch.files)
        user->scope->spawn(open_later(user, random.between_times(0ms, 40ms), file.inode, &opened));
    });
    rig.world.run_for(12s + random.between_times(0ms, 20ms));
    for (const auto& server : rig.cluster.servers())
      if (seed % 2 == 0 && server->serves() && server->leads(rig.top.shard()))
        rig.cluster.restart_server(*server);
    rig.world.run_for(60s);
    for (const auto& [name, verdict] : rig.end_purge()) removed_files += verdict == removed ? 1 : 0;
    for (const InodeId file : opened)
      EXPECT_EQ(rig.call(file.shard(), meta::GetAttributes(file)).value_or(meta::InodeReply()).inode.nlink,
                1u)
          << "seed " << seed;
    opened_files += opened.size();
    simulator::check_replicas(rig.cluster, 20s, [](const std::string& why) { ADD_FAILURE() << why; });
  }
  EXPECT_GT(removed_files, 0u);
  EXPECT_GT(opened_files, 0u);
}

TEST(Purge, hears_of_mounts_that_hide_their_reads) {
  PurgeRig rig;
  const meta::Volume volume = rig.files().volume();
  cluster::Router* const router = &rig.machines.back().mount->router();
  const i64 now = rig.machines.back().node->wall_now().ns / 1'000'000'000;
  EXPECT_EQ(rig.run(find_unrecorded_reader(router, volume, now)), "");
  ASSERT_TRUE(rig.call(ShardId{0}, meta::NoteUnrecordedReads{volume.id, "node7"}));
  EXPECT_TRUE(rig.run(find_unrecorded_reader(router, volume, now + 3000))->contains("node7"));
  EXPECT_EQ(rig.run(find_unrecorded_reader(router, volume, now + 4000)), "");
}

}  // namespace purge_test
}  // namespace claudefs::manage
