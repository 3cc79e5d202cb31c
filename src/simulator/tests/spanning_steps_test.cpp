// Goal: steps over shards share transactions, and leave what their client has shown.
// Method: a simulated server with four shards. Mounts work on it, or the test sends the steps itself.
#include <gtest/gtest.h>

#include "meta/commands.h"
#include "meta/held_rows.h"
#include "meta/hlc.h"
#include "meta/ops/spanning_steps.h"
#include "meta/quota.h"
#include "meta/steps.h"
#include "meta/timed_write.h"
#include "simulator/tests/four_shards.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

struct SpanningSteps : FourShards {
  void SetUp() override {
    FourShards::SetUp();
    for (int i = 0; from == InodeId{} || to.shard() == from.shard(); ++i) {
      const client::NewNode node{.parent = meta::kRootInode, .name = std::to_string(i), .mode = 0755};
      from = std::exchange(to, on(other, other.mount->files().make_directory(node)).value().id);
    }
  }
  InodeId make(const std::string& name) {
    return on(fast, fast.mount->files().make_node({.parent = from, .name = name})).value().id;
  }
  u64 commands() { return cluster.machine(server(), from.shard())->applied().value; }

  // The step of a client that has answered the move of the file "a".
  meta::Step move_of(InodeId file) {
    meta::HeldRows rows;
    for (const InodeId inode : {from, to, file}) rows.put_inode(seen_by(other, inode));
    rows.put_entry(from, {"a", file, meta::FileType::regular});
    const meta::Step move{meta::Rename::kKind, wire::encode(meta::Rename{from, "a", to, "b"})};
    meta::Step spanning;
    EXPECT_TRUE(rows.run(from.shard(), kSession, move, nullptr, &spanning));
    return spanning;
  }
  Errc send_step(const meta::Step& step, SessionId session = kSession) {
    return send(from.shard(), meta::ApplySteps{{step}, {from.shard()}}, {session, 1, 1});
  }
  InodeId from{}, to{};
};

TEST_F(SpanningSteps, share_transactions_and_keep_their_times) {
  client::FileSystem& files = fast.mount->files();
  std::vector<InodeId> inodes;
  for (int i = 0; i < 300; ++i) inodes.push_back(make(std::to_string(i)));
  const u64 before = commands();
  for (int i = 0; i < 300; ++i)
    ASSERT_TRUE(on(fast, files.rename({from, std::to_string(i), to, std::to_string(i)})));
  for (const InodeId file : inodes)
    ASSERT_TRUE(on(fast, files.link(file, to, fmt::format("link{}", file), {})));
  for (int i = 0; i < 200; ++i) ASSERT_TRUE(on(fast, files.unlink(to, std::to_string(i), {})));
  std::vector<client::Inode> shown;
  for (const InodeId inode : {from, to, inodes.front(), inodes.back()}) shown.push_back(seen_by(fast, inode));
  for (const client::Inode& inode : shown)
    EXPECT_TRUE(wire::encode(seen_by(other, inode.id)) == wire::encode(inode));
  EXPECT_EQ(shown[1].size, 400u);
  EXPECT_EQ(shown[2].nlink, 1u);
  EXPECT_EQ(shown[3].nlink, 2u);
  EXPECT_LT(commands() - before, 50u);
}

TEST_F(SpanningSteps, share_transactions_with_the_steps_that_they_rely_on) {
  const u64 before = commands();
  InodeId last{};
  for (int i = 0; i < 300; ++i) {
    last = make("new");
    ASSERT_TRUE(on(fast, fast.mount->files().rename({from, "new", to, "result"})));
  }
  EXPECT_EQ(on(other, other.mount->files().lookup(to, "result")).value().id, last);
  EXPECT_LT(commands() - before, 30u);
}

TEST_F(SpanningSteps, are_done_once) {
  const meta::Step step = move_of(make("a"));
  for (int copy = 0; copy < 2; ++copy) EXPECT_EQ(send_step(step), Errc::ok);
  EXPECT_EQ(seen_by(other, to).size, 1u);
}

TEST_F(SpanningSteps, are_refused_if_the_clients_plan_is_wrong) {
  const InodeId bystander = make("bystander");
  const meta::SpanningStep honest = wire::decode<meta::SpanningStep>(move_of(make("a")).body).value();
  std::vector<meta::SpanningStep> wrong(7, honest);
  wrong[0].parts.emplace_back(meta::AdjustLinks{bystander, -1});
  wrong[1].parts.erase(wrong[1].parts.begin());  // the old name would stay
  wrong[2].parts.clear();
  wrong[3].parts.emplace_back(meta::DropVolume{meta::kDefaultVolume});
  wrong[4].other->uid = 5;
  wrong[5].other.reset();
  wrong[6].replaced = meta::Dentry{"b", bystander, meta::FileType::regular};
  for (const meta::SpanningStep& step : wrong)
    EXPECT_EQ(send_step({meta::SpanningStep::kKind, wire::encode(step)}),
              &step == &wrong[3] ? Errc::unsupported : Errc::invalid_argument);
  const meta::StepShare share{{meta::AdjustLinks{bystander, -1}}};
  EXPECT_NE(send_step({meta::StepShare::kKind, wire::encode(share)}), Errc::ok);
  EXPECT_EQ(seen_by(other, from).size, 2u);
  EXPECT_EQ(seen_by(other, bystander).nlink, 1u);
}

TEST_F(SpanningSteps, are_refused_if_one_shard_has_fenced_their_session) {
  const meta::Step step = move_of(make("a"));
  other.mount->files().forget(to);
  cluster.world().run_for(2s);
  ASSERT_EQ(send(to.shard(), meta::FenceSession{kSession}), Errc::ok);
  EXPECT_EQ(send_step(step), Errc::fenced);
  EXPECT_EQ(seen_by(other, from).size, 1u);
}

TEST_F(SpanningSteps, take_a_file_out_of_a_quota_that_was_set_after_their_answer) {
  const InodeId file = make("a");
  const meta::Step step = move_of(file);
  set_quota(from);
  ASSERT_EQ(seen_by(other, file).quota_directory, from);
  EXPECT_EQ(send_step(step), Errc::ok);
  EXPECT_EQ(seen_by(other, file).quota_directory, InodeId{});
}

TEST_F(SpanningSteps, bring_a_file_into_a_quota_that_was_set_after_their_answer) {
  const InodeId file = make("a");
  const meta::Step step = move_of(file);
  set_quota(to);
  EXPECT_EQ(send_step(step), Errc::ok);
  EXPECT_EQ(seen_by(other, file).quota_directory, to);
}

// The count reaches the file's new directory between the commits of the two shards.
TEST_F(SpanningSteps, leave_no_file_out_of_a_quota_that_is_being_counted) {
  const InodeId file = make("a");
  const meta::PrepareSteps prepare{
      .txn{5}, .coordinator = to.shard(), .session = kSession, .steps = {move_of(file)}};
  set_quota(from);
  ASSERT_EQ(send(from.shard(), prepare), Errc::ok);
  ASSERT_EQ(send(from.shard(), meta::ChargeInode{file, from}), Errc::ok);
  ASSERT_EQ(send(from.shard(), meta::CommitTransaction{prepare.txn}), Errc::ok);
  cluster.world().run_for(10s);
  EXPECT_EQ(seen_by(other, file).quota_directory, from);
}

TEST_F(SpanningSteps, give_a_squashed_root_no_rights) {
  EXPECT_EQ(send_step(move_of(make("a")), kSquashed), Errc::access_denied);
}

struct StepsOfSeveralShards : SpanningSteps {
  static meta::Step chmod(InodeId inode) {
    return {meta::SetAttributes::kKind, wire::encode(meta::SetAttributes{inode, 0700})};
  }
  Errc send_both(meta::Step here, meta::Step there, cluster::RequestId id = {kSession, 1, 1}) {
    return send(from.shard(),
                meta::ApplySteps{{std::move(here), std::move(there)}, {from.shard(), to.shard()}}, id);
  }
  meta::OutboxStatusReply status() {
    return wire::decode<meta::OutboxStatusReply>(ask(from.shard(), meta::OutboxStatus()).body).value();
  }
  // Refers to a chunk that the index of the other shard counts.
  meta::Step append_chunk(InodeId file, meta::Hlc valid_until) {
    codec::ChunkHash hash;
    for (u8 i = 0; meta::shard_of_chunk(hash, 4) != to.shard(); ++i) hash.bytes.fill(std::byte{i});
    meta::TimedWrite write;
    write.inode = file;
    write.extents = {{0, 100, meta::ChunkRef{hash, {}, 100, 0}}};
    write.appended_from = 0;
    write.valid_until = valid_until;
    return {meta::TimedWrite::kKind, wire::encode(write)};
  }
  InodeId durable_file() {
    const InodeId file = make("f");
    EXPECT_TRUE(on(fast, fast.mount->files().sync_all()));
    cluster.world().run_for(3s);
    return file;
  }
};

TEST_F(StepsOfSeveralShards, share_transactions_and_what_they_make_is_recalled) {
  client::FileSystem& files = fast.mount->files();
  const u64 before = commands();
  std::vector<InodeId> made;
  for (int i = 0; i < 600; ++i)
    made.push_back(
        on(fast, files.make_node({.parent = i % 2 == 0 ? from : to, .name = std::to_string(i)})).value().id);
  ASSERT_TRUE(on(fast, files.sync_all()));
  EXPECT_LT(commands() - before, 30u);
  for (const InodeId file : std::span(made).subspan(300, 2)) {
    ASSERT_TRUE(on(fast, files.set_attributes(file, {.mode = 0123})));
    EXPECT_EQ(seen_by(other, file).mode, 0123);
  }
  for (const InodeId directory : {from, to}) EXPECT_EQ(seen_by(other, directory).size, 300u);
}

TEST_F(StepsOfSeveralShards, are_done_once) {
  const InodeId file = durable_file();
  for (int copy = 0; copy < 2; ++copy) EXPECT_EQ(send_both(append_chunk(file, {}), chmod(to)), Errc::ok);
  EXPECT_EQ(seen_by(other, file).size, 100u);
  EXPECT_EQ(seen_by(other, to).mode, 0700);
}

TEST_F(StepsOfSeveralShards, are_refused_whole) {
  const meta::Step fails{meta::Unlink::kKind, wire::encode(meta::Unlink{to, "not there"})};
  EXPECT_EQ(send_both(chmod(from), fails), Errc::not_found);
  for (const auto& wrong : {std::vector{from.shard(), to.shard()}, std::vector{ShardId{4}}})
    EXPECT_EQ(send(from.shard(), meta::ApplySteps{{chmod(from)}, wrong}), Errc::invalid_argument);
  EXPECT_EQ(send_both(chmod(from), chmod(to), {kSquashed, 1, 1}), Errc::not_permitted);
  EXPECT_EQ(send_both(append_chunk(durable_file(), meta::Hlc{1}), chmod(to)), Errc::conflict);
  ASSERT_EQ(send(to.shard(), meta::FenceSession{kSession}), Errc::ok);
  EXPECT_EQ(send_both(chmod(from), chmod(to)), Errc::fenced);
  for (const InodeId directory : {from, to}) EXPECT_EQ(seen_by(other, directory).mode, 0755);
}

TEST_F(StepsOfSeveralShards, take_a_lock_only_if_their_session_lives_until_the_commit) {
  meta::SetLock lock;
  lock.inode = durable_file();
  lock.lock.exclusive = true;
  client::FileSystem& files = other.mount->files();
  const client::HandleId handle = on(other, files.open(lock.inode, {})).value().handle;
  for (const bool lives : {false, true}) {
    const SessionId session = lock.lock.session = SessionId{lives ? 701u : 702u};
    const meta::PrepareSteps prepare{.txn{session.value},
                                     .coordinator = to.shard(),
                                     .session = session,
                                     .steps = {{meta::SetLock::kKind, wire::encode(lock)}}};
    ASSERT_EQ(send(from.shard(), prepare), Errc::ok);
    if (!lives) ASSERT_EQ(send(from.shard(), meta::FenceSession{session}), Errc::ok);
    ASSERT_EQ(send(from.shard(), meta::CommitTransaction{prepare.txn}), Errc::ok);
    EXPECT_EQ(on(other, files.test_lock(handle, {})).value().has_value(), lives);
  }
}

// Chunks go only when all shards say that they have delivered everything up to the end of their pins.
TEST_F(StepsOfSeveralShards, keep_their_chunks_until_a_late_commit_has_counted_them) {
  const InodeId file = durable_file();
  const meta::Hlc pins_end = meta::hlc_after(status().clock, 500);
  const meta::PrepareSteps prepare{
      .txn{5}, .coordinator = to.shard(), .session = kSession, .steps = {append_chunk(file, pins_end)}};
  for (int copy = 0; copy < 2; ++copy) ASSERT_EQ(send(from.shard(), prepare), Errc::ok);
  cluster.world().run_for(1s);
  EXPECT_LT(status().delivered, pins_end);
  ASSERT_EQ(send(from.shard(), meta::CommitTransaction{prepare.txn}), Errc::ok);
  cluster.world().run_for(100ms);
  EXPECT_LT(status().delivered, pins_end);
  cluster.world().run_for(5s);
  EXPECT_GT(status().delivered, pins_end);
  EXPECT_EQ(seen_by(other, file).size, 100u);
}

}  // namespace
}  // namespace claudefs::simulator
