// Goal: the store is not searched for rows that are known to be missing, and no row that is there is taken
// for one of them.
#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <set>

#include "meta/detail/keys.h"
#include "meta/detail/stored_state.h"
#include "meta/names.h"
#include "meta/steps.h"
#include "meta/tests/one_shard.h"
#include "sim/run.h"
#include "store/kv_caches.h"

namespace claudefs::meta::testing {
namespace missing_rows_test {

cluster::RequestId request(u64 session, u64 sequence) { return {SessionId{session}, sequence, 0}; }

void install(OneShard& target, OneShard& source) {
  const auto snapshot = std::move(*source.machine->snapshot());
  ASSERT_TRUE(target.machine->begin_install());
  ASSERT_TRUE(target.machine->install(*snapshot->next()));
  sim::World world(1);
  ASSERT_TRUE(
      *sim::run(world, world.add_node("n1"), target.machine->finish_install(snapshot->index(), Term{1})));
}

// Makes a file in one request and removes it in the next. Then a copy of the first request must not make it
// again.
class Retry : public ::testing::Test {
 protected:
  static void make_and_remove(OneShard& shard, u64 session, u64 first) {
    ASSERT_TRUE(shard.run(Create{kRootInode, "f"}, request(session, first)));
    ASSERT_TRUE(shard.run(Unlink{kRootInode, "f"}, request(session, first + 1)));
  }
  static void expect_known(OneShard& shard, u64 session, u64 first) {
    EXPECT_TRUE(shard.machine->recorded(request(session, first)));
    EXPECT_TRUE(shard.run(Create{kRootInode, "f"}, request(session, first)));
    EXPECT_EQ(shard.ask(Lookup{kRootInode, "f"}).error().code, Errc::not_found);
  }
};

TEST_F(Retry, is_known_after_a_start) {
  OneShard shard;
  make_and_remove(shard, 5, 1);
  shard.open();
  expect_known(shard, 5, 1);
}

TEST_F(Retry, is_known_when_a_request_before_it_came_late) {
  OneShard shard;
  make_and_remove(shard, 5, 7);
  ASSERT_TRUE(shard.run(Create{kRootInode, "late"}, request(5, 3)));
  expect_known(shard, 5, 7);
}

TEST_F(Retry, is_known_after_a_snapshot) {
  OneShard source, target;
  ASSERT_TRUE(target.run(Create{kRootInode, "old"}, request(5, 1)));
  make_and_remove(source, 5, 2);
  install(target, source);
  expect_known(target, 5, 2);
}

TEST_F(Retry, is_known_with_the_lowest_and_highest_numbers) {
  OneShard shard;
  EXPECT_FALSE(shard.machine->recorded(request(5, 0)));
  make_and_remove(shard, 5, 1);
  make_and_remove(shard, 5, ~u64{0} - 1);
  shard.open();
  expect_known(shard, 5, ~u64{0} - 1);
  expect_known(shard, 5, 1);
}

TEST_F(Retry, is_known_however_many_sessions_there_are) {
  OneShard shard;
  for (u64 session = 1; session <= 3000; ++session) make_and_remove(shard, session, 1);
  for (u64 session = 1; session <= 3000; ++session) expect_known(shard, session, 1);
}

// A store that knows which rows were searched for in vain.
class SearchedKv final : public store::Kv {
 public:
  Result<std::optional<std::string>> get(std::string_view key) const override {
    auto row = rows_.get(key);
    if (row && !*row) missed.emplace(key.substr(2));
    return row;
  }
  Result<void> write(const store::KvBatch& batch) override { return rows_.write(batch); }
  std::unique_ptr<store::KvIterator> iterate() const override {
    ++scans;
    return rows_.iterate();
  }
  runtime::Task<Result<void>> flush() override { return rows_.flush(); }
  u64 disk_bytes() const override { return rows_.disk_bytes(); }
  mutable std::set<std::string> missed;
  mutable int scans = 0;

 private:
  store::MemoryKv rows_;
};

class MissingRows : public ::testing::Test {
 protected:
  MissingRows() {
    open();
    EXPECT_TRUE(shard.run(Format{}));
  }
  void open() { shard.machine = std::move(*ShardMachine::open(*cached, shard.table, ShardId{0}, 1)); }
  static void prepare(OneShard& shard, TxnId txn, std::string name) {
    Prepare op{txn, ShardId{1}, {}, 1, {}, {}};
    op.parts = {ChangeDentry{kRootInode, std::move(name), {}, InodeId{9}, FileType::regular}};
    EXPECT_EQ(shard.run(op)->code, Errc::ok);
  }
  std::unique_ptr<SearchedKv> bottom = std::make_unique<SearchedKv>();
  SearchedKv& kv = *bottom;
  std::unique_ptr<store::Kv> cached = store::with_gap_cache(std::move(bottom));
  OneShard shard;
};

TEST_F(MissingRows, a_new_file_is_searched_for_by_name_only) {
  for (const u64 n : {1, 2}) ASSERT_TRUE(shard.run(Create{kRootInode, std::to_string(n)}, request(5, n)));
  const std::set<std::string> always = std::exchange(kv.missed, {});
  ASSERT_TRUE(shard.run(Create{kRootInode, "second"}, request(5, 3)));
  for (const std::string& key : always) kv.missed.erase(key);
  EXPECT_EQ(kv.missed, (std::set<std::string>{dentry_key(kRootInode, cookie_of("second"))}));
}

TEST_F(MissingRows, numbered_rows_are_searched_for_once_a_block) {
  StoredState state(*cached, ShardId{7}, 8);
  std::set<std::string> there;
  const auto store = [&](const std::string& key) {
    store::KvBatch batch;
    batch.put(state.prefix() + key, "row");
    ASSERT_TRUE(state.write(batch));
    there.insert(key);
  };
  kv.missed.clear();
  for (u64 number = 1024; number < 2048; ++number) {  // as new inodes come
    EXPECT_FALSE(state.get(inode_key(InodeId{number})));
    store(inode_key(InodeId{number}));
  }
  EXPECT_EQ(kv.missed.size(), 2u * 4);
  std::mt19937_64 random(3);
  for (u64 step = 0; step < 100'000; ++step) {
    const InodeId near{4096 + step / 16 + random() % 40};
    const std::string key = random() % 2 == 0 ? inode_key(near) : orphan_key(near);
    if (random() % 50 == 0) store(key);
    ASSERT_EQ(state.get(key).has_value(), there.contains(key)) << step;
  }
}

TEST_F(MissingRows, names_in_a_new_directory_are_found) {
  const InodeId directory = shard.run(MakeDirectory{kRootInode, "d"})->inode.id;
  ASSERT_TRUE(shard.run(Create{directory, "f"}));
  EXPECT_EQ(shard.run(Create{directory, "f"}).error().code, Errc::exists);
  EXPECT_EQ(shard.ask(Lookup{directory, "g"}).error().code, Errc::not_found);
  open();
  EXPECT_EQ(shard.run(Create{directory, "f"}).error().code, Errc::exists);
  EXPECT_TRUE(shard.run(Create{directory, "g"}));
}

TEST_F(MissingRows, a_tree_that_comes_in_one_batch_costs_no_search_for_each_file) {
  InodeId next = shard.run(GrantInodes{200})->first;
  const auto tree = [&](const std::string& name, int directories, const std::vector<std::string>& files) {
    ApplySteps batch;
    for (int i = 0; i < directories; ++i) {
      const InodeId directory = as_directory(InodeId{next.value++});
      batch.steps.push_back({MakeDirectory::kKind,
                             wire::encode(MakeDirectory{kRootInode, name + std::to_string(i)}),
                             {},
                             directory});
      for (const std::string& file : files)
        batch.steps.push_back(
            {Create::kKind, wire::encode(Create{directory, file}), {}, InodeId{next.value++}});
    }
    return shard.run(batch);
  };
  const auto searches_in = [&](Table table) {
    return std::ranges::count_if(
        kv.missed, [&](const std::string& key) { return key.starts_with(key_of_table(table)); });
  };
  kv.missed.clear();
  ASSERT_TRUE(tree("d", 20, {"a", "b", "c", "d"}));
  EXPECT_EQ(searches_in(Table::dentry), 8);  // then the key filter knows the parent
  EXPECT_LE(searches_in(Table::inode), 22);
  EXPECT_EQ(tree("twice", 1, {"a", "a"}).error().code, Errc::exists);
}

TEST_F(MissingRows, a_short_write_scans_only_where_it_does_not_end_with_the_one_extent_that_it_covers) {
  shard.machine = std::move(*ShardMachine::open(kv, shard.table, ShardId{0}, 1));  // to count every scan
  const InodeId file = shard.run(Create{kRootInode, "database"})->inode.id;
  const auto scans_to_write = [&](u64 offset, u64 length) {
    CommitWrite op;
    op.inode = file;
    op.extents.push_back({offset, length, InlineData{Buffer::zeros(length)}});
    kv.scans = 0;
    const Inode now = shard.run(op).value().inode;
    EXPECT_EQ(now.allocated_bytes, now.size) << "no two extents overlap";
    return kv.scans;
  };
  for (const u64 page : {0, 1, 2}) scans_to_write(page * 4096, 4096);
  EXPECT_EQ(scans_to_write(4096, 4096), 0);
  EXPECT_EQ(scans_to_write(8000, 192), 0);
  EXPECT_EQ(scans_to_write(0, 8192), 1);
  EXPECT_EQ(scans_to_write(0, 12), 1);
}

TEST_F(MissingRows, transactions_are_found_where_they_are_prepared) {
  prepare(shard, TxnId{7}, "a");
  EXPECT_TRUE(shard.run(CommitTransaction{TxnId{7}}));
  prepare(shard, TxnId{8}, "b");
  open();
  EXPECT_TRUE(shard.run(CommitTransaction{TxnId{8}}));
  EXPECT_FALSE(shard.run(CommitTransaction{TxnId{8}}));
  EXPECT_TRUE(shard.ask(FindDentry{kRootInode, "a", {}})->dentry);
  EXPECT_TRUE(shard.ask(FindDentry{kRootInode, "b", {}})->dentry);
}

TEST_F(MissingRows, what_comes_with_a_snapshot_is_found) {
  OneShard source, target;
  const InodeId directory = source.run(MakeDirectory{kRootInode, "d"})->inode.id;
  ASSERT_EQ(target.run(MakeDirectory{kRootInode, "d"})->inode.id, directory);
  ASSERT_TRUE(source.run(Create{directory, "f"}));
  prepare(source, TxnId{7}, "a");
  prepare(target, TxnId{8}, "b");
  install(target, source);
  EXPECT_TRUE(target.ask(Lookup{directory, "f"}));
  EXPECT_FALSE(target.run(CommitTransaction{TxnId{8}}));
  EXPECT_TRUE(target.run(CommitTransaction{TxnId{7}}));
}

// A directory that a failed command has made and removed again may be one that was there before.
TEST_F(MissingRows, a_failed_command_makes_no_new_directory) {
  ASSERT_TRUE(shard.run(Create{kRootInode, "f"}));
  shard.table.add_command(0x7770, [](ApplyContext& context, const Buffer&) -> Result<Buffer> {
    context.note_new_directory(kRootInode);
    return fail(Errc::io_error);
  });
  EXPECT_FALSE(shard.propose({0x7770, shard.stamp(), {}, {}}));
  EXPECT_TRUE(shard.ask(Lookup{kRootInode, "f"}));
}

}  // namespace missing_rows_test
}  // namespace claudefs::meta::testing
