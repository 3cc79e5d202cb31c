// Goal: a copy of a shard has what happened up to a moment and nothing later, and gives the same shard back.
// Method: state machines over a store in memory.
#include "meta/restore.h"

#include <gtest/gtest.h>

#include "meta/detail/keys.h"
#include "meta/shard_cut.h"
#include "meta/tests/cluster.h"
#include "meta/tests/one_shard.h"

namespace claudefs::meta::testing {
namespace restore_test {

std::vector<Row> all_rows(raft::SnapshotSource& source) {
  std::vector<Row> out;
  for (;;) {
    const Result<Buffer> piece = source.next();
    EXPECT_TRUE(piece.has_value());
    if (!piece || piece->empty()) return out;
    for (auto result = rows_in_piece(*piece); Row& row : *result) out.push_back(std::move(row));
  }
}

Hlc time_of_shard(OneShard& shard, u64 later = 0) { return hlc_after(shard.stamp(), later); }
bool has_file(OneShard& shard, const std::string& name) {
  return shard.ask(Lookup{kRootInode, name}).has_value();
}

void bring(OneShard& to, std::vector<Row> rows) {
  ASSERT_TRUE(to.run(BeginRestore{}).has_value());
  ASSERT_TRUE(to.run(PutRows{std::move(rows)}).has_value());
  ASSERT_TRUE(to.run(EndRestore{}).has_value());
}

TEST(Restore, a_cut_has_all_up_to_its_moment_and_nothing_later) {
  OneShard shard;
  ASSERT_TRUE(shard.run(Create{kRootInode, "before"}).has_value());
  std::unique_ptr<ShardCut> source;
  const Hlc moment = time_of_shard(shard, 1000);
  ASSERT_TRUE(shard.machine->cut_at({moment}, [&source](auto taken) { source = std::move(taken); }));
  shard.milliseconds += 999;
  ASSERT_TRUE(shard.run(Create{kRootInode, "just in time"}).has_value());
  EXPECT_EQ(source, nullptr);
  shard.milliseconds += 100;
  ASSERT_TRUE(shard.run(Create{kRootInode, "later"}).has_value());
  ASSERT_NE(source, nullptr);
  EXPECT_FALSE(shard.machine->cut_at({moment}, [](auto) {})) << "it has passed";

  OneShard other;
  bring(other, all_rows(source->all()));
  EXPECT_TRUE(has_file(other, "before"));
  EXPECT_TRUE(has_file(other, "just in time"));
  EXPECT_FALSE(has_file(other, "later"));
  ASSERT_TRUE(other.run(Create{kRootInode, "later"}).has_value());
  EXPECT_NE(other.ask(Lookup{kRootInode, "later"})->inode.id,
            other.ask(Lookup{kRootInode, "before"})->inode.id);
}

TEST(Restore, one_batch_may_reach_over_the_cut) {
  OneShard shard;
  std::unique_ptr<ShardCut> source;
  const Hlc now = time_of_shard(shard);
  ASSERT_TRUE(
      shard.machine->cut_at({hlc_after(now, 10)}, [&source](auto taken) { source = std::move(taken); }));
  std::vector<raft::Committed> entries;
  for (const auto& [name, after] : std::map<std::string, u64>{{"a", 5}, {"b", 10}, {"c", 11}, {"d", 20}})
    entries.push_back(
        {LogIndex{100 + after}, Term{1},
         wire::encode(CommandEntry{
             Create::kKind, hlc_after(now, after), {}, wire::encode(Create{kRootInode, name})})});
  const std::vector<Buffer> replies = shard.machine->apply(entries);
  ASSERT_EQ(replies.size(), 4u);
  for (const Buffer& reply : replies) EXPECT_EQ(wire::decode<Outcome>(reply)->code, Errc::ok);
  ASSERT_NE(source, nullptr);
  OneShard other;
  bring(other, all_rows(source->all()));
  EXPECT_TRUE(has_file(other, "b"));
  EXPECT_FALSE(has_file(other, "c"));
  EXPECT_TRUE(has_file(shard, "d"));
}

TEST(Restore, a_message_counts_with_the_time_of_its_sender) {
  OneShard shard(ShardId{0}, 2);
  std::unique_ptr<ShardCut> source;
  const Hlc moment = time_of_shard(shard, 1000);
  ASSERT_TRUE(shard.machine->cut_at({moment}, [&source](auto taken) { source = std::move(taken); }));
  Deliver brought{ShardId{1}, 1, {{Tick::kKind, hlc_after(moment, 1), {}, wire::encode(Tick{})}}};
  ASSERT_TRUE(shard.run(brought).has_value());
  ASSERT_NE(source, nullptr);
  ShardLinks links;
  for (const Row& row : all_rows(source->all())) links.add(row);
  EXPECT_EQ(links.links[ShardId{1}].received, 0u);
}

TEST(Restore, a_shard_that_comes_back_does_nothing_else) {
  OneShard full;
  ASSERT_TRUE(full.run(Create{kRootInode, "f"}).has_value());
  EXPECT_EQ(code_of(full.run(BeginRestore{})), Errc::not_empty);
  EXPECT_EQ(code_of(full.run(PutRows{})), Errc::invalid_argument);
  OneShard shard;
  ASSERT_TRUE(shard.run(BeginRestore{}).has_value());
  EXPECT_EQ(code_of(shard.run(Create{kRootInode, "f"})), Errc::unavailable);
  EXPECT_EQ(code_of(shard.ask(Lookup{kRootInode, "f"})), Errc::unavailable);
  shard.open();  // the same after a restart
  EXPECT_EQ(code_of(shard.run(Create{kRootInode, "f"})), Errc::unavailable);
  ASSERT_TRUE(shard.run(PutRows{{{"half", "a row"}}}).has_value());
  ASSERT_TRUE(shard.run(BeginRestore{}).has_value()) << "an interrupted one begins again";
  EXPECT_FALSE(shard.machine->reader().get("half").has_value());
}

// The first restore only makes a message whose acknowledgement is still due when the second begins.
TEST(Restore, an_earlier_acknowledgement_deletes_no_restored_message) {
  constexpr ShardId kFrom{0}, kTo{1};
  Cluster cluster(1, 2, 1);
  const auto call = [&]<class Op>(ShardId shard, const Op& op) {
    EXPECT_TRUE(cluster.call_raw(shard, Op::kKind, wire::encode(op)).has_value());
  };
  const CommandEntry message{Tick::kKind, Hlc{1}, {}, wire::encode(Tick{})};
  for (int restore = 0; restore < 2; ++restore) {
    for (const ShardId shard : {kFrom, kTo}) call(shard, BeginRestore{});
    call(kFrom, PutRows{{{outbox_key(kTo, 1), wire::encode_text(message)}}});
    for (const ShardId shard : {kTo, kFrom}) call(shard, EndRestore{});
    const auto has_arrived = [&] { return cluster.state(kTo).get(inbound_key(kFrom)).has_value(); };
    ASSERT_TRUE(cluster.world.run_until(has_arrived, std::chrono::seconds(10))) << restore;
  }
}

TEST(Restore, a_shard_with_names_is_not_emptied) {
  OneShard shard(ShardId{0}, 2);
  EXPECT_TRUE(shard.run(BeginRestore{.only_asks = true}).has_value());
  EXPECT_TRUE(shard.run(Create{kRootInode, "f"}).has_value()) << "it was only asked";
  EXPECT_EQ(code_of(shard.run(BeginRestore{.only_asks = true})), Errc::not_empty);
}

TEST(Restore, copies_of_different_moments_are_told) {
  const auto links = [](u64 sent, u64 kept_from, u64 received) {
    std::vector<ShardLinks> two(2);
    two[0].links[ShardId{1}] = {sent, kept_from, 0};
    two[1].links[ShardId{0}] = {0, 0, received};
    return are_of_one_moment(two);
  };
  EXPECT_TRUE(links(0, 0, 0));
  EXPECT_TRUE(links(5, 0, 5));
  EXPECT_TRUE(links(5, 3, 2));
  EXPECT_TRUE(links(5, 3, 4)) << "not acknowledged yet";
  EXPECT_FALSE(links(5, 0, 6)) << "the receiver is later";
  EXPECT_FALSE(links(5, 0, 4)) << "the sender is later";
  EXPECT_FALSE(links(5, 4, 2));
}

}  // namespace restore_test
}  // namespace claudefs::meta::testing
