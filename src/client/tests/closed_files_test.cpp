// Goal: with names=fast a close does not wait for the content, and all becomes durable in order.
// Method: a client of a simulated cluster whose chunks take long to store.
#include "client/tests/held_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

// The content of these files does not fit into the metadata.
struct ClosedFilesTest : HeldInodesTest {
  ClosedFilesTest() { b.chunks->chunks_of = a.chunks.get(); }
  runtime::Duration time_of(const std::function<void()>& work) {
    const runtime::Instant began = cluster.world.now();
    work();
    return cluster.world.now() - began;
  }
  void rename(InodeId directory, const std::string& from, const std::string& to) {
    RenameRequest request;
    request.old_parent = request.new_parent = directory;
    request.old_name = from;
    request.new_name = to;
    EXPECT_TRUE(cluster.run(a, a.fs->rename(request)).has_value());
  }
  void set_time(const std::string& name) {
    AttributeChange change;
    change.modified = kTime;
    const InodeId file = cluster.run(a, a.fs->lookup(directory, name))->id;
    EXPECT_EQ(cluster.run(a, a.fs->set_attributes(file, change))->modified, kTime);
  }
  static constexpr meta::Time kTime{1234, 5};
  const std::string large = std::string(100'000, 'x');
  const InodeId directory = make_directory("d");
};

TEST_F(ClosedFilesTest, a_close_does_not_wait_until_content_is_stored) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  EXPECT_LT(time_of([&] {
              for (int i = 0; i < 10; ++i) write_file(a, directory, fmt::format("f{}", i), large);
            }),
            500ms);
  EXPECT_EQ(content_of(a, directory, "f0"), large);
  EXPECT_LT(time_of([&] { EXPECT_TRUE(fsync_directory(a, directory)); }), 2s);
  a.chunks->delay = {};
  for (int i = 0; i < 10; ++i) EXPECT_EQ(content_of(b, directory, fmt::format("f{}", i)), large);
}

TEST_F(ClosedFilesTest, a_change_that_waits_for_the_content_is_in_its_answer) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  write_file(a, directory, "f", large);
  AttributeChange change;
  change.size = 7;
  change.uid = 5;
  change.modified = kTime;
  const InodeId file = cluster.run(a, a.fs->lookup(directory, "f"))->id;
  const Inode answer = cluster.run(a, a.fs->set_attributes(file, change)).value();
  EXPECT_EQ(answer.size, 7u);
  EXPECT_EQ(answer.uid, 5u);
  EXPECT_EQ(answer.modified, kTime);
}

TEST_F(ClosedFilesTest, a_small_file_stays_in_the_cache) {
  write_file(a, directory, "small", std::string(300'000, 'x'));
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_EQ(a.chunks->chunks.size(), 2u);
  EXPECT_TRUE(a.chunks->kept == a.chunks->chunks);
}

TEST_F(ClosedFilesTest, a_large_file_pushes_nothing_out_of_the_cache) {
  write_file(a, directory, "large", std::string(a.chunks->cache_bytes() / 8 + 1, 'x'));
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_FALSE(a.chunks->chunks.empty());
  EXPECT_TRUE(a.chunks->kept.empty());
}

TEST_F(ClosedFilesTest, others_get_the_whole_file) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  write_file(a, directory, "f", large);
  EXPECT_EQ(content_of(b, directory, "f"), large);
}

TEST_F(ClosedFilesTest, a_file_that_is_renamed_into_place_is_old_or_whole) {
  write_file(a, directory, "settings", "old");
  EXPECT_TRUE(fsync_directory(a, directory));
  a.chunks->delay = 5s;
  write_file(a, directory, "settings.new", large);
  rename(directory, "settings.new", "settings");
  EXPECT_EQ(content_of(a, directory, "settings"), large);
  cluster.world.run_for(1s);
  a.node.pause(1h);
  EXPECT_EQ(content_of(b, directory, "settings"), "old");
}

TEST_F(ClosedFilesTest, a_file_may_go_before_its_content_is_stored) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  write_file(a, directory, "f", large);
  EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "f", {})).has_value());
  write_file(a, directory, "g", large);
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_EQ(names_in(b, directory), (std::vector<std::string>{"first", "g"}));
}

// Compilers make such files.
TEST_F(ClosedFilesTest, content_that_nobody_can_read_any_more_is_not_committed) {
  Options without_trash = fast();
  without_trash.keep_removed = false;
  SharedCluster::Client& c = cluster.add_client("c", without_trash);
  write_file(c, directory, "first", "c");
  write_file(c, directory, "second", "c");
  EXPECT_TRUE(fsync_directory(c, directory));
  const std::size_t log = cluster.log.size();
  c.chunks->delay = 10ms;
  for (int i = 0; i < 20; ++i) {
    write_file(c, directory, "temporary", large);
    EXPECT_TRUE(cluster.run(c, c.fs->unlink(directory, "temporary", {})).has_value());
  }
  EXPECT_TRUE(fsync_directory(c, directory));
  EXPECT_LT(cluster.log.size() - log, 10u);
}

TEST_F(ClosedFilesTest, a_file_that_is_removed_and_purged_before_its_commit_is_no_loss) {
  Options without_trash = fast();
  without_trash.keep_removed = false;
  SharedCluster::Client& c = cluster.add_client("c", without_trash);
  write_file(c, directory, "first", "c");
  write_file(c, directory, "f", "c");
  ASSERT_TRUE(fsync_directory(c, directory));
  const InodeId file = cluster.run(c, c.fs->lookup(directory, "f"))->id;
  c.chunks->delay = 60s;
  const HandleId handle = cluster.run(c, c.fs->open(file, writing()))->handle;
  ASSERT_TRUE(cluster.run(c, c.fs->write(handle, 0, Buffer::copy_of(large))));
  ASSERT_LT(time_of([&] { ASSERT_TRUE(cluster.run(c, c.fs->release(handle))); }), 1s);
  ASSERT_TRUE(cluster.run(c, c.fs->unlink(directory, "f", {})));
  ASSERT_LT(time_of([&] { EXPECT_EQ(names_in(b, directory), std::vector<std::string>{"first"}); }), 20s);
  cluster.world.run_for(70s);
  EXPECT_TRUE(cluster.run(c, c.fs->sync_all()));
}

TEST_F(ClosedFilesTest, a_close_does_not_wait_in_a_directory_that_others_change) {
  write_file(a, directory, "first", "a");
  write_file(b, directory, "second", "b");
  a.chunks->delay = 1s;
  EXPECT_LT(time_of([&] { write_file(a, directory, "f", large); }), 500ms);
  EXPECT_EQ(content_of(b, directory, "f"), large);
}

// The shard gets the content before the change of mode, and this client knows the mode all the same.
TEST_F(ClosedFilesTest, a_change_after_the_close_stays_when_others_look) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  write_file(a, directory, "program", large);
  cluster.world.run_for(20ms);  // too late to go with the content
  const InodeId program = cluster.run(a, a.fs->lookup(directory, "program"))->id;
  AttributeChange change;
  change.mode = 0755;
  EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(program, change)).has_value());
  EXPECT_EQ(cluster.run(b, b.fs->lookup(directory, "program"))->mode & 07777, 0755u);
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(program))->mode & 07777, 0755u);
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(program))->size, large.size());
}

TEST_F(ClosedFilesTest, what_is_written_again_comes_later) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  write_file(a, directory, "f", large);
  const InodeId inode = cluster.run(a, a.fs->lookup(directory, "f"))->id;
  const HandleId again = cluster.run(a, a.fs->open(inode, writing()))->handle;
  EXPECT_TRUE(cluster.run(a, a.fs->write(again, 0, Buffer::copy_of(std::string("new")))).has_value());
  EXPECT_TRUE(cluster.run(a, a.fs->release(again)).has_value());
  EXPECT_EQ(content_of(b, directory, "f"), "new" + large.substr(3));
}

TEST_F(ClosedFilesTest, content_that_is_refused_after_the_close_goes_inline_and_the_next_close_fails) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 100ms;
  a.chunks->store_failure = Errc::no_space;
  write_file(a, directory, "f", large);
  cluster.world.run_for(1s);
  const HandleId next = create(a, directory, "g")->handle;
  ASSERT_TRUE(cluster.run(a, a.fs->write(next, 0, Buffer::copy_of(large))).has_value());
  EXPECT_EQ(cluster.run(a, a.fs->release(next)).error().code, Errc::no_space);
  EXPECT_EQ(content_of(b, directory, "f"), large);
}

// As rsync does.
TEST_F(ClosedFilesTest, times_and_mode_that_are_set_right_after_the_close_wait_for_nothing) {
  write_file(a, directory, "first", "a");
  a.chunks->delay = 1s;
  const runtime::Instant began = cluster.world.now();
  write_file(a, directory, ".f", large);
  set_time(".f");
  const InodeId file = cluster.run(a, a.fs->lookup(directory, ".f"))->id;
  AttributeChange change;
  change.handle = cluster.run(a, a.fs->open(file, reading()))->handle;
  change.mode = 0750;
  EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file, change)).has_value());
  EXPECT_TRUE(cluster.run(a, a.fs->release(change.handle)).has_value());
  rename(directory, ".f", "f");
  EXPECT_LT(cluster.world.now() - began, 500ms);
  cluster.world.run_for(2s);
  a.node.pause(1h);
  const Inode there = *cluster.run(b, b.fs->lookup(directory, "f"));
  EXPECT_EQ(there.modified, kTime);
  EXPECT_EQ(there.mode & 07777, 0750u);
  EXPECT_EQ(content_of(b, directory, "f"), large);
}

TEST_F(ClosedFilesTest, a_later_change_of_mode_does_not_overtake_an_earlier_one) {
  write_file(a, directory, "first", "a");
  write_file(a, directory, "f", large);
  const InodeId file = cluster.run(a, a.fs->lookup(directory, "f"))->id;
  // A set-id bit does not go with the content, so the first two changes are steps behind it.
  for (const int mode : {04700, 0700, 0600}) {
    AttributeChange change;
    change.mode = static_cast<u16>(mode);
    EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file, change)).has_value());
  }
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(file))->mode & 07777, 0600u);
}

TEST_F(ClosedFilesTest, a_new_owner_may_move_or_remove_the_file_in_a_sticky_directory_at_once) {
  AttributeChange sticky, give;
  sticky.mode = 01777;
  give.uid = 1000;
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(directory, sticky)).has_value());
  write_file(a, directory, "first", "a");
  RenameRequest request;
  request.old_parent = request.new_parent = directory;
  request.old_name = "f";
  request.new_name = "g";
  request.caller.uid = 1000;
  for (const bool moves : {false, true}) {
    write_file(a, directory, "f", large);
    ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(cluster.run(a, a.fs->lookup(directory, "f"))->id, give)));
    EXPECT_TRUE(cluster.run(a, moves ? a.fs->rename(request) : a.fs->unlink(directory, "f", request.caller)));
  }
  EXPECT_EQ(cluster.run(a, a.fs->unlink(directory, "first", request.caller)).error().code,
            Errc::not_permitted);
  EXPECT_EQ(names_in(b, directory), (std::vector<std::string>{"first", "g"}));
}

TEST_F(ClosedFilesTest, a_write_after_such_times_makes_the_file_newer) {
  write_file(a, directory, "first", "a");
  write_file(a, directory, "f", large);
  set_time("f");
  const InodeId file = cluster.run(a, a.fs->lookup(directory, "f"))->id;
  const HandleId handle = cluster.run(a, a.fs->open(file, writing()))->handle;
  EXPECT_TRUE(cluster.run(a, a.fs->write(handle, 0, Buffer::copy_of("y"))).has_value());
  EXPECT_GT(cluster.run(b, b.fs->lookup(directory, "f")).value().modified, kTime);
  EXPECT_EQ(content_of(b, directory, "f"), "y" + large.substr(1));
}

TEST_F(ClosedFilesTest, a_file_without_a_name_is_stored_only_if_it_gets_one) {
  for (const bool gets_name : {false, true}) {
    const Opened made = *cluster.run(a, a.fs->create_unnamed(in(directory, ""), writing(), true));
    const std::size_t log = cluster.log.size();
    EXPECT_TRUE(cluster.run(a, a.fs->write(made.handle, 0, Buffer::copy_of(large))).has_value());
    EXPECT_TRUE(cluster.run(a, a.fs->flush(made.handle)).has_value());
    EXPECT_EQ(cluster.log.size(), log);
    if (gets_name) EXPECT_TRUE(cluster.run(a, a.fs->link(made.inode.id, directory, "f", {})).has_value());
    cluster.world.run_for(1s);
    EXPECT_EQ(a.fs->dirty_bytes(), gets_name ? 0u : large.size());
    EXPECT_TRUE(cluster.run(a, a.fs->release(made.handle)).has_value());
    EXPECT_EQ(a.fs->dirty_bytes(), 0u);
  }
  EXPECT_EQ(content_of(b, directory, "f"), large);
}

TEST(ClosedFilesInAnUpgrade, are_committed_by_a_shard_that_takes_no_steps) {
  SharedCluster cluster(7);
  SharedCluster::Client& a = cluster.add_client("a", fast());
  const InodeId file = cluster.run(a, a.fs->make_node(node("log"))).value().id;
  for (int i = 0; i < 10; ++i) {
    if (i == 6) cluster.world.run_for(11s);  // then the client tries steps again
    const HandleId handle = cluster.run(a, a.fs->open(file, writing())).value().handle;
    EXPECT_TRUE(cluster.run(a, a.fs->write(handle, 0, Buffer::copy_of(std::string(20'000, 'x')), true)));
    EXPECT_TRUE(cluster.run(a, a.fs->release(handle)));
  }
  EXPECT_TRUE(cluster.run(a, a.fs->sync_all()));
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(file)).value().size, 200'000u);
}

// A copy refers to the chunks of its source, and their pins end before the shard hears of it.
struct LateCopyTest : ClosedFilesTest {
  LateCopyTest() {
    write_file(a, directory, "source", large);
    EXPECT_TRUE(fsync_directory(a, directory));
    const InodeId source = cluster.run(a, a.fs->lookup(directory, "source"))->id;
    const HandleId from = cluster.run(a, a.fs->open(source, reading()))->handle;
    copy = create(a, directory, "copy")->handle;
    const meta::Hlc later = std::exchange(cluster.pins_end, meta::Hlc{1});
    EXPECT_EQ(*cluster.run(a, a.fs->copy_range({from, 0, copy, 0, 1_MiB})), large.size());
    cluster.pins_end = later;
  }
  HandleId copy;
};

TEST_F(LateCopyTest, gets_new_pins) {
  ASSERT_TRUE(cluster.run(a, a.fs->fsync(copy)));
  EXPECT_EQ(content_of(b, directory, "copy"), large);
}

TEST_F(LateCopyTest, is_reported_as_lost_when_the_chunks_are_gone) {
  cluster.pins_find_chunks = false;
  EXPECT_EQ(cluster.run(a, a.fs->fsync(copy)).error().code, Errc::io_error);
  write_file(a, directory, "next", "a");
  EXPECT_EQ(names_in(b, directory), (std::vector<std::string>{"next", "source"}));
}

TEST_F(ClosedFilesTest, the_old_owner_may_not_remove_the_file_from_a_sticky_directory) {
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(directory, {.mode = 01777})));
  write_file(a, directory, "first", "a");
  NewNode made = in(directory, "f");
  made.caller.uid = 1000;
  const Opened file = *cluster.run(a, a.fs->create_file(made, writing()));
  ASSERT_TRUE(cluster.run(a, a.fs->write(file.handle, 0, Buffer::copy_of(large))));
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)));
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, {.uid = 1001})));
  EXPECT_FALSE(cluster.run(a, a.fs->unlink(directory, "f", made.caller)));
  EXPECT_EQ(content_of(b, directory, "f"), large);
}

TEST_F(ClosedFilesTest, content_for_the_trash_costs_no_commit_each) {
  write_file(a, directory, "first", "a");
  const std::size_t log = cluster.log.size();
  InodeId last{};
  for (int i = 0; i < 40; ++i) {
    write_file(a, directory, "temporary", large);
    last = cluster.run(a, a.fs->lookup(directory, "temporary"))->id;
    EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "temporary", {})));
  }
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_LT(cluster.log.size() - log, 10u);
  const Inode removed = *cluster.run(b, b.fs->get_attributes(last));
  EXPECT_EQ(removed.nlink, 0u);
  EXPECT_EQ(removed.allocated_bytes, large.size());
}

}  // namespace
}  // namespace claudefs::client::testing
