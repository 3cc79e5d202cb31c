// Goal: answered changes reach the shards in their order, and what may overtake a silent shard does so.
// Method: a queue whose shards answer when the test says so.
#include "client/detail/delegation/step_queue.h"

#include <gtest/gtest.h>

#include "sim/run.h"
#include "sim/world.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr ShardId kOne{1}, kTwo{2}, kThree{3};
constexpr u16 kCommit = meta::CommitWrite::kKind, kMove = meta::kSpanningStep;

struct StepQueueTest : ::testing::Test {
  struct Sent {
    ShardId shard;
    std::vector<u16> steps;
    bool operator==(const Sent&) const = default;
  };

  Task<Result<void>> send(ShardId shard, meta::ApplySteps batch) {
    Sent now{shard, {}};
    for (const meta::Step& step : batch.steps) now.steps.push_back(step.kind);
    if (!batch.shards.empty()) ++transactions;
    sent.push_back(now);
    while (silent.contains(shard)) co_await node.executor().sleep(10ms);
    co_await node.executor().sleep(1ms + step_takes * std::ssize(batch.steps));
    if (answers.empty()) co_return Result<void>();
    Result<void> answer = std::move(answers.front());
    answers.pop_front();
    co_return answer;
  }
  // The kind stands for the step's name.
  void add(ShardId shard, u16 name, StoreAgain again = {}) {
    meta::Step step;
    step.kind = name;
    queue.add(shard, std::move(step), {InodeId::make(SiteId{0}, shard, name)}, std::move(again));
  }
  void add_move(ShardId from, ShardId to) {
    queue.add(from, {.kind = kMove}, {InodeId::make(SiteId{0}, from, 100), InodeId::make(SiteId{0}, to, 100)},
              {});
  }
  Task<Result<Buffer>> store() {
    ++stored;
    co_return Buffer::copy_of(std::string_view("new"));
  }
  Result<void> flush() { return sim::run(world, node, queue.flush()).value(); }

  sim::World world{1};
  sim::Node& node = world.add_node("a");
  Options options;
  runtime::Event stopping{node.executor()};
  runtime::Scope scope{node.executor()};
  std::vector<Sent> sent;
  std::set<ShardId> silent;
  runtime::Duration step_takes{0};
  std::deque<Result<void>> answers;  // the next ones; then all is well
  std::vector<InodeId> settled;
  int stored = 0, transactions = 0;
  StepQueue queue{{node, options, stopping, scope},
                  [this](ShardId shard, meta::ApplySteps batch) { return send(shard, std::move(batch)); },
                  [this](InodeId inode) { settled.push_back(inode); }};
};

TEST_F(StepQueueTest, steps_of_one_shard_go_together_and_in_order) {
  for (const u16 name : {1, 2, 3}) add(kOne, name);
  add(kTwo, 4);
  add(kOne, 5);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1, 2, 3}}, {kTwo, {4}}, {kOne, {5}}}));
  EXPECT_EQ(transactions, 0);
  EXPECT_EQ(settled.size(), 5u);
  EXPECT_EQ(queue.counts().durable, 5u);
  EXPECT_TRUE(queue.empty());
}

TEST_F(StepQueueTest, steps_that_change_shards_all_the_time_go_together) {
  for (u16 name = 1; name <= 6; ++name) add(name % 2 == 0 ? kOne : kTwo, name);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent, (std::vector<Sent>{{kTwo, {1, 2, 3, 4, 5, 6}}}));
  EXPECT_EQ(transactions, 1);
}

TEST_F(StepQueueTest, they_leave_soon_without_a_flush) {
  add(kOne, 1);
  world.run_for(200ms);
  EXPECT_TRUE(queue.empty());
}

TEST_F(StepQueueTest, batches_shrink_on_a_slow_line_and_grow_again) {
  const auto batch_sizes = [this](int steps, runtime::Duration each) {
    step_takes = each;
    sent.clear();
    for (int i = 0; i < steps; ++i)
      queue.add(kOne, {.kind = 1, .body = Buffer::zeros(8_KiB)}, {InodeId::make(SiteId{0}, kOne, 1)}, {});
    EXPECT_TRUE(flush().has_value());
    std::vector<std::size_t> sizes;
    for (const Sent& batch : sent) sizes.push_back(batch.steps.size());
    return sizes;
  };
  using Sizes = std::vector<std::size_t>;
  EXPECT_EQ(batch_sizes(128, 5ms), (Sizes{64, 64}));
  EXPECT_EQ(batch_sizes(94, 72ms), (Sizes{64, 10, 10, 10}));
  EXPECT_EQ(batch_sizes(17, 1s), (Sizes{9, 4, 4}));  // ten took a little over 0.7 s
  EXPECT_EQ(batch_sizes(188, 0ms), (Sizes{4, 8, 16, 32, 64, 64}));
}

TEST_F(StepQueueTest, all_other_shards_overtake_a_silent_one) {
  silent = {kOne, kTwo};
  add(kOne, 1);
  add(kTwo, 2);
  add(kThree, 3);
  world.run_for(4s);
  EXPECT_EQ(sent.size(), 1u);
  world.run_for(3s);
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1}}, {kTwo, {2}}, {kThree, {3}}}));
  EXPECT_TRUE(queue.touches(InodeId::make(SiteId{0}, kOne, 1)));
  EXPECT_FALSE(queue.touches(InodeId::make(SiteId{0}, kThree, 3)));
  world.run_for(5s);  // now the second is known to be silent, too
  EXPECT_TRUE(sim::run(world, node, queue.flush_before(kThree), 1ms).has_value());
  EXPECT_FALSE(sim::run(world, node, queue.flush_before(kOne), 1s).has_value());
  EXPECT_EQ(queue.counts().durable, 0u);
  silent.clear();
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(queue.counts().durable, 3u);
}

TEST_F(StepQueueTest, steps_that_span_shards_share_a_transaction_with_all_others) {
  add(kOne, 1);
  add_move(kOne, kTwo);
  add(kOne, 3);
  add_move(kOne, kThree);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1, kMove, 3, kMove}}}));
  EXPECT_EQ(transactions, 1);
}

TEST_F(StepQueueTest, a_step_that_spans_a_silent_shard_holds_up_only_its_own_shards) {
  silent = {kOne};
  add(kOne, 1);
  world.run_for(1s);
  add_move(kOne, kTwo);
  add(kTwo, 3);
  add(kThree, 4);
  world.run_for(30s);
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1}}, {kThree, {4}}}));
  EXPECT_TRUE(sim::run(world, node, queue.flush_before(kThree), 1ms).has_value());
  EXPECT_FALSE(sim::run(world, node, queue.flush_before(kTwo), 1s).has_value());
  silent.clear();
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent.back(), (Sent{kOne, {kMove, 3}}));
}

TEST_F(StepQueueTest, nothing_overtakes_while_a_copy_waits) {
  for (const bool is_copy : {true, false}) {
    sent.clear();
    silent = {kOne};
    add(kOne, 1, {.is_copy = is_copy});
    add(kTwo, 2);
    world.run_for(30s);
    EXPECT_EQ(sent.size(), is_copy ? 1u : 2u);
    silent.clear();
    EXPECT_TRUE(flush().has_value());
  }
}

TEST_F(StepQueueTest, nobody_waits_for_room_behind_a_silent_shard) {
  silent = {kOne};
  for (u16 name = 1; !queue.is_full(); ++name) add(kOne, name);
  const runtime::Instant began = world.now();
  EXPECT_EQ(sim::run(world, node, queue.room()), false);
  EXPECT_LT(world.now() - began, 7s);
  silent.clear();
  world.run_for(1s);
  EXPECT_EQ(sim::run(world, node, queue.room()), true);
}

TEST_F(StepQueueTest, a_flush_ends_when_patience_does) {
  silent = {kOne};
  add(kOne, 1);
  world.after(3s, [this] { options.patience = 4s; });
  const runtime::Instant began = world.now();
  EXPECT_EQ(flush().error().code, Errc::timed_out);
  EXPECT_LT(world.now() - began, 6s);
  silent.clear();
  EXPECT_TRUE(flush().has_value());
}

TEST_F(StepQueueTest, content_that_is_gone_is_stored_again) {
  answers.push_back(fail(Errc::conflict));
  add(kOne, 1, {[this] { return store(); }, 10});
  add(kOne, 2);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(stored, 1);
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1, 2}}, {kOne, {1, 2}}}));
}

TEST_F(StepQueueTest, later_steps_wait_for_content_that_is_being_stored) {
  add(kOne, 1);
  const InodeId file = InodeId::make(SiteId{0}, kOne, kCommit);
  queue.keep_place(file, 10);
  add(kOne, 2);
  add(kTwo, 3);
  EXPECT_TRUE(sim::run(world, node, queue.flush_before_place(file)).has_value());
  world.run_for(5s);
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1}}}));
  EXPECT_TRUE(queue.touches(file));
  add(kOne, kCommit);
  EXPECT_FALSE(queue.has_place(file));
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1}}, {kOne, {kCommit, 2}}, {kTwo, {3}}}));
  EXPECT_FALSE(queue.touches(file));
}

TEST_F(StepQueueTest, a_place_that_nobody_needs_holds_nothing_up) {
  const InodeId file = InodeId::make(SiteId{0}, kOne, kCommit);
  queue.keep_place(file, 10);
  add(kOne, 1);
  queue.leave_place(file);
  queue.leave_place(file);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1}}}));
}

// A client that cannot give a directory back in time would lose everything.
TEST_F(StepQueueTest, content_that_cannot_be_stored_is_overtaken) {
  const InodeId file = InodeId::make(SiteId{0}, kOne, kCommit);
  queue.keep_place(file, 10);
  add(kOne, 1);
  world.run_for(1min);
  EXPECT_TRUE(sent.empty()) << "nobody waited";
  scope.spawn(queue.flush(InodeId::make(SiteId{0}, kOne, 1)));
  world.run_for(10s);
  EXPECT_TRUE(sent.empty());
  world.run_for(5s);
  EXPECT_EQ(sent, (std::vector<Sent>{{kOne, {1}}}));
  EXPECT_TRUE(sim::run(world, node, queue.flush_before(kOne), 1ms).has_value());
  EXPECT_EQ(queue.counts().durable, 0u);
  add(kOne, kCommit);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(queue.counts().durable, 2u);
}

TEST_F(StepQueueTest, what_is_lost_is_told_once) {
  answers.push_back(fail(Errc::io_error));
  add(kOne, 1);
  EXPECT_EQ(flush().error().code, Errc::io_error);
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(queue.counts().lost_to, 1u);
  add(kOne, 2);
  EXPECT_TRUE(flush().has_value());
}

TEST_F(StepQueueTest, the_last_steps_leave_when_the_mount_ends) {
  add(kOne, 1);
  add(kTwo, 2);
  scope.stop_accepting();
  EXPECT_TRUE(flush().has_value());
  EXPECT_EQ(sent.size(), 2u);
}

}  // namespace
}  // namespace claudefs::client
