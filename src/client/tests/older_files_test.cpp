// Goal: a program that changes files which are there already waits for few messages, and loses nothing of
// them. Method: one client of a simulated cluster makes the files, and one with names=fast changes them.
#include "client/tests/held_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct OlderFilesTest : HeldInodesTest {
  // Client b makes the files.
  std::vector<InodeId> older_files(int count) {
    std::vector<InodeId> files;
    for (int i = 0; i < count; ++i) {
      write_file(b, directory, fmt::format("f{}", i), "what was there before");
      files.push_back(cluster.run(b, b.fs->lookup(directory, fmt::format("f{}", i)))->id);
    }
    cluster.world.run_for(10s);
    return files;
  }
  void write_anew(InodeId file, const std::string& text) {
    OpenFlags flags = writing();
    flags.truncate = true;
    const Opened opened = *cluster.run(a, a.fs->open(file, flags));
    EXPECT_EQ(opened.inode.size, 0u);
    EXPECT_EQ(opened.inode.allocated_bytes, 0u);
    EXPECT_TRUE(cluster.run(a, a.fs->write(opened.handle, 4, Buffer::copy_of(text))).has_value());
    EXPECT_TRUE(cluster.run(a, a.fs->release(opened.handle)).has_value());
  }
  // Only client a has leases on these, to read.
  std::vector<InodeId> files_seen(int count) {
    const std::vector<InodeId> files = older_files(count);
    see_alone(files);
    return files;
  }
  void see_alone(const std::vector<InodeId>& files) {
    for (const InodeId file : files) b.fs->forget(file);
    cluster.world.run_for(2s);
    for (const InodeId file : files) EXPECT_TRUE(cluster.run(a, a.fs->get_attributes(file)).has_value());
  }
  void set_mode(InodeId file) {
    AttributeChange change;
    change.mode = 0600;
    EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file, change)).has_value());
  }
  const InodeId directory = make_directory("d");
};

TEST_F(OlderFilesTest, are_written_anew_without_a_commit_each) {
  const std::vector<InodeId> files = older_files(30);
  const std::size_t log = cluster.log.size();
  for (const InodeId file : files) write_anew(file, "new");
  const std::string expected("\0\0\0\0new", 7);
  EXPECT_EQ(content_of(a, directory, "f29"), expected);
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_LT(cluster.log.size() - log, 15u);
  for (int i = 0; i < 30; ++i) EXPECT_EQ(content_of(b, directory, fmt::format("f{}", i)), expected);
}

TEST_F(OlderFilesTest, keep_their_extended_attributes) {
  const std::vector<InodeId> files = older_files(2);
  const auto label = [&](SharedCluster::Client& at, InodeId file) {
    auto set = at.fs->set_xattr(file, "user.x", Buffer::copy_of("x"), meta::XattrMode::set, {});
    EXPECT_TRUE(cluster.run(at, std::move(set)).has_value());
  };
  label(b, files[0]);
  write_anew(files[1], "new");
  label(a, files[1]);
  cluster.world.run_for(10s);
  for (const InodeId file : files) {
    write_anew(file, "newer");
    EXPECT_EQ(cluster.run(a, a.fs->list_xattrs(file, {}))->size(), 1u);
  }
}

TEST_F(OlderFilesTest, stay_as_they_are_for_who_may_not_write) {
  const InodeId file = older_files(1).front();
  OpenFlags flags = writing();
  flags.truncate = true;
  flags.caller.uid = flags.caller.gid = 1000;
  EXPECT_EQ(cluster.run(a, a.fs->open(file, flags)).error().code, Errc::access_denied);
  EXPECT_EQ(content_of(a, directory, "f0"), "what was there before");
}

TEST_F(OlderFilesTest, are_got_together_for_a_new_mode) {
  const std::vector<InodeId> files = files_seen(200);
  const u64 before = cluster.requests;
  for (const InodeId file : files) set_mode(file);
  EXPECT_LT(cluster.requests - before, 25u);
  for (const InodeId file : files) EXPECT_EQ(cluster.run(b, b.fs->get_attributes(file))->mode & 07777, 0600u);
}

TEST_F(OlderFilesTest, are_not_taken_from_others_by_a_guess) {
  const std::vector<InodeId> files = files_seen(40);
  for (int i = 20; i < 40; ++i) ASSERT_TRUE(cluster.run(b, b.fs->get_attributes(files[i])).has_value());
  const u64 before = b.fs->lease_stats().recalls;
  for (int i = 0; i < 20; ++i) set_mode(files[i]);
  cluster.world.run_for(1s);
  EXPECT_EQ(b.fs->lease_stats().recalls, before);
}

TEST_F(OlderFilesTest, keep_their_extended_attributes_when_they_are_got_together) {
  const std::vector<InodeId> files = older_files(100);
  ASSERT_TRUE(
      cluster.run(b, b.fs->set_xattr(files[70], "user.x", Buffer::copy_of("x"), meta::XattrMode::set, {})));
  see_alone(files);
  const u64 before = cluster.requests;
  for (const InodeId file : files) {
    write_anew(file, "new");
    EXPECT_EQ(cluster.run(a, a.fs->list_xattrs(file, {}))->size(), file == files[70] ? 1u : 0u);
  }
  EXPECT_LT(cluster.requests - before, 40u);
}

TEST_F(OlderFilesTest, are_touched_without_a_commit_each) {
  const std::vector<InodeId> files = files_seen(100);
  const std::size_t log = cluster.log.size();
  AttributeChange change;
  change.modified = meta::Time{1234, 5};
  for (const InodeId file : files) {
    change.handle = cluster.run(a, a.fs->open(file, writing()))->handle;
    EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file, change)).has_value());
    EXPECT_TRUE(cluster.run(a, a.fs->release(change.handle)).has_value());
  }
  EXPECT_EQ(content_of(a, directory, "f99"), "what was there before");
  EXPECT_LT(cluster.log.size() - log, 15u);
  for (const InodeId file : files)
    EXPECT_EQ(cluster.run(b, b.fs->get_attributes(file))->modified, change.modified);
  EXPECT_EQ(content_of(b, directory, "f98"), "what was there before");
}

TEST_F(OlderFilesTest, get_neighbours_without_a_commit_in_each_directory) {
  std::vector<InodeId> directories;
  for (int i = 0; i < 20; ++i)
    directories.push_back(cluster.run(b, b.fs->make_directory(node(fmt::format("d{}", i))))->id);
  write_file(a, directory, "first", "a");
  const std::size_t log = cluster.log.size();
  for (const InodeId each : directories) write_file(a, each, "new", "a");
  EXPECT_LT(cluster.log.size() - log, 8u);
  for (const InodeId each : directories) EXPECT_EQ(content_of(b, each, "new"), "a");
}

// Client a holds a large directory. It cannot hold a file with a capability, so servers change that one's
// names.
struct ChangedByServersTest : HeldInodesTest {
  ChangedByServersTest() {
    for (int i = 0; i < 1300; ++i) write_file(a, directory, fmt::format("f{}", i), "");
    file = cluster.run(a, a.fs->lookup(directory, "f0"))->id;
    EXPECT_TRUE(fsync_directory(a, directory));
    EXPECT_TRUE(cluster.run(
        b, b.fs->set_xattr(file, "security.capability", Buffer::copy_of("x"), meta::XattrMode::set, {})));
  }
  void rename(const std::string& from, const std::string& to) {
    RenameRequest request;
    request.old_parent = request.new_parent = directory;
    request.old_name = from;
    request.new_name = to;
    EXPECT_TRUE(cluster.run(a, a.fs->rename(request)).has_value());
  }
  bool has(const std::string& name) { return cluster.run(a, a.fs->lookup(directory, name)).has_value(); }
  u64 listings() { return cluster.requests_of[meta::ReadDirectory::kKind]; }
  const InodeId directory = make_directory("d");
  InodeId file{};
};

TEST_F(ChangedByServersTest, names_stay_known_without_a_listing) {
  const u64 before = listings(), steps = a.fs->changes().made;
  rename("f0", "moved");
  rename("moved", "f1");
  EXPECT_TRUE(cluster.run(a, a.fs->link(file, directory, "linked", {})).has_value());
  EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "f1", {})).has_value());
  ASSERT_EQ(a.fs->changes().made, steps);
  EXPECT_EQ(create(a, directory, "linked").error().code, Errc::exists);
  for (const char* gone : {"f0", "moved", "f1"}) EXPECT_TRUE(create(a, directory, gone).has_value()) << gone;
  EXPECT_EQ(a.fs->changes().made, steps + 3);
  EXPECT_EQ(listings(), before);
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(directory))->size, 1302u);
}

TEST_F(ChangedByServersTest, two_names_of_one_file_both_outlive_a_rename) {
  EXPECT_TRUE(cluster.run(a, a.fs->link(file, directory, "linked", {})).has_value());
  rename("f0", "linked");
  EXPECT_TRUE(has("f0"));
  EXPECT_TRUE(has("linked"));
}

TEST_F(ChangedByServersTest, a_directory_that_is_forgotten_again_and_again_is_seldom_listed) {
  const u64 before = listings();
  for (int i = 0; i < 24; ++i) {
    EXPECT_TRUE(
        cluster.run(a, a.fs->set_xattr(directory, "user.x", Buffer::copy_of("x"), meta::XattrMode::set, {})));
    write_file(a, directory, fmt::format("g{}", i), "");
  }
  EXPECT_LE(listings() - before, 6u);
}

}  // namespace
}  // namespace claudefs::client::testing
