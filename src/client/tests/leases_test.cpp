// Goal: when a call of one client has returned, every other client sees its effect, whatever is cached, lost,
// paused, or led by another server. Method: two or three clients over simulated messages; the test knows each
// write.
#include <gtest/gtest.h>

#include "base/tests/with_mutant.h"
#include "client/tests/fake_kernel.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

TEST_F(LeasesTest, a_write_is_seen_by_the_next_read_of_another) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  std::string content(40, '.');
  ASSERT_TRUE(write(a, file.handle, 0, content).has_value());
  for (int i = 0; i < 40; ++i) {
    auto& writer = i % 3 == 0 ? a : b;
    auto& reader = i % 3 == 0 ? b : a;
    content[static_cast<std::size_t>(i)] = static_cast<char>('A' + i % 26);
    const std::string one(1, content[static_cast<std::size_t>(i)]);
    ASSERT_TRUE(write(writer, i % 3 == 0 ? file.handle : there, static_cast<u64>(i), one).has_value());
    ASSERT_EQ(read(reader, i % 3 == 0 ? there : file.handle), content) << i;
    ASSERT_EQ(read(writer, i % 3 == 0 ? file.handle : there), content) << i;
  }
}

// A lease is being recalled when an answer arrives that grants it again.
TEST_F(LeasesTest, a_grant_that_crosses_a_recall_does_not_end_what_is_being_flushed) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, std::string(40'000, 'x')).has_value());
  create(b, "g");  // a loses its lease on the directory, so its lookup needs a message
  cluster.next_answer_after = 1200ms;
  runtime::Scope scope(a.node.executor());
  bool found = false;
  scope.spawn([](SharedCluster::Client* at, bool* done) -> runtime::Task<void> {
    *done = (co_await at->fs->lookup(meta::kRootInode, "f").result()).has_value();
  }(&a, &found));
  cluster.world.run_for(500ms);
  a.chunks->delay = 5s;
  EXPECT_EQ(size_of(b, file.inode.id), 40'000u);
  EXPECT_TRUE(found);
}

// The kernel forgets the file while an older answer, which also grants a lease on it, is still on its way.
TEST_F(LeasesTest, an_answer_on_its_way_brings_no_lease_back_that_was_released) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  const auto resize = [&](u64 size) {
    AttributeChange change;
    change.size = size;
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file.inode.id, change)).has_value());
  };
  create(b, "g");
  resize(1);  // a has no lease any more, so it must ask
  cluster.next_answer_after = 1500ms;
  runtime::Scope scope(a.node.executor());
  bool found = false;
  scope.spawn([](SharedCluster::Client* at, bool* done) -> runtime::Task<void> {
    *done = (co_await at->fs->lookup(meta::kRootInode, "f").result()).has_value();
  }(&a, &found));
  cluster.world.run_for(50ms);
  EXPECT_EQ(size_of(a, file.inode.id), 1u);  // a newer grant
  a.fs->forget(file.inode.id);
  cluster.world.run_for(700ms);  // time for the keep-alive that gives the lease back
  ASSERT_FALSE(found);
  ASSERT_TRUE(cluster.world.run_until([&] { return found; }, 5s));
  resize(5);
  EXPECT_EQ(size_of(a, file.inode.id), 5u);
}

TEST_F(LeasesTest, what_was_given_back_is_not_asked_for_whoever_leads) {
  for (const std::size_t leader : {0u, 1u}) {
    cluster.lead(leader);
    cluster.world.run_for(2s);
    const Opened file = create(a, "f" + std::to_string(leader));
    ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
    a.fs->forget(file.inode.id);
    cluster.world.run_for(1200ms);
    const u64 before = a.fs->lease_stats().recalls;
    AttributeChange change;
    change.size = 5;
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file.inode.id, change)).has_value());
    EXPECT_EQ(a.fs->lease_stats().recalls, before) << "led by " << leader;
  }
}

TEST_F(LeasesTest, attributes_and_names_are_seen_at_once) {
  const Opened file = create(a, "f");
  for (int i = 1; i < 20; ++i) {
    ASSERT_EQ(size_of(b, file.inode.id), static_cast<u64>(i - 1));
    ASSERT_TRUE(write(a, file.handle, static_cast<u64>(i - 1), "x").has_value());
    ASSERT_EQ(size_of(b, file.inode.id), static_cast<u64>(i));
    const std::string name = "n" + std::to_string(i);
    ASSERT_FALSE(cluster.run(b, b.fs->lookup(meta::kRootInode, name)).has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->make_node(node(name))).has_value());
    ASSERT_TRUE(cluster.run(b, b.fs->lookup(meta::kRootInode, name)).has_value()) << i;
    ASSERT_TRUE(cluster.run(b, b.fs->unlink(meta::kRootInode, name, {})).has_value());
    ASSERT_FALSE(cluster.run(a, a.fs->lookup(meta::kRootInode, name)).has_value()) << i;
  }
}

TEST_F(LeasesTest, a_set_id_bit_of_another_is_not_overlooked_by_who_writes) {
  const Opened opened = create(a, "f");
  EXPECT_FALSE(cluster.run(a, a.fs->may_have_set_id(opened.inode.id)).value());
  ASSERT_TRUE(write(a, opened.handle, 0, "mine"));
  EXPECT_FALSE(
      cluster.run(a, a.fs->may_have_set_id(opened.inode.id)).value());  // own writes do not change that
  AttributeChange change;
  change.mode = 02775;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(opened.inode.id, change)).has_value());
  EXPECT_TRUE(cluster.run(a, a.fs->may_have_set_id(opened.inode.id)).value());
  change.mode.reset();
  change.clear_set_id = true;
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(opened.inode.id, change)).has_value());
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(opened.inode.id))->mode, 0775);
}

// While client a asks whether the file has set-id bits, client b wants to read it, and a's kernel asks too.
TEST_F(LeasesTest, a_question_about_set_id_bits_holds_up_no_recall) {
  const Opened file = create(a, "f");
  runtime::Scope here(a.node.executor());
  runtime::Scope there(b.node.executor());
  const auto look = [](FileSystem* fs, InodeId inode, bool* done) -> Task<void> {
    *done = (co_await fs->get_attributes(inode).result()).has_value();
  };
  cluster.next_answer_after = 2s;  // until then a does not know the attributes
  here.spawn([](FileSystem* fs, InodeId inode) -> Task<void> {
    AttributeChange change;
    change.mode = 02755;
    (void)co_await fs->set_attributes(inode, change).result();
  }(a.fs.get(), file.inode.id));
  cluster.world.run_for(50ms);
  cluster.next_answer_after = 500ms;
  here.spawn([](FileSystem* fs, InodeId inode) -> Task<void> {
    (void)co_await fs->may_have_set_id(inode).result();
  }(a.fs.get(), file.inode.id));
  cluster.world.run_for(50ms);
  bool seen_here = false;
  bool seen_there = false;
  there.spawn(look(b.fs.get(), file.inode.id, &seen_there));
  cluster.world.run_for(50ms);
  here.spawn(look(a.fs.get(), file.inode.id, &seen_here));
  EXPECT_TRUE(cluster.world.run_until([&] { return seen_here && seen_there; }, 4s));
}

TEST_F(LeasesTest, what_does_not_change_is_answered_without_a_message) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "content").has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  const auto round = [&] {
    ASSERT_TRUE(cluster.run(b, b.fs->lookup(meta::kRootInode, "f")).has_value());
    ASSERT_FALSE(cluster.run(b, b.fs->lookup(meta::kRootInode, "absent")).has_value());
    EXPECT_EQ(size_of(b, file.inode.id), 7u);
    const HandleId handle = open(b, file.inode.id, reading());
    EXPECT_EQ(read(b, handle), "content");
    ASSERT_TRUE(cluster.run(b, b.fs->release(handle)).has_value());
  };
  round();
  const HandleId kept = open(b, file.inode.id, reading());
  EXPECT_EQ(read(b, kept), "content");
  const u64 before = cluster.requests;
  for (int i = 0; i < 50; ++i) round();
  EXPECT_EQ(cluster.requests, before);
}

TEST_F(LeasesTest, who_fills_a_new_directory_asks_for_no_name) {
  const Result<Inode> made = cluster.run(a, a.fs->make_directory(node("d")));
  ASSERT_TRUE(made.has_value());
  const InodeId directory = made->id;
  const auto in_it = [&](const std::string& name) {
    NewNode out = node(name);
    out.parent = directory;
    return out;
  };
  const auto there = [&](SharedCluster::Client& at, const std::string& name) {
    return cluster.run(at, at.fs->lookup(directory, name)).has_value();
  };
  ASSERT_EQ(size_of(a, directory), 0u);
  const u64 before = cluster.requests;
  for (int i = 0; i < 20; ++i) {
    const std::string name = std::to_string(i);
    ASSERT_FALSE(there(a, name));
    ASSERT_TRUE(cluster.run(a, a.fs->make_node(in_it(name))).has_value());
    ASSERT_TRUE(there(a, name));
  }
  EXPECT_EQ(cluster.requests, before + 20);  // one for each file

  // Each way to get a name there ends what was believed of it.
  const InodeId file = cluster.run(a, a.fs->lookup(directory, "3"))->id;
  ASSERT_FALSE(there(a, "linked") || there(a, "moved") || there(a, "of another"));
  ASSERT_TRUE(cluster.run(a, a.fs->link(file, directory, "linked", {})).has_value());
  EXPECT_TRUE(there(a, "linked"));
  RenameRequest rename;
  rename.old_parent = rename.new_parent = directory;
  rename.old_name = "4";
  rename.new_name = "moved";
  ASSERT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  EXPECT_TRUE(there(a, "moved"));
  EXPECT_FALSE(there(a, "4"));
  ASSERT_TRUE(cluster.run(a, a.fs->unlink(directory, "5", {})).has_value());
  EXPECT_FALSE(there(a, "5"));
  ASSERT_TRUE(cluster.run(b, b.fs->make_node(in_it("of another"))).has_value());
  EXPECT_TRUE(there(a, "of another"));
}

TEST_F(LeasesTest, an_answer_from_before_a_creation_calls_no_directory_empty) {
  const Result<Inode> made = cluster.run(a, a.fs->make_directory(node("d")));
  ASSERT_TRUE(made.has_value());
  const InodeId directory = made->id;
  NewNode file = node("x");
  file.parent = directory;
  // b makes a name and removes it, so a has no lease on the empty directory.
  ASSERT_TRUE(cluster.run(b, b.fs->make_node(file)).has_value());
  ASSERT_TRUE(cluster.run(b, b.fs->unlink(directory, "x", {})).has_value());
  cluster.next_answer_after = 500ms;
  runtime::Scope scope(a.node.executor());
  bool answered = false;
  scope.spawn([](SharedCluster::Client* at, InodeId inode, bool* done) -> runtime::Task<void> {
    *done = (co_await at->fs->get_attributes(inode).result()).has_value();
  }(&a, directory, &answered));
  cluster.world.run_for(50ms);
  ASSERT_TRUE(cluster.run(a, a.fs->make_node(file)).has_value());
  ASSERT_FALSE(answered);
  ASSERT_TRUE(cluster.world.run_until([&] { return answered; }, 5s));
  EXPECT_TRUE(cluster.run(a, a.fs->lookup(directory, "x")).has_value());
}

// Each recall voids the replies that are under way, once. Pages go only if the kernel has some.
TEST_F(LeasesTest, the_kernel_is_told_to_forget_only_what_it_was_given) {
  FakeKernel kernel(b);
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "x"));
  const Opened there = cluster.run(b, kernel.open_file(file.inode.id, reading())).value();
  const auto change = [&] {
    EXPECT_TRUE(write(a, file.handle, 0, "x").has_value());
    cluster.world.run_for(1s);
    EXPECT_EQ(size_of(b, file.inode.id), 1u);  // b gets the lease for itself; its kernel gets nothing
  };
  change();
  change();
  EXPECT_EQ(kernel.invalidated_attributes.size(), 2u);
  EXPECT_EQ(kernel.pages_invalidated_from.size(), 0u);
  EXPECT_GT(kernel.cache.give_attributes(there.inode), 0s);
  change();
  EXPECT_EQ(kernel.invalidated_attributes.size(), 3u);
  EXPECT_EQ(kernel.pages_invalidated_from.size(), 0u);
  EXPECT_EQ(cluster.run(b, kernel.read_pages(there)).value().size(), 1u);
  change();
  change();
  EXPECT_EQ(kernel.invalidated_attributes.size(), 5u);
  EXPECT_EQ(kernel.pages_invalidated_from.size(), 1u);
}

// Another program on the machine may have read the end of the file, and the kernel has its page.
TEST_F(LeasesTest, after_a_write_past_its_pages_the_kernel_drops_those_from_there_on) {
  FakeKernel kernel(a);
  const InodeId inode = create(a, "log").inode.id;
  const Opened log = cluster.run(a, kernel.open_file(inode, {.write = true, .past_cache = true})).value();
  const auto append = [&](u64 kernels_size) {
    const access::fuse::Transfer at{inode, log.handle, kernels_size};
    ASSERT_TRUE(cluster.run(a, kernel.cache.write_direct(at, Buffer::zeros(5000), true)));
  };
  append(0);
  EXPECT_TRUE(kernel.pages_invalidated_from.empty());    // nobody has read it
  for (const u64 kernels_size : {5000u, 10'000u, 2u}) {  // at last, the kernel has not heard of all bytes
    ASSERT_TRUE(cluster.run(a, kernel.read_pages(log)));
    append(kernels_size);
  }
  EXPECT_EQ(kernel.pages_invalidated_from, (std::vector<u64>{4096, 8192, 0}));
}

// The answer makes the file longer for the kernel. An old last page would then show zeros.
TEST_F(LeasesTest, an_append_waits_for_pages_that_the_kernel_is_still_dropping) {
  FakeKernel kernel(a);
  const Opened file = create(b, "log");
  ASSERT_TRUE(write(b, file.handle, 0, "one").has_value());
  const Opened log =
      cluster.run(a, kernel.open_file(file.inode.id, {.write = true, .past_cache = true})).value();
  EXPECT_EQ(cluster.run(a, kernel.read_pages(log)).value().size(), 3u);
  kernel.pages_take = 5s;
  ASSERT_TRUE(write(b, file.handle, 3, "two").has_value());
  ASSERT_EQ(kernel.pages_invalidated_from.size(), 1u);
  const runtime::Instant began = a.node.now();
  EXPECT_TRUE(
      cluster.run(a, kernel.cache.write_direct({file.inode.id, log.handle, 0}, Buffer::zeros(5), true)));
  EXPECT_GE(a.node.now() - began, 5s);
}

// Linux accepts the first reply for both requests.
TEST_F(LeasesTest, the_reply_to_an_older_request_is_current_for_a_newer_one) {
  const auto get_mode = [](FileSystem* fs, InodeId inode, std::optional<u16>* first) -> Task<void> {
    const Result<Inode> found = co_await fs->get_attributes(inode).result();
    if (found && !*first) *first = found->mode;
  };
  const InodeId file = create(b, "file").inode.id;
  std::optional<u16> first;
  runtime::Scope scope(a.node.executor());
  cluster.answers_after[meta::GetAttributes::kKind] = 300ms;
  scope.spawn(get_mode(a.fs.get(), file, &first));
  cluster.world.run_for(100ms);
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(file, {.mode = 0600})));
  ASSERT_FALSE(first);
  scope.spawn(get_mode(a.fs.get(), file, &first));
  cluster.world.run_for(2s);
  EXPECT_EQ(first, 0600);
}

TEST_F(LeasesTest, an_older_reply_does_not_weaken_a_write_lease) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, writing());
  ASSERT_TRUE(write(b, there, 0, "x").has_value());  // a has no lease from which it could answer
  cluster.next_answer_after = 300ms;
  runtime::Scope scope(a.node.executor());
  bool answered = false;
  scope.spawn([](SharedCluster::Client* at, InodeId inode, bool* done) -> runtime::Task<void> {
    (void)co_await at->fs->get_attributes(inode).result();
    *done = true;
  }(&a, file.inode.id, &answered));
  cluster.world.run_for(100ms);
  ASSERT_FALSE(answered);
  ASSERT_TRUE(write(a, file.handle, 0, "yz").has_value());
  ASSERT_FALSE(answered);
  ASSERT_TRUE(cluster.world.run_until([&] { return answered; }, 1s));
  EXPECT_EQ(size_of(b, file.inode.id), 2u);
  EXPECT_EQ(read(b, there), "yz");
}

// The kernel would fill the gap between the two with zeros.
TEST_F(LeasesTest, a_read_does_not_end_before_a_size_that_was_told_meanwhile) {
  const Opened file = create(b, "log");
  ASSERT_TRUE(write(b, file.handle, 0, "one").has_value());
  const HandleId here = open(a, file.inode.id, reading());
  cluster.next_answer_after = 300ms;  // that with the extents
  runtime::Scope scope(a.node.executor());
  u64 got = 0;
  scope.spawn([](SharedCluster::Client* at, HandleId handle, u64* bytes) -> runtime::Task<void> {
    const Result<ReadResult> done = co_await at->fs->read(handle, 0, 4096).result();
    if (done) *bytes = done->size();
  }(&a, here, &got));
  cluster.world.run_for(100ms);
  ASSERT_TRUE(write(b, file.handle, 3, "two").has_value());
  ASSERT_EQ(size_of(a, file.inode.id), 6u);
  ASSERT_EQ(got, 0u);
  cluster.world.run_for(1s);
  EXPECT_EQ(got, 6u);
}

TEST_F(LeasesTest, appends_of_two_are_both_there) {
  const Opened file = create(a, "log");
  const HandleId there = open(b, file.inode.id, writing());
  std::string expected;
  for (int i = 0; i < 20; ++i) {
    const std::string line = "line " + std::to_string(i) + "\n";
    expected += line;
    auto& at = i % 2 == 0 ? a : b;
    ASSERT_TRUE(
        cluster
            .run(at, at.fs->write(i % 2 == 0 ? file.handle : there, 0, Buffer::copy_of(as_bytes(line)), true))
            .has_value());
  }
  EXPECT_EQ(read(a, file.handle), expected);
  EXPECT_EQ(read(b, there), expected);
}

// A change may wait for the commit only while no other client can look at the file.
TEST_F(LeasesTest, changes_of_attributes_that_wait_for_a_commit_are_seen_at_once) {
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "bytes").has_value());
  const auto set_mode = [&](u16 mode) {
    AttributeChange change;
    change.mode = mode;
    ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, change)).has_value());
  };
  const auto seen_by_b = [&] { return cluster.run(b, b.fs->get_attributes(file.inode.id))->mode & 0777; };
  const u64 before = cluster.requests;
  set_mode(0600);
  EXPECT_EQ(cluster.requests, before);  // the change waits
  EXPECT_EQ(seen_by_b(), 0600);         // the recall of the lease commits the change
  set_mode(0640);                       // a has only a read lease now, which it shares with b
  EXPECT_EQ(seen_by_b(), 0640);
  ASSERT_TRUE(write(a, file.handle, 0, "BYTES").has_value());
  set_mode(0604);
  a.node.pause(60s);
  EXPECT_EQ(seen_by_b(), 0640);  // a is fenced and loses its change together with its bytes
  cluster.world.run_for(70s);
  EXPECT_FALSE(cluster.run(a, a.fs->fsync(file.handle)).has_value());
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(file.inode.id))->mode & 0777, 0640);
}

// A file without a name that another client has open too: that client sees all writes, even after the writer
// has closed the file.
TEST_F(LeasesTest, a_file_without_a_name_is_one_file_too) {
  const Opened file = create(a, "f");
  const HandleId there = open(b, file.inode.id, reading());
  ASSERT_TRUE(cluster.run(a, a.fs->unlink(meta::kRootInode, "f", {})).has_value());
  ASSERT_TRUE(write(a, file.handle, 0, "one").has_value());
  EXPECT_EQ(read(b, there), "one");
  ASSERT_TRUE(write(a, file.handle, 0, "two").has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  EXPECT_EQ(read(b, there), "two");
}

// B opens the file with a lease, without one, or during the unlink, and at different times relative to the
// messages that say what it has open.
TEST_F(LeasesTest, what_another_unlinks_lives_until_it_is_closed) {
  cluster.world.run_for(40s);  // from now on, leaders purge orphans
  for (int i = 0; i < 12; ++i) {
    const std::string name = "f" + std::to_string(i);
    const Opened file = create(a, name);
    ASSERT_TRUE(write(a, file.handle, 0, name).has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
    cluster.world.run_for(1700ms);
    const HandleId there = open(b, file.inode.id, reading());
    // This takes away b's lease.
    if (i % 3 == 1) ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, {})).has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->unlink(meta::kRootInode, name, {})).has_value());
    cluster.world.run_for(4s);
    EXPECT_EQ(read(b, there), name);
    if (i % 4 == 3) {
      cluster.lead(1 - cluster.leader);
      cluster.world.run_for(50s);
      EXPECT_EQ(read(b, there), name) << "after a change of leaders";
    }
    ASSERT_TRUE(cluster.run(b, b.fs->release(there)).has_value());
    cluster.world.run_for(80s);
    EXPECT_EQ(cluster.run(b, b.fs->usage())->inodes_used, 1u);
  }
}

#ifdef CLAUDEFS_MUTANTS
TEST_F(LeasesTest, what_is_open_and_not_told_is_noticed) {
  cluster.world.run_for(40s);
  const Opened file = create(a, "f");
  ASSERT_TRUE(write(a, file.handle, 0, "text").has_value());
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  ASSERT_TRUE(Mutant::select("open_file_not_told"));
  const HandleId there = open(b, file.inode.id, reading());
  ASSERT_TRUE(cluster.run(a, a.fs->unlink(meta::kRootInode, "f", {})).has_value());
  cluster.world.run_for(4s);
  EXPECT_NE(read(b, there), "text");
  Mutant::select("");
}
#endif

TEST_F(LeasesTest, an_open_that_meets_the_unlink_of_another_fails_or_reads) {
  cluster.world.run_for(40s);
  int opened = 0;
  for (int i = 0; i < 40; ++i) {
    const std::string name = "f" + std::to_string(i);
    const Opened file = create(a, name);
    ASSERT_TRUE(write(a, file.handle, 0, name).has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
    if (i % 2 == 0) EXPECT_EQ(size_of(b, file.inode.id), name.size());  // gives b a lease
    auto got = std::make_shared<std::optional<Result<Opened>>>();
    runtime::Scope scope(b.node.executor());
    scope.spawn([](SharedCluster::Client* at, InodeId inode, runtime::Duration after,
                   decltype(got) out) -> Task<void> {
      co_await at->node.executor().sleep(after);
      out->emplace(co_await at->fs->open(inode, reading()).result());
    }(&b, file.inode.id, runtime::Duration(i * 50'000), got));
    ASSERT_TRUE(cluster.run(a, a.fs->unlink(meta::kRootInode, name, {})).has_value());
    ASSERT_TRUE(cluster.world.run_until([&] { return got->has_value(); }, 60s));
    cluster.world.run_for(5s);
    if (!(*got)->has_value()) continue;
    ++opened;
    EXPECT_EQ(read(b, (**got)->handle), name) << i;
    ASSERT_TRUE(cluster.run(b, b.fs->release((**got)->handle)).has_value());
  }
  EXPECT_GT(opened, 10);
}

// The request has left when the file is opened, so it does not say that the file is open.
TEST_F(LeasesTest, what_is_opened_during_an_own_removal_lives_until_it_is_closed) {
  cluster.world.run_for(40s);
  for (const bool by_rename : {false, true}) {
    const Opened file = create(a, "f");
    ASSERT_TRUE(write(a, file.handle, 0, "text").has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
    ASSERT_TRUE(cluster.run(a, a.fs->release(create(a, "g").handle)).has_value());
    EXPECT_EQ(size_of(b, file.inode.id), 4u);  // gives b a lease
    ASSERT_TRUE(cluster.run(b, b.fs->lookup(meta::kRootInode, "f")).has_value());
    cluster.world.run_for(1s);
    runtime::Scope scope(b.node.executor());
    scope.spawn([](Task<Result<void>> removal) -> Task<void> {
      EXPECT_TRUE((co_await std::move(removal)).has_value());
    }(by_rename ? b.fs->rename({meta::kRootInode, "g", meta::kRootInode, "f"})
                : b.fs->unlink(meta::kRootInode, "f", {})));
    const HandleId handle = open(b, file.inode.id, reading());
    ASSERT_EQ(scope.running(), 1u);
    cluster.world.run_for(9s);  // so that no periodic report follows the next open soon
    EXPECT_EQ(read(b, handle), "text") << by_rename;
    ASSERT_TRUE(cluster.run(b, b.fs->release(handle)).has_value());
    (void)cluster.run(a, a.fs->unlink(meta::kRootInode, "g", {}));
  }
}

}  // namespace
}  // namespace claudefs::client::testing
