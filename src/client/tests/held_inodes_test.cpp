// Goal: a client that is alone in a directory need not wait for the servers, and nobody can tell, except by
// its speed and by what is gone when it dies. Method: two clients of one simulated cluster, of which one
// holds what it uses.
#include <algorithm>

#include "client/tests/held_fixture.h"
#include "meta/acl.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

TEST_F(HeldInodesTest, who_fills_a_new_directory_sends_few_messages) {
  const InodeId directory = make_directory("d");
  write_file(a, directory, "first", "1");
  const u64 before = cluster.requests;
  const std::size_t log = cluster.log.size();
  for (int i = 0; i < 200; ++i) write_file(a, directory, fmt::format("f{}", i), fmt::format("content {}", i));
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_LT(cluster.requests - before, 20u);
  EXPECT_LT(cluster.log.size() - log, 20u);
  EXPECT_EQ(a.fs->changes().made, a.fs->changes().durable);
  EXPECT_GE(a.fs->changes().made, 400u);
}

TEST_F(HeldInodesTest, who_removes_an_older_tree_waits_for_no_commit_in_each_directory) {
  std::vector<InodeId> directories;
  for (int d = 0; d < 20; ++d) {
    directories.push_back(cluster.run(b, b.fs->make_directory(node(fmt::format("d{}", d))))->id);
    for (int i = 0; i < 8; ++i) write_file(b, directories.back(), fmt::format("f{}", i), "old");
  }
  std::size_t waited = 0;
  for (const InodeId directory : directories)
    for (const std::string& name : names_in(a, directory)) {
      const u64 steps = a.fs->changes().made;
      EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, name, {})).has_value());
      if (a.fs->changes().made == steps) ++waited;
    }
  EXPECT_LE(waited, 2u);
  for (const InodeId directory : directories) EXPECT_TRUE(names_in(b, directory).empty());
}

TEST_F(HeldInodesTest, others_see_all_that_was_answered) {
  const InodeId directory = make_directory("d");
  for (int i = 0; i < 20; ++i)
    write_file(a, directory, fmt::format("f{:02}", i), fmt::format("content {}", i));
  EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "f03", {})).has_value());
  RenameRequest rename;
  rename.old_parent = rename.new_parent = directory;
  rename.old_name = "f04";
  rename.new_name = "f05";
  EXPECT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  EXPECT_GT(a.fs->changes().made, a.fs->changes().durable);
  EXPECT_EQ(content_of(b, directory, "f19"), "content 19");
  EXPECT_EQ(content_of(b, directory, "f05"), "content 4");
  EXPECT_EQ(cluster.run(b, b.fs->lookup(directory, "f03")).error().code, Errc::not_found);
  EXPECT_EQ(names_in(b, directory).size(), 18u);
}

// Union file systems put it where a lower layer's name must not show.
TEST_F(HeldInodesTest, a_whiteout_is_seen_at_once) {
  const InodeId directory = make_directory("d");
  write_file(a, directory, "old", "1");
  write_file(a, directory, "more", "2");
  RenameRequest rename;
  rename.old_parent = rename.new_parent = directory;
  rename.old_name = "old";
  rename.new_name = "new";
  rename.whiteout = true;
  EXPECT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  for (SharedCluster::Client* client : {&a, &b}) {
    const auto left = cluster.run(*client, client->fs->lookup(directory, "old"));
    ASSERT_TRUE(left.has_value()) << left.error().to_string();
    EXPECT_EQ(left->type, FileType::character_device);
    EXPECT_TRUE(cluster.run(*client, client->fs->get_attributes(left->id)).has_value());
    EXPECT_EQ(content_of(*client, directory, "new"), "1");
  }
}

TEST_F(HeldInodesTest, what_others_change_is_seen_here) {
  const InodeId directory = make_directory("d");
  write_file(a, directory, "mine", "a");
  write_file(b, directory, "yours", "b");
  EXPECT_EQ(content_of(a, directory, "yours"), "b");
  write_file(a, directory, "more", "a");
  EXPECT_EQ(create(b, directory, "more").error().code, Errc::exists);
  EXPECT_EQ(create(a, directory, "yours").error().code, Errc::exists);
  EXPECT_TRUE(cluster.run(b, b.fs->unlink(directory, "mine", {})).has_value());
  EXPECT_EQ(cluster.run(a, a.fs->lookup(directory, "mine")).error().code, Errc::not_found);
  EXPECT_EQ(names_in(a, directory), names_in(b, directory));
}

// Its attributes are those of the shard: times, sizes, links.
TEST_F(HeldInodesTest, answers_are_those_of_the_servers) {
  const InodeId directory = make_directory("d");
  for (int i = 0; i < 5; ++i) write_file(a, directory, fmt::format("f{}", i), std::string(100 * i, 'x'));
  AttributeChange change;
  change.mode = 0600;
  const Inode file = *cluster.run(a, a.fs->lookup(directory, "f3"));
  EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file.id, change)).has_value());
  EXPECT_TRUE(cluster
                  .run(a, a.fs->set_xattr(file.id, "user.x", Buffer::copy_of(std::string_view("y")),
                                          meta::XattrMode::set))
                  .has_value());
  std::vector<Inode> here, there;
  for (const InodeId inode : {directory, file.id})
    here.push_back(*cluster.run(a, a.fs->get_attributes(inode)));
  EXPECT_GT(a.fs->changes().made, a.fs->changes().durable);
  for (const InodeId inode : {directory, file.id})
    there.push_back(*cluster.run(b, b.fs->get_attributes(inode)));
  EXPECT_EQ(here, there);
  EXPECT_EQ(there[0].size, 5u);
  EXPECT_EQ(there[1].mode, 0600);
}

TEST_F(HeldInodesTest, a_wrong_pin_is_refused_and_nothing_is_lost) {
  const InodeId directory = make_directory("d");
  const InodeId file = create(a, directory, "f")->inode.id;
  const auto set = cluster.run(
      a, a.fs->set_xattr(file, "user.claudefs.pin", Buffer::copy_of("yes"), meta::XattrMode::set));
  EXPECT_EQ(set ? Errc::ok : set.error().code, Errc::invalid_argument);
  EXPECT_EQ(names_in(b, directory).size(), 1u);
}

TEST_F(HeldInodesTest, a_directory_made_inside_keeps_the_rest_held) {
  const InodeId directory = make_directory("d");
  write_file(a, directory, "before", "1");
  const auto inner = cluster.run(a, a.fs->make_directory(in(directory, "inner")));
  ASSERT_TRUE(inner.has_value());
  const u64 made = a.fs->changes().made;
  write_file(a, directory, "after", "2");
  write_file(a, inner->id, "deep", "3");
  EXPECT_GE(a.fs->changes().made, made + 4);
  EXPECT_EQ(create(a, directory, "inner").error().code, Errc::exists);
  EXPECT_EQ(names_in(b, directory), (std::vector<std::string>{"after", "before", "inner"}));
  EXPECT_EQ(content_of(b, inner->id, "deep"), "3");
}

TEST_F(HeldInodesTest, a_tree_is_made_and_removed_without_waiting) {
  const InodeId top = make_directory("top");
  write_file(a, top, "first", "1");
  const std::size_t log = cluster.log.size();
  std::vector<InodeId> directories;
  for (int i = 0; i < 10; ++i) {
    const auto made = cluster.run(a, a.fs->make_directory(in(top, fmt::format("d{}", i))));
    ASSERT_TRUE(made.has_value());
    directories.push_back(made->id);
    for (int j = 0; j < 5; ++j) write_file(a, made->id, fmt::format("f{}", j), "content");
  }
  RenameRequest rename;
  rename.old_parent = directories[0];
  rename.new_parent = directories[1];
  rename.old_name = "f0";
  rename.new_name = "moved";
  EXPECT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  EXPECT_EQ(cluster.run(a, a.fs->remove_directory(top, "d3", {})).error().code, Errc::not_empty);
  for (int j = 0; j < 5; ++j)
    EXPECT_TRUE(cluster.run(a, a.fs->unlink(directories[3], fmt::format("f{}", j), {})).has_value());
  EXPECT_TRUE(cluster.run(a, a.fs->remove_directory(top, "d3", {})).has_value());
  EXPECT_LT(cluster.log.size() - log, 10u);
  EXPECT_EQ(names_in(b, top).size(), 10u);
  EXPECT_EQ(names_in(b, directories[0]).size(), 4u);
  EXPECT_EQ(content_of(b, directories[1], "moved"), "content");
  EXPECT_EQ(cluster.run(b, b.fs->resolve("top/d7/f4"))->size, 7u);
}

// A database locks its file several times for each transaction.
TEST_F(HeldInodesTest, a_program_that_would_wait_for_a_free_lock_sends_no_message) {
  const InodeId file = create(a, meta::kRootInode, "db")->inode.id;
  const HandleId here = cluster.run(a, a.fs->open(file, writing()))->handle;
  const HandleId there = cluster.run(b, b.fs->open(file, writing()))->handle;
  Lock lock;
  lock.owner = 1;
  lock.exclusive = true;
  Never wait;
  const auto take = [&] {
    EXPECT_EQ(*cluster.run(a, a.fs->wait_for_lock(here, lock, wait)), LockOutcome::held);
  };
  const u64 before = cluster.requests;
  for (int i = 0; i < 100; ++i) {
    take();
    EXPECT_TRUE(cluster.run(a, a.fs->unlock(here, lock)).has_value());
  }
  EXPECT_LT(cluster.requests - before, 20u);

  take();
  std::optional<Result<LockOutcome>> outcome;
  runtime::Scope scope(b.node.executor());
  scope.spawn([](FileSystem* fs, HandleId handle, Lock wanted, LockWait* how,
                 std::optional<Result<LockOutcome>>* out) -> Task<void> {
    out->emplace(co_await fs->wait_for_lock(handle, wanted, *how).result());
  }(b.fs.get(), there, lock, &wait, &outcome));
  cluster.world.run_for(3300ms);
  EXPECT_FALSE(outcome.has_value());
  EXPECT_TRUE(cluster.run(a, a.fs->unlock(here, lock)).has_value());
  ASSERT_TRUE(cluster.world.run_until([&] { return outcome.has_value(); }, 300ms));
  EXPECT_EQ(**outcome, LockOutcome::held);
}

TEST_F(HeldInodesTest, a_file_that_is_read_backwards_costs_few_questions) {
  constexpr u64 kWrites = 2000, kApart = 8192;
  const Opened made = *create(a, meta::kRootInode, "sparse");
  for (u64 i = 0; i < kWrites; ++i)
    ASSERT_TRUE(cluster.run(a, a.fs->write(made.handle, i * kApart, Buffer::copy_of(std::to_string(i)))));
  ASSERT_TRUE(cluster.run(a, a.fs->release(made.handle)));
  const HandleId there = cluster.run(b, b.fs->open(made.inode.id, reading()))->handle;
  const u64 before = cluster.requests;
  for (u64 i = kWrites; i-- != 0;) {
    const auto got = cluster.run(b, b.fs->read(there, i * kApart, std::to_string(i).size()));
    ASSERT_TRUE(got.has_value());
    ASSERT_EQ(Buffer::join(got->pieces).text(), std::to_string(i));
  }
  EXPECT_LT(cluster.requests - before, 20u);
}

TEST_F(HeldInodesTest, locks_that_nobody_else_wants_cost_no_message) {
  const InodeId file = create(a, meta::kRootInode, "db")->inode.id;
  const HandleId here = cluster.run(a, a.fs->open(file, writing()))->handle;
  const HandleId there = cluster.run(b, b.fs->open(file, writing()))->handle;
  Lock lock;
  lock.owner = 1;
  lock.exclusive = true;
  const auto lock_and_unlock = [&] {
    EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(here, lock)));
    EXPECT_TRUE(cluster.run(a, a.fs->unlock(here, lock)).has_value());
  };
  lock_and_unlock();
  lock_and_unlock();
  const u64 before = cluster.requests;
  for (int i = 0; i < 100; ++i) lock_and_unlock();
  EXPECT_LT(cluster.requests - before, 10u);
  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(here, lock)));
  Lock other = lock;
  other.owner = 2;
  EXPECT_FALSE(*cluster.run(a, a.fs->set_lock(here, other)));  // another program of the same client
  EXPECT_FALSE(*cluster.run(b, b.fs->set_lock(there, other)));
  const auto in_the_way = cluster.run(b, b.fs->test_lock(there, other));
  ASSERT_TRUE(in_the_way.has_value() && in_the_way->has_value());
  EXPECT_TRUE((*in_the_way)->exclusive);
  EXPECT_TRUE(cluster.run(a, a.fs->unlock(here, lock)).has_value());
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, other)));
  EXPECT_FALSE(*cluster.run(a, a.fs->set_lock(here, lock)));
}

TEST_F(HeldInodesTest, a_transaction_of_a_database_costs_its_commit_only) {
  const HandleId file = create(a, meta::kRootInode, "db")->handle;
  Lock lock;
  lock.owner = 1;
  lock.exclusive = true;
  const auto transaction = [&](int number) {
    const std::string page(4096, static_cast<char>('a' + number));
    EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(file, lock)));
    EXPECT_TRUE(cluster.run(a, a.fs->write(file, 0, Buffer::copy_of(page))).has_value());
    EXPECT_TRUE(cluster.run(a, a.fs->fsync(file)).has_value());
    EXPECT_EQ(cluster.run(a, a.fs->read(file, 24, 16))->pieces.at(0).text(), page.substr(24, 16));
    EXPECT_TRUE(cluster.run(a, a.fs->unlock(file, lock)).has_value());
  };
  for (int i = 0; i < 4; ++i) transaction(i);
  const u64 before = cluster.requests;
  for (int i = 4; i < 24; ++i) transaction(i);
  EXPECT_LE(cluster.requests - before, 2u * 20 + 2);  // its locks go as steps before the commit
  EXPECT_EQ(content_of(b, meta::kRootInode, "db"), std::string(4096, 'a' + 23));
}

TEST_F(HeldInodesTest, what_was_just_made_is_listed_and_read_without_a_message) {
  const InodeId directory = make_directory("d");
  for (int i = 0; i < 20; ++i)
    write_file(a, directory, fmt::format("f{:02}", i), fmt::format("content {}", i));
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "f03", {})).has_value());
  const u64 before = cluster.requests;
  const std::vector<std::string> here = names_in(a, directory);
  EXPECT_EQ(content_of(a, directory, "f07"), "content 7");
  EXPECT_EQ(cluster.requests, before);
  EXPECT_EQ(here.size(), 19u);
  EXPECT_EQ(names_in(b, directory), here);
}

TEST_F(HeldInodesTest, closed_files_wait_for_each_other_unless_somebody_waits_for_them) {
  const InodeId directory = make_directory("d");
  write_file(a, directory, "first", "1");
  const std::string large(100'000, 'x');
  const auto time_of_fsync = [&](runtime::Duration after) {
    write_file(a, directory, fmt::format("f{}", after.count()), large);
    cluster.world.run_for(after);
    const runtime::Instant began = a.node.now();
    EXPECT_TRUE(fsync_directory(a, directory));
    return a.node.now() - began;
  };
  EXPECT_TRUE(fsync_directory(a, directory));
  const runtime::Duration with_content_stored = time_of_fsync(30ms);
  EXPECT_LT(time_of_fsync(0ms), with_content_stored + 8ms);
}

TEST_F(HeldInodesTest, questions_about_other_directories_do_not_wait_for_steps) {
  const InodeId outer = make_directory("outer");
  write_file(a, outer, "first", "1");
  const InodeId inner = cluster.run(a, a.fs->make_directory(in(outer, "inner")))->id;
  write_file(b, outer, "theirs", "2");  // from now on the servers answer for the outer one
  write_file(a, inner, "one", "1");
  write_file(a, inner, "two", "2");
  const HandleId handle = *cluster.run(a, a.fs->open_directory(outer));
  const auto page = cluster.run(a, a.fs->read_directory(handle, 0, true));
  EXPECT_GT(a.fs->changes().made, a.fs->changes().durable);
  ASSERT_EQ(page->entries.size(), 3u);
  for (const DirectoryEntry& entry : page->entries)
    EXPECT_TRUE(entry.inode != inner || !entry.attributes || entry.attributes->size == 2);
  EXPECT_EQ(cluster.run(a, a.fs->lookup(outer, "inner"))->size, 2u);
  a.fs->release_directory(handle);
}

TEST_F(HeldInodesTest, a_lock_that_another_client_has_stays_with_the_servers) {
  const InodeId file = create(a, meta::kRootInode, "db")->inode.id;
  const HandleId here = cluster.run(a, a.fs->open(file, writing()))->handle;
  const HandleId there = cluster.run(b, b.fs->open(file, writing()))->handle;
  Lock first, last;  // of two programs, on two parts of the file
  first.exclusive = last.exclusive = true;
  first.owner = last.owner = 1;
  first.end = 9;
  last.start = 10;
  EXPECT_TRUE(*cluster.run(b, b.fs->set_lock(there, first)));
  for (int i = 0; i < 5; ++i) {
    cluster.world.run_for(3s);
    EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(here, last)));
    EXPECT_FALSE(*cluster.run(a, a.fs->set_lock(here, first)));
    EXPECT_TRUE(cluster.run(a, a.fs->unlock(here, last)).has_value());
  }
  EXPECT_TRUE(cluster.run(b, b.fs->unlock(there, first)).has_value());
  EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(here, first)));
  EXPECT_FALSE(*cluster.run(b, b.fs->set_lock(there, first)));
}

// Each of them would have to take the directory from the other for every change.
TEST_F(HeldInodesTest, a_directory_that_two_clients_change_is_left_to_the_servers) {
  SharedCluster::Client& c = cluster.add_client("c", fast());
  const InodeId directory = make_directory("d");
  const auto take_turns = [&](int turns) {
    const u64 before = a.fs->changes().made + c.fs->changes().made;
    for (int i = 0; i < turns; ++i) {
      static int number = 0;
      EXPECT_TRUE(create(a, directory, fmt::format("f{}", ++number)).has_value());
      EXPECT_TRUE(create(c, directory, fmt::format("f{}", ++number)).has_value());
      cluster.world.run_for(100ms);
    }
    return a.fs->changes().made + c.fs->changes().made - before;
  };
  take_turns(50);
  EXPECT_LT(take_turns(200), 30u);
}

TEST_F(HeldInodesTest, what_an_older_directory_has_is_learnt_first) {
  const InodeId directory = make_directory("d");
  for (int i = 0; i < 30; ++i) write_file(b, directory, fmt::format("old{}", i), "old");
  write_file(a, directory, "one", "1");
  const u64 made = a.fs->changes().made;
  write_file(a, directory, "two", "2");
  EXPECT_GT(a.fs->changes().made, made);
  EXPECT_EQ(create(a, directory, "old7").error().code, Errc::exists);
  EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, "old7", {})).has_value());
  EXPECT_EQ(names_in(b, directory).size(), 31u);
}

TEST_F(HeldInodesTest, who_empties_an_older_directory_gets_its_files_together) {
  const InodeId directory = make_directory("d");
  constexpr int kFiles = 200;
  for (int i = 0; i < kFiles; ++i) write_file(b, directory, fmt::format("f{}", i), "b");
  const InodeId open_at_b = cluster.run(b, b.fs->lookup(directory, "f7"))->id;
  const HandleId handle = cluster.run(b, b.fs->open(open_at_b, reading()))->handle;
  cluster.world.run_for(10s);
  const std::vector<std::string> names = names_in(a, directory);
  const u64 before = cluster.requests;
  for (const std::string& name : names)
    EXPECT_TRUE(cluster.run(a, a.fs->unlink(directory, name, {})).has_value()) << name;
  EXPECT_LT(cluster.requests - before, 60u);
  EXPECT_TRUE(names_in(b, directory).empty());
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(open_at_b))->nlink, 0u);
  (void)cluster.run(b, b.fs->release(handle));
}

// As cp -a does with each directory.
TEST_F(HeldInodesTest, lists_that_say_only_the_mode_cost_no_commit) {
  using meta::Acl;
  const InodeId top = make_directory("d");
  write_file(a, top, "first", "1");
  const Acl mode = *Acl::of(
      {{Acl::kOwner, 7, Acl::kNoId}, {Acl::kOwnerGroup, 5, Acl::kNoId}, {Acl::kOther, 0, Acl::kNoId}});
  const std::size_t log = cluster.log.size();
  InodeId last{};
  for (int i = 0; i < 30; ++i) {
    last = cluster.run(a, a.fs->make_directory(in(top, fmt::format("d{}", i))))->id;
    auto set = a.fs->set_xattr(last, std::string(meta::kAccessAcl), Buffer::copy_of(mode.format()),
                               meta::XattrMode::set, {});
    EXPECT_TRUE(cluster.run(a, std::move(set)).has_value());
    EXPECT_TRUE(cluster.run(a, a.fs->remove_xattr(last, std::string(meta::kDefaultAcl), {})).has_value());
  }
  EXPECT_LT(cluster.log.size() - log, 10u);
  EXPECT_EQ(cluster.run(b, b.fs->lookup(top, "d29")).value().mode, 0750);
  EXPECT_TRUE(cluster.run(b, b.fs->list_xattrs(last, {})).value().empty());
}

TEST_F(HeldInodesTest, a_tree_of_small_directories_leaves_its_shard_only_now_and_then) {
  const InodeId top = make_directory("d");
  for (int i = 0; i < 16'500; ++i) write_file(a, top, fmt::format("f{}", i), "");
  const auto made_by_servers = [&](int from, int to) {
    const u64 before = a.fs->changes().made;
    for (int i = from; i < to; ++i)
      EXPECT_TRUE(cluster.run(a, a.fs->make_directory(in(top, fmt::format("d{}", i)))).has_value());
    return static_cast<u64>(to - from) - (a.fs->changes().made - before);
  };
  EXPECT_EQ(made_by_servers(0, 100), 64u);
  EXPECT_EQ(made_by_servers(100, 1100), 4u);
}

TEST_F(HeldInodesTest, the_directories_of_a_parallel_job_are_placed_by_the_servers) {
  const InodeId top = make_directory("d");
  write_file(a, top, "first", "");
  const auto made_by_servers = [&](const std::string& prefix, u32 threads) {
    const u64 before = a.fs->changes().made;
    for (u32 i = 0; i < 16; ++i) {
      NewNode directory = in(top, fmt::format("{}{}", prefix, i));
      directory.thread = 100 + i % threads;
      EXPECT_TRUE(cluster.run(a, a.fs->make_directory(directory)).has_value());
    }
    return 16 - (a.fs->changes().made - before);
  };
  EXPECT_EQ(made_by_servers("alone", 1), 0u);
  EXPECT_EQ(made_by_servers("rank", 16), 14u);
  EXPECT_EQ(made_by_servers("again", 16), 0u);

  cluster.world.run_for(10s);
  NewNode later = in(top, "later");
  later.thread = 200;
  const u64 before = a.fs->changes().made;
  EXPECT_TRUE(cluster.run(a, a.fs->make_directory(later)).has_value());
  EXPECT_EQ(a.fs->changes().made, before + 1) << "a later command counts as a part of the job";
}

TEST_F(HeldInodesTest, a_small_file_is_copied_without_a_commit) {
  const InodeId directory = make_directory("d");
  const std::string content(20'000, 'x');
  write_file(a, directory, "source", content);
  EXPECT_TRUE(fsync_directory(a, directory));
  CopyRequest copy;
  copy.from =
      cluster.run(a, a.fs->open(cluster.run(a, a.fs->lookup(directory, "source"))->id, reading()))->handle;
  copy.to = create(a, directory, "copy")->handle;
  copy.length = 1_MiB;
  const std::size_t log = cluster.log.size();
  EXPECT_EQ(*cluster.run(a, a.fs->copy_range(copy)), content.size());
  EXPECT_EQ(cluster.log.size(), log);
  EXPECT_EQ(content_of(a, directory, "copy"), content);
}

TEST_F(HeldInodesTest, changing_the_attributes_of_many_files_costs_no_commit_each) {
  const InodeId directory = make_directory("d");
  std::vector<InodeId> files;
  for (int i = 0; i < 30; ++i) {
    write_file(b, directory, fmt::format("f{}", i), "b");
    files.push_back(cluster.run(b, b.fs->lookup(directory, fmt::format("f{}", i)))->id);
  }
  cluster.world.run_for(10s);
  const u64 made = a.fs->changes().made;
  for (const InodeId file : files) {
    AttributeChange change;
    change.mode = 0600;
    EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(file, change)).has_value());
  }
  EXPECT_GE(a.fs->changes().made - made, 25u);
  for (const InodeId file : files) EXPECT_EQ(cluster.run(b, b.fs->get_attributes(file))->mode & 07777, 0600u);
}

TEST_F(HeldInodesTest, a_new_leader_gets_each_change_once) {
  const InodeId directory = make_directory("d");
  for (int i = 0; i < 10; ++i) write_file(a, directory, fmt::format("a{}", i), "a");
  cluster.next_answer_after = 1s;  // the batch is applied, and its answer comes too late
  cluster.world.run_for(60ms);
  cluster.lead(1);
  for (int i = 0; i < 10; ++i) write_file(a, directory, fmt::format("b{}", i), "b");
  EXPECT_TRUE(fsync_directory(a, directory));
  EXPECT_EQ(names_in(b, directory).size(), 20u);
}

TEST_F(HeldInodesTest, a_mount_without_the_option_follows_its_volume) {
  const auto set = [&](NameSync names) {
    meta::PolicyChange change;
    change.names = names;
    const auto done = cluster.run(b, b.fs->set_volume(meta::kDefaultVolumeName, change));
    EXPECT_TRUE(done.has_value()) << done.error().to_string();
  };
  Options always_sync;
  always_sync.names = NameSync::sync;
  SharedCluster::Client& c = cluster.add_client("c");
  SharedCluster::Client& d = cluster.add_client("d", always_sync);
  const InodeId of_c = cluster.run(c, c.fs->make_directory(node("c")))->id;
  const InodeId of_d = cluster.run(d, d.fs->make_directory(node("d")))->id;
  std::size_t files = 0;
  const auto write_some = [&] {
    for (int i = 0; i < 20; ++i, ++files) {
      write_file(d, of_d, fmt::format("f{}", files), "d");
      write_file(c, of_c, fmt::format("f{}", files), "c");
    }
  };
  write_some();
  EXPECT_EQ(c.fs->changes().made, 0u);
  for (int round = 0; round < 2; ++round) {
    set(NameSync::fast);
    cluster.world.run_for(3s);
    const u64 before = c.fs->changes().made;
    write_some();
    EXPECT_GT(c.fs->changes().made, before);
    EXPECT_GT(c.fs->changes().made, c.fs->changes().durable);
    EXPECT_EQ(create(c, of_c, "f0").error().code, Errc::exists);

    // The first file that the servers make again comes behind all steps.
    set(NameSync::sync);
    for (u64 made = before; c.fs->changes().made != made; ++files) {
      ASSERT_LT(files, 2000u);
      cluster.world.run_for(10ms);
      made = c.fs->changes().made;
      write_file(c, of_c, fmt::format("f{}", files), "c");
    }
    EXPECT_EQ(c.fs->changes().made, c.fs->changes().durable);
    const u64 last = c.fs->changes().made;
    write_some();
    EXPECT_EQ(c.fs->changes().made, last);
  }
  EXPECT_EQ(d.fs->changes().made, 0u);
  EXPECT_EQ(cluster.run(c, c.fs->get_attributes(of_c))->size, files);
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(of_c))->size, files);
}

TEST_F(HeldInodesTest, a_client_that_dies_loses_the_end_only) {
  const InodeId directory = make_directory("d");
  for (int i = 0; i < 10; ++i) write_file(a, directory, fmt::format("f{}", i), "a");
  EXPECT_TRUE(fsync_directory(a, directory));
  for (int i = 10; i < 20; ++i) write_file(a, directory, fmt::format("f{}", i), "a");
  a.node.pause(1h);
  const std::vector<std::string> left = names_in(b, directory);
  EXPECT_GE(left.size(), 10u);
  for (std::size_t i = 0; i < left.size(); ++i)
    EXPECT_TRUE(std::ranges::find(left, fmt::format("f{}", i)) != left.end()) << i;
}

TEST_F(HeldInodesTest, only_very_many_locks_take_a_file_from_its_other_readers) {
  write_file(b, meta::kRootInode, "data", std::string(100_KiB, 'x'));
  const InodeId file = cluster.run(a, a.fs->lookup(meta::kRootInode, "data"))->id;
  const HandleId handle = cluster.run(a, a.fs->open(file, reading()))->handle;
  const auto requests_to_lock = [&](int times) {
    Lock lock;
    lock.exclusive = false;
    cluster.requests = 0;
    for (int i = 0; i < times; ++i) {
      EXPECT_TRUE(*cluster.run(a, a.fs->set_lock(handle, lock)));
      EXPECT_TRUE(cluster.run(a, a.fs->unlock(handle, lock)).has_value());
    }
    const u64 requests = cluster.requests;
    cluster.world.run_for(3s);
    return requests;
  };
  const auto other_had_its_lease = [&] {
    cluster.requests = 0;
    EXPECT_TRUE(cluster.run(b, b.fs->get_attributes(file)).has_value());
    return cluster.requests == 0;
  };
  for (const int half : {64, 256}) {
    requests_to_lock(half);
    requests_to_lock(half);
    EXPECT_TRUE(other_had_its_lease());
    EXPECT_LT(requests_to_lock(100), 10u);
    EXPECT_FALSE(other_had_its_lease());
  }
}

TEST_F(HeldInodesTest, an_exchange_in_a_shared_directory_moves_a_held_one) {
  const InodeId shared = make_directory("shared");
  make_directory("outer");
  const InodeId held = cluster.run(a, a.fs->make_directory(in(shared, "held")))->id;
  for (const char* name : {"one", "two"}) write_file(a, held, name, "x");
  write_file(b, shared, "other", "x");
  RenameRequest rename;
  rename.old_parent = meta::kRootInode;
  rename.old_name = "outer";
  rename.new_parent = shared;
  rename.new_name = "held";
  rename.mode = meta::RenameMode::exchange;
  ASSERT_TRUE(cluster.run(a, a.fs->rename(rename)).has_value());
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(held))->parent, meta::kRootInode);
}

}  // namespace
}  // namespace claudefs::client::testing
