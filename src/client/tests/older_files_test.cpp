// Goal: a program that changes files which are there already waits for few messages, and loses nothing of
// them. Method: one client of a simulated cluster makes the files, and one with names=fast changes them.
#include "client/tests/held_fixture.h"
#include "meta/steps.h"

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

TEST_F(OlderFilesTest, are_patched_and_cut_without_a_commit_each) {
  const std::vector<InodeId> files = files_seen(30);
  const std::size_t log = cluster.log.size();
  for (const InodeId file : files) {
    const HandleId handle = cluster.run(a, a.fs->open(file, writing())).value().handle;
    EXPECT_TRUE(cluster.run(a, a.fs->write(handle, 5, Buffer::copy_of(std::string("is?")))));
    EXPECT_TRUE(cluster.run(a, a.fs->release(handle)));
    EXPECT_EQ(cluster.run(a, a.fs->set_attributes(file, {.size = 14})).value().allocated_bytes, 14u);
  }
  EXPECT_EQ(content_of(a, directory, "f29"), "what is? there");
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_LT(cluster.log.size() - log, 15u);
  for (int i = 0; i < 30; ++i) EXPECT_EQ(content_of(b, directory, fmt::format("f{}", i)), "what is? there");
}

// A kernel forgets files when it needs memory, and their leases go back.
TEST_F(OlderFilesTest, that_were_made_here_and_forgotten_are_got_together) {
  std::vector<InodeId> files;
  for (int i = 0; i < 200; ++i)
    files.push_back(cluster.run(a, a.fs->make_node(in(directory, std::to_string(i)))).value().id);
  const auto forget_and_list = [&] {
    EXPECT_TRUE(fsync_directory(a, directory));
    for (const InodeId file : files) a.fs->forget(file);
    cluster.world.run_for(2s);
    const HandleId listing = cluster.run(a, a.fs->open_directory(directory)).value();
    const DirectoryPage page = cluster.run(a, a.fs->read_directory(listing, 0, true)).value();
    a.fs->release_directory(listing);
    EXPECT_EQ(page.entries.size(), files.size());
    cluster.requests = 0;
    return page.entries;
  };
  forget_and_list();
  for (const InodeId file : files) set_mode(file);
  EXPECT_LT(cluster.requests, 40u);
  for (const DirectoryEntry& entry : forget_and_list())
    EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, entry.name, {})));
  EXPECT_LT(cluster.requests, 20u);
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

TEST_F(OlderFilesTest, with_access_lists_are_changed_and_get_neighbours_in_few_messages) {
  const std::string access(meta::kAccessAcl), handed_on(meta::kDefaultAcl);
  ASSERT_TRUE(cluster.run(b, b.fs->set_xattr(directory, handed_on, list_for(1, 7), meta::XattrMode::set)));
  const std::vector<InodeId> files = files_seen(200);
  const u64 before = cluster.requests;
  for (const InodeId file : files)
    EXPECT_TRUE(cluster.run(a, a.fs->set_xattr(file, access, list_for(2, 5), meta::XattrMode::set)));
  for (int i = 0; i < 200; ++i) write_file(a, directory, fmt::format("g{}", i), "new");
  EXPECT_LT(cluster.requests - before, 50u);
  EXPECT_EQ(cluster.run(b, b.fs->get_xattr(files.back(), access))->text(), list_for(2, 5).text());
  EXPECT_EQ(cluster.run(b, b.fs->lookup(directory, "g199"))->flags, meta::kHasAccessAcl);
}

Task<Result<void>> append(FileSystem* fs, InodeId file, std::string text) {
  const Opened opened = co_await fs->open(file, writing());
  co_await fs->write(opened.handle, 0, Buffer::copy_of(text), true);
  co_return co_await fs->release(opened.handle).result();
}

TEST_F(OlderFilesTest, grow_without_a_commit_each) {
  b.chunks->chunks_of = a.chunks.get();
  const std::vector<InodeId> files = files_seen(50);
  const std::size_t log = cluster.log.size();
  std::string expected = "what was there before";
  for (const std::size_t size : {10, 20'000, 30}) {
    expected += std::string(size, 'x');
    for (const InodeId file : files)
      EXPECT_TRUE(cluster.run(a, append(a.fs.get(), file, std::string(size, 'x'))));
    cluster.world.run_for(1s);
  }
  EXPECT_LT(cluster.log.size() - log, 20u);
  for (SharedCluster::Client* at : {&a, &b}) EXPECT_EQ(content_of(*at, directory, "f49"), expected);
}

Task<void> append_often(SharedCluster::Client* at, InodeId file, char letter, runtime::Duration pause) {
  for (int i = 0; i < 20; ++i) {
    co_await at->node.executor().sleep(pause);
    const Result<void> done =
        co_await append(at->fs.get(), file, std::string(i % 2 == 0 ? 1 : 9999, letter)).result();
    EXPECT_TRUE(done);
  }
}

// The pauses make the recall meet each moment at which the other client gets the file.
TEST_F(OlderFilesTest, keep_all_that_two_clients_append_at_once) {
  SharedCluster::Client& c = cluster.add_client("c", fast());
  a.chunks->chunks_of = c.chunks.get();
  const std::vector<InodeId> files = files_seen(60);
  for (int i = 0; i < 60; ++i) {
    runtime::Scope here(a.node.executor()), there(c.node.executor());
    here.spawn(append_often(&a, files[i], 'A', 1us));
    there.spawn(append_often(&c, files[i], 'C', i * 150us));
    cluster.world.run_for(3s);
    const std::string content = content_of(a, directory, fmt::format("f{}", i));
    for (const char letter : {'A', 'C'}) ASSERT_EQ(std::ranges::count(content, letter), 100'000) << i;
  }
}

// The other changes make the client get the file between two attempts.
TEST_F(OlderFilesTest, get_an_append_once_whose_answers_are_lost) {
  const InodeId file = files_seen(1).front();
  const HandleId handle = cluster.run(a, a.fs->open(file, writing()))->handle;
  ASSERT_TRUE(cluster.run(a, a.fs->write(handle, 0, Buffer::copy_of("!"), true)));
  a.router->set_give_up_after(1s);
  cluster.loses_answers_to = meta::CommitWrite::kKind;
  runtime::Scope closing(a.node.executor());
  closing.spawn([](FileSystem* fs, HandleId open) -> Task<void> {
    (void)co_await fs->release(open).result();
  }(a.fs.get(), handle));
  for (int i = 0; i < 200; ++i) {
    cluster.world.run_for(50ms);
    EXPECT_TRUE(cluster.run(a, a.fs->remove_xattr(file, std::string(meta::kAccessAcl))));
  }
  cluster.loses_answers_to = 0;
  cluster.world.run_for(10s);
  EXPECT_EQ(content_of(b, directory, "f0"), "what was there before!");
}

TEST_F(OlderFilesTest, get_synced_appends_past_the_queue) {
  const HandleId file = create(a, directory, "f")->handle;
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE(cluster.run(a, a.fs->write(file, 0, Buffer::copy_of("x"), true)));
    EXPECT_TRUE(cluster.run(a, a.fs->fsync(file)));
  }
  EXPECT_EQ(cluster.requests_of[meta::ApplySteps::kKind], 1u) << "only the first one goes with the create";
  EXPECT_EQ(content_of(b, directory, "f"), std::string(10, 'x'));
}

TEST_F(OlderFilesTest, space_for_each_write_of_a_stream_costs_no_commit) {
  const HandleId file = create(a, directory, "f")->handle;
  const std::size_t log = cluster.log.size();
  for (u64 at = 0; at < 1_MiB; at += 16_KiB) {
    EXPECT_TRUE(cluster.run(a, a.fs->allocate(file, {.offset = at, .length = 16_KiB})));
    EXPECT_TRUE(cluster.run(a, a.fs->write(file, at, Buffer::copy_of(std::string(16_KiB, 'x')))));
    if (at == 0) EXPECT_TRUE(cluster.run(a, a.fs->fsync(file)));
  }
  EXPECT_TRUE(cluster.run(a, a.fs->fsync(file)));
  EXPECT_LT(cluster.log.size() - log, 8u);
  EXPECT_EQ(content_of(a, directory, "f"), std::string(1_MiB, 'x'));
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
