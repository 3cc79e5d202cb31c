// What users see after a client's outage: its files, errors, the recovery directory and the alert.
#include "simulator/tests/four_shards.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct Replay : FourShards {
  void SetUp() override {
    FourShards::SetUp();
    client::ClusterMount::Settings settings =
        cluster.mount_settings(meta::kDefaultVolumeName, client::NameSync::fast);
    settings.files.replay = settings.files.squash_root = true;
    settings.patience = 24h;
    ASSERT_TRUE(on(fast, fast.mount->stop()));
    fast.mount = on(fast, mount_at(fast.node, settings));
    out = on(other, b().make_directory({.parent = meta::kRootInode, .name = "out", .mode = 0777}))->id;
    // The servers make the first files. Then the mount has the delegation.
    for (const char* name : {"x", "y", "z", "first", "second", "old"}) {
      ASSERT_TRUE(put(fast, name, "old"));
      cluster.world().run_for(300ms);
    }
  }
  client::FileSystem& a() { return fast.mount->files(); }
  client::FileSystem& b() { return other.mount->files(); }
  Result<client::Opened> open(ExtraMachine& at, const std::string& name) {
    client::FileSystem& files = at.mount->files();
    if (const auto found = on(at, files.lookup(out, name)))
      return on(at, files.open(found->id, {.write = true, .caller = user}));
    return on(
        at, files.create_file({.parent = out, .name = name, .mode = 0644, .caller = user}, {.write = true}));
  }
  Result<void> put(ExtraMachine& at, const std::string& name, const std::string& text, bool append = false) {
    TRY_ASSIGN(const client::Opened file, open(at, name));
    TRY(on(at, at.mount->files().write(file.handle, 0, Buffer::copy_of(text), append)));
    return on(at, at.mount->files().release(file.handle));
  }
  std::string get(const std::string& path) {
    const auto found = on(other, b().resolve(path, user));
    if (!found) return "(missing)";
    const client::HandleId handle = on(other, b().open(found->id, {.caller = user})).value().handle;
    const client::ReadResult got = on(other, b().read(handle, 0, 16_MiB)).value();
    EXPECT_TRUE(on(other, b().release(handle)));
    return std::string(Buffer::join(got.pieces).text());
  }
  void cut() { cluster.world().isolate("fast"); }
  void heal_after(runtime::Duration outage = 15s) {
    cluster.world().run_for(outage);
    cluster.world().heal();
    cluster.world().run_for(15s);
    EXPECT_EQ(a().lease_stats().sessions_lost, 1u);
  }
  std::string recovery() {  // the directory that the alert names
    for (const cluster::Alert& alert : server().node->service().alerts())
      if (const std::size_t at = alert.text.find("lost+found-1000-"); at != std::string::npos)
        return alert.text.substr(at, alert.text.find(' ', at) - at);
    return {};
  }

  const client::Caller user{1000, 100};
  const std::string large = std::string(100'000, 'l');
  InodeId out{};
};

TEST_F(Replay, files_arrive_after_a_long_outage_and_a_new_leader) {
  ASSERT_TRUE(put(fast, "x", std::string(4_MiB, 'x')));  // reserves space, without which a close waits
  cut();
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(put(fast, std::to_string(i), i % 50 == 7 ? large : "small"));
  const client::HandleId stream = open(fast, "stream")->handle;
  ASSERT_TRUE(on(fast, a().write(stream, 0, Buffer::copy_of(std::string(3_MiB, 's')))));
  cluster.restart_server(server());
  ASSERT_TRUE(put(other, "unrelated", "other"));
  heal_after(10min);
  for (int i = 0; i < 200; ++i) ASSERT_EQ(get("out/" + std::to_string(i)), i % 50 == 7 ? large : "small");
  EXPECT_TRUE(get("out/stream") == std::string(3_MiB, 's'));
  EXPECT_TRUE(on(fast, a().fsync(stream)));
  EXPECT_TRUE(on(fast, a().sync_all()));
  EXPECT_EQ(recovery(), "");
}

TEST_F(Replay, a_conflict_is_kept_and_reported_and_other_files_arrive) {
  cut();
  const client::HandleId handle = open(fast, "old")->handle;
  ASSERT_TRUE(on(fast, a().write(handle, 0, Buffer::copy_of("mine"))));
  ASSERT_TRUE(put(fast, "a\nb", large));
  ASSERT_TRUE(put(fast, "alone", "alone"));
  ASSERT_TRUE(put(other, "old", "theirs"));
  ASSERT_TRUE(put(other, "a\nb", "theirs"));
  heal_after();
  EXPECT_EQ(get("out/old") + get("out/a\nb") + get("out/alone"), "theirstheirsalone");
  const std::string kept = recovery();
  EXPECT_EQ(get(kept + "/files/out/old"), "mine");
  EXPECT_TRUE(get(kept + "/files/out/a\nb") == large);
  const std::string list = get(kept + "/changes.txt");
  EXPECT_TRUE(list.contains("create \"/out/a\\x0ab\": ")) << list;
  EXPECT_TRUE(list.contains("write within bytes 0-3 \"/out/old\": another client wrote to the file\n"))
      << list;
  EXPECT_FALSE(on(fast, a().write(handle, 0, Buffer::copy_of("more"))));
  EXPECT_FALSE(on(fast, a().release(handle)));
  EXPECT_FALSE(put(fast, "next", "x"));
  EXPECT_TRUE(put(fast, "next", "x"));
  EXPECT_FALSE(on(fast, a().sync_all()));
  EXPECT_TRUE(on(fast, a().sync_all()));

  const client::Inode directory = on(other, b().resolve(kept)).value();
  EXPECT_EQ(directory.mode, 0700);
  ASSERT_TRUE(on(other, b().unlink(directory.id, "changes.txt", user)));
  ASSERT_TRUE(on(other, b().rename({directory.id, "files", out, "taken", {}, false, user})));
  EXPECT_EQ(recovery(), "");
}

// A trusted mount acts as root once the kernel has checked the permissions.
TEST_F(Replay, a_directory_that_cannot_be_removed_is_reported_to_its_owner) {
  client::ClusterMount::Settings settings =
      cluster.mount_settings(meta::kDefaultVolumeName, client::NameSync::fast);
  settings.files.replay = true;
  ASSERT_TRUE(on(fast, fast.mount->stop()));
  fast.mount = on(fast, mount_at(fast.node, settings));
  for (const char* name : {"1", "2", "3", "4", "5"}) {
    ASSERT_TRUE(put(fast, name, "old"));
    cluster.world().run_for(300ms);
  }
  const InodeId directory =
      on(fast, a().make_directory({.parent = out, .name = "s", .mode = 0755, .caller = user}))->id;
  cluster.world().run_for(300ms);
  cut();
  ASSERT_TRUE(on(fast, a().remove_directory(out, "s", {})));
  ASSERT_TRUE(
      on(other, b().make_directory({.parent = directory, .name = "n", .mode = 0755, .caller = user})));
  heal_after();
  EXPECT_TRUE(get(recovery() + "/changes.txt").contains("another client put something into the directory"));
}

TEST_F(Replay, removes_and_replaces_nothing_that_another_client_wrote_meanwhile) {
  cut();
  ASSERT_TRUE(on(fast, a().unlink(out, "first", user)));
  ASSERT_TRUE(put(fast, "tmp", "mine"));
  ASSERT_TRUE(on(fast, a().rename({out, "tmp", out, "second", {}, false, user})));
  for (const char* name : {"first", "second"}) ASSERT_TRUE(put(other, name, "theirs"));
  heal_after();
  EXPECT_EQ(get("out/first") + get("out/second") + get("out/tmp"), "theirstheirsmine");
  EXPECT_TRUE(get(recovery() + "/changes.txt").contains("rename \"/out/tmp\" \"/out/second\""));
}

TEST_F(Replay, appends_of_two_clients_do_not_conflict) {
  cut();
  ASSERT_TRUE(put(fast, "old", " mine", true));
  ASSERT_TRUE(put(other, "old", " theirs", true));
  heal_after();
  EXPECT_EQ(get("out/old"), "old theirs mine");
}

TEST_F(Replay, files_of_a_removed_directory_are_kept) {
  ASSERT_TRUE(on(fast, a().lookup(meta::kRootInode, "out")));
  cut();
  ASSERT_TRUE(put(fast, "new", large));
  ASSERT_TRUE(put(fast, "old", "mine"));
  for (const char* name : {"x", "y", "z", "first", "second", "old"})
    ASSERT_TRUE(on(other, b().unlink(out, name, user)));
  ASSERT_TRUE(on(other, b().remove_directory(meta::kRootInode, "out", {})));
  heal_after();
  EXPECT_TRUE(get(recovery() + "/files/out/new") == large);
  EXPECT_EQ(get(recovery() + "/files/out/old"), "mine");
}

TEST_F(Replay, only_the_lock_that_another_client_asked_for_is_lost) {
  const client::Lock lock{.exclusive = true};
  const client::HandleId lost = open(fast, "first")->handle, kept = open(fast, "second")->handle;
  for (const client::HandleId handle : {lost, kept})
    ASSERT_TRUE(on(fast, a().set_lock(handle, lock)).value());
  ASSERT_TRUE(on(fast, a().sync_all()));
  cut();
  for (const client::HandleId handle : {lost, kept})
    ASSERT_TRUE(on(fast, a().write(handle, 0, Buffer::copy_of("mine"))));
  EXPECT_TRUE(on(other, b().set_lock(open(other, "first")->handle, lock)).value());
  heal_after();
  EXPECT_EQ(get("out/first") + get("out/second") + get(recovery() + "/files/out/first"), "oldminemine");
  EXPECT_FALSE(on(fast, a().read(lost, 0, 1)));
  const client::HandleId rival = open(other, "second")->handle;
  EXPECT_FALSE(on(other, b().set_lock(rival, lock)).value());
  EXPECT_TRUE(on(fast, a().release(kept)));
  EXPECT_TRUE(on(other, b().set_lock(rival, lock)).value());
}

TEST_F(Replay, a_brief_lock_that_another_mount_grants_by_itself_revokes_a_lock) {
  const client::Lock contested{.exclusive = true, .start = 10, .end = 19},
      unrelated{.exclusive = true, .end = 9};
  const client::HandleId held = open(fast, "old")->handle;
  ASSERT_TRUE(on(fast, a().set_lock(held, contested)).value());
  ASSERT_TRUE(on(fast, a().sync_all()));
  cut();
  ASSERT_TRUE(on(other, other.mount->stop()));
  other.mount = on(
      other, mount_at(other.node, cluster.mount_settings(meta::kDefaultVolumeName, client::NameSync::fast)));
  cluster.world().run_for(15s);
  const client::HandleId rival = open(other, "old")->handle;
  for (const client::Lock& lock : {unrelated, unrelated, unrelated, contested}) {
    ASSERT_TRUE(on(other, b().set_lock(rival, lock)).value());
    ASSERT_TRUE(on(other, b().unlock(rival, lock)));
    cluster.world().run_for(300ms);
  }
  cluster.world().heal();
  cluster.world().run_for(15s);
  EXPECT_FALSE(on(fast, a().write(held, 10, Buffer::copy_of("late"))));
  EXPECT_EQ(a().lease_stats().sessions_lost, 1u);
}

// SQLite would roll back the other client's transactions with it.
TEST_F(Replay, no_journal_appears_beside_a_file_whose_lock_is_lost) {
  const client::Lock lock{.exclusive = true};
  const client::HandleId database = open(fast, "old")->handle;
  ASSERT_TRUE(on(fast, a().set_lock(database, lock)).value());
  ASSERT_TRUE(on(fast, a().sync_all()));
  cut();
  ASSERT_TRUE(put(fast, "old-journal", "stale"));
  ASSERT_TRUE(put(fast, "older", "unrelated"));
  EXPECT_TRUE(on(other, b().set_lock(open(other, "old")->handle, lock)).value());
  heal_after();
  for (int attempt = 0; attempt < 3; ++attempt) EXPECT_FALSE(put(fast, "old-journal", "stale"));
  EXPECT_EQ(get("out/old-journal") + get("out/older"), "(missing)unrelated");
  ASSERT_TRUE(put(other, "old-journal", "theirs"));
  EXPECT_FALSE(open(fast, "old-journal"));
  EXPECT_FALSE(on(fast, a().unlink(out, "old-journal", user)));
  // A rollback would cut off the pages that the other client has added.
  EXPECT_FALSE(
      on(fast, a().set_attributes(on(fast, a().lookup(out, "old"))->id, {.size = 1, .handle = database})));
  EXPECT_FALSE(on(fast, a().allocate(database, {client::AllocateMode::punch_hole, true, 0, 1})));
  EXPECT_EQ(get("out/old"), "old");
  (void)on(fast, a().release(database));
  EXPECT_TRUE(put(fast, "old-journal", "new"));
}

}  // namespace
}  // namespace claudefs::simulator
