// Goal: a client moves its directories without waiting, and no directory ever comes to lie below itself.
// Method: two mounts move directories on a simulated server, or the test sends the steps itself.
#include "meta/commands.h"
#include "meta/move_directory.h"
#include "meta/steps.h"
#include "simulator/tests/four_shards.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;

// left/moved/inner and right/target lie in one shard, and the root in another.
struct DirectoryMoves : FourShards {
  void SetUp() override {
    FourShards::SetUp();
    std::map<ShardId, InodeId> tops;
    for (int i = 0; left == InodeId{} || left.shard() == meta::kRootInode.shard(); ++i) {
      name_of_right = std::to_string(i);
      right = make(other, meta::kRootInode, name_of_right);
      left = std::exchange(tops[right.shard()], right);
    }
    for (const InodeId top : {left, right})
      ASSERT_TRUE(on(fast, fast.mount->files().make_node({.parent = top, .name = "file"})));
    moved = make(fast, left, "moved");
    inner = make(fast, moved, "inner");
    target = make(fast, right, "target");
    ASSERT_EQ(inner.shard(), target.shard());
    ASSERT_TRUE(on(fast, fast.mount->files().sync_all()));
  }
  InodeId make(ExtraMachine& machine, InodeId parent, const std::string& name) {
    return on(machine, machine.mount->files().make_directory({.parent = parent, .name = name, .mode = 0755}))
        .value()
        .id;
  }
  Errc move(ExtraMachine& machine, client::RenameRequest request) {
    const Result<void> done = on(machine, machine.mount->files().rename(std::move(request)));
    return done ? Errc::ok : done.error().code;
  }
  // Each of these two is harmless alone.
  client::RenameRequest to_the_right() const { return {left, "moved", target, "moved"}; }
  client::RenameRequest to_the_left() const { return {meta::kRootInode, name_of_right, inner, "right"}; }
  meta::Step step(InodeId to, std::vector<InodeId> path) const {
    return {meta::MoveDirectory::kKind,
            wire::encode(meta::MoveDirectory{{left, "moved", to, "moved"}, std::move(path)})};
  }
  Errc send_step(const meta::Step& step, SessionId session = kSession) {
    ++requests;
    return send(left.shard(), meta::ApplySteps{{step}}, {session, requests, requests});
  }
  u64 commands() { return cluster.machine(server(), left.shard())->applied().value; }

  InodeId left{}, right{}, moved{}, inner{}, target{};
  std::string name_of_right;
  u64 requests = 0;
};

TEST_F(DirectoryMoves, share_commands_and_leave_what_the_client_has_shown) {
  const u64 before = commands();
  for (int i = 0; i < 200; ++i) {
    make(fast, inner, "new");
    ASSERT_EQ(move(fast, {inner, "new", target, std::to_string(i % 150)}), Errc::ok);
  }
  EXPECT_EQ(move(fast, {left, "moved", inner, "x"}), Errc::would_loop);
  EXPECT_EQ(move(fast, {moved, "inner", left, "moved", meta::RenameMode::exchange}), Errc::would_loop);
  EXPECT_EQ(move(fast, {left, "moved", right, "target"}), Errc::not_empty);
  EXPECT_EQ(move(fast, {right, "file", left, "moved", meta::RenameMode::exchange}), Errc::ok);
  std::vector<client::Inode> shown;
  for (const InodeId inode : {moved, target, left, right, inner}) shown.push_back(seen_by(fast, inode));
  for (const client::Inode& inode : shown)
    EXPECT_TRUE(wire::encode(seen_by(other, inode.id)) == wire::encode(inode));
  EXPECT_EQ(shown[0].parent, right);
  EXPECT_EQ(shown[1].nlink, 152u);
  EXPECT_LT(commands() - before, 10u);
}

TEST_F(DirectoryMoves, by_the_servers_see_a_step_that_waits) {
  ASSERT_EQ(move(fast, to_the_right()), Errc::ok);
  EXPECT_EQ(move(other, to_the_left()), Errc::would_loop);
  EXPECT_TRUE(on(fast, fast.mount->files().sync_all()));
}

TEST_F(DirectoryMoves, of_two_threads_make_no_loop) {
  std::optional<bool> first;
  fast.scope->spawn([](runtime::Task<Result<void>> rename, std::optional<bool>* done) -> runtime::Task<void> {
    *done = (co_await std::move(rename).result()).has_value();
  }(fast.mount->files().rename(to_the_left()), &first));
  for (const u64 before = commands(); commands() == before;) cluster.world().run_for(10us);
  ASSERT_FALSE(first.has_value());
  EXPECT_EQ(move(fast, to_the_right()), Errc::would_loop);
  EXPECT_TRUE(on(fast, fast.mount->files().sync_all()));
  EXPECT_EQ(first, true);
}

TEST_F(DirectoryMoves, stay_within_their_quota) {
  set_quota(right);
  EXPECT_NE(move(fast, to_the_right()), Errc::ok);
  EXPECT_EQ(send_step(step(target, {left, target, right})), Errc::cross_device);
  EXPECT_EQ(seen_by(other, moved).parent, left);
}

TEST_F(DirectoryMoves, are_checked_by_the_shard) {
  EXPECT_EQ(send_step(step(inner, {inner, moved})), Errc::would_loop);
  EXPECT_EQ(send_step(step(inner, {inner})), Errc::cross_device);
  EXPECT_EQ(send_step(step(inner, std::vector(meta::kMovePathMost + 1, inner))), Errc::too_big);
  EXPECT_EQ(send_step(step(inner, {})), Errc::cross_device);
  EXPECT_EQ(send_step(step(target, {left, target})), Errc::cross_device);
  EXPECT_EQ(send_step(step(target, {left, target, right}), kSquashed), Errc::access_denied);
  EXPECT_EQ(send_step(step(target, {left, target, right})), Errc::ok);
}

TEST_F(DirectoryMoves, that_are_promised_lock_their_path) {
  const meta::PrepareSteps promise{
      .txn{5}, .session = kSession, .steps = {step(target, {left, target, right})}};
  ASSERT_EQ(send(left.shard(), promise), Errc::ok);
  const meta::Prepare lock{TxnId{6}, {}, {}, 1, {meta::SetParent{right, inner}}};
  EXPECT_EQ(wire::decode<meta::PrepareReply>(ask(left.shard(), lock).body).value().code, Errc::busy);
  ASSERT_EQ(send(left.shard(), meta::CommitTransaction{promise.txn}), Errc::ok);
  EXPECT_EQ(seen_by(other, moved).parent, target);
}

}  // namespace
}  // namespace claudefs::simulator
