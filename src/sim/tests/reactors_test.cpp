// Real and simulated reactors keep the same contract: each has an Env of its own, and they reach each other.
#include "runtime/reactors.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "runtime/owner.h"
#include "runtime/reactor.h"
#include "sim/run.h"

namespace claudefs::sim {
namespace {

using namespace runtime;

Task<Result<unsigned>> use_own_env(IoReactor* reactor) {
  Env& env = reactor->env();
  Owner(env).check();
  unsigned index = 0;
  co_await env.offload().run([&] { index = reactors_of(env).own_index(); });
  const auto listener = co_await env.network().listen("127.0.0.1:0");
  const auto near = co_await env.network().connect(listener->address());
  const auto far = co_await listener->accept();
  co_await near->write(std::vector<Buffer>(1, Buffer::copy_of("x")));
  Buffer byte = Buffer::allocate(1);
  co_return index* co_await far->read(byte.mutable_span());
}

// Each reactor calls the next, and the last one calls the main reactor.
Task<Result<std::string>> visit_reactors(IoReactor* reactor, unsigned left) {
  Reactors& all = reactors_of(reactor->env());
  const std::string own = std::to_string(co_await use_own_env(reactor));
  if (left == 0) co_return own;
  IoReactor* const next = all.at((all.own_index() + 1) % all.count());
  co_return own + co_await next->run(reactor->executor(), visit_reactors(next, left - 1));
}

Task<void> note_visits(Env* env, std::string* visited) {
  *visited = (co_await visit_reactors(&reactors_of(*env).own(), 3)).value_or("failed");
}

TEST(Reactors, OneThatStartsAfterTheFaultsHasItsMachinesClock) {
  World world(1, {.clock_drift_max = 100'000});
  Node& node = world.add_node("node");
  world.run_for(std::chrono::seconds(100));
  ASSERT_NE(node.now(), world.now());
  world.faults() = {};
  node.set_reactors(3);
  EXPECT_EQ(reactors_of(node).at(2)->env().now(), node.now());
}

TEST(Reactors, RealOnesCallEachOther) {
  const auto main = Reactor::create({.reactors = 3}).value();
  std::string visited;
  main->run(note_visits(&main->env(), &visited));
  EXPECT_EQ(visited, "0120");
}

TEST(Reactors, ABlockedOneDelaysOnlyItsOwnTasks) {
  World world(1);
  Node& node = world.add_node("a");
  node.set_reactors(3);
  node.block_reactor(2, 5s);
  std::string visited;
  bool other_ran = false;
  Scope scope(node.executor());
  scope.spawn(note_visits(&node, &visited));
  reactors_of(node).at(1)->executor().post_remote([&] { other_ran = true; });
  world.run_for(4s);
  EXPECT_TRUE(other_ran);
  EXPECT_EQ(visited, "");
  world.run_for(2s);
  EXPECT_EQ(visited, "0120");
}

TEST(Reactors, PostsKeepTheirOrder) {
  World world(1);
  std::vector<int> order;
  Node& node = world.add_node("a");
  for (int i = 0; i < 100; ++i) node.executor().post_remote([&order, i] { order.push_back(i); });
  world.run_for(1s);
  EXPECT_EQ(order.size(), 100U);
  EXPECT_TRUE(std::ranges::is_sorted(order));
}

TEST(Reactors, AForeignReactorIsDetected) {
  World world(1);
  Node& node = world.add_node("a");
  node.set_reactors(2);
  const Owner owner(node);
  reactors_of(node).at(1)->executor().post_remote([&] { owner.check(); });
  EXPECT_DEATH(world.run_for(1s), "is_sibling_of_running");
}

}  // namespace
}  // namespace claudefs::sim
