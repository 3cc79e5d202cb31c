// Goal: the production Env keeps the promises of env.h and executor.h on a real kernel.
// Method: small programs on one Reactor each. No test depends on how long something takes.
#include <signal.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <fstream>
#include <latch>
#include <sstream>
#include <thread>

#include "runtime/disk_readers.h"
#include "runtime/reactor_load.h"
#include "runtime/reactors.h"
#include "runtime/scope.h"
#include "runtime/tests/make_reactor.h"

namespace claudefs::runtime {
namespace {

Task<void> sleep_and_note(Executor& executor, Duration time, std::vector<Duration>& order) {
  co_await executor.sleep(time);
  order.push_back(time);
}
Task<void> sleepers(Env& env, int count, std::vector<Duration>& order) {
  Scope scope(env.executor());
  for (int i = 0; i < count; ++i) {
    const Duration time = 1ms * static_cast<int>(env.random().between(0, 60));
    scope.spawn(sleep_and_note(env.executor(), time, order));
  }
  co_await scope.join();
}
TEST_BOTH_LOOPS(Reactor, AThousandSleepersWakeInTheOrderOfTheirTimers) {
  auto reactor = make_reactor();
  std::vector<Duration> order;
  const Instant before = reactor->env().now();
  reactor->run(sleepers(reactor->env(), 1000, order));
  EXPECT_EQ(order.size(), 1000u);
  // All tasks were spawned within a few ms, so the order may differ by that much but not by more.
  Duration latest = 0ns;
  for (const Duration time : order) {
    EXPECT_GE(time + 50ms, latest);
    latest = std::max(latest, time);
  }
  EXPECT_GE(reactor->env().now() - before, latest);
}

Task<void> three_timers(Env& env, std::vector<Duration>& order) {
  Scope scope(env.executor());
  for (const Duration time : {30ms, 10ms, 20ms, 0ms})
    scope.spawn(sleep_and_note(env.executor(), time, order));
  co_await scope.join();
}
TEST_BOTH_LOOPS(Reactor, TimersFireInOrder) {
  auto reactor = make_reactor();
  std::vector<Duration> order;
  reactor->run(three_timers(reactor->env(), order));
  EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
  EXPECT_EQ(order.size(), 4u);
}

// The threads of this machine that Linux counts as waiting for a disk.
int waiting_for_disks() {
  std::ifstream stat("/proc/stat");
  std::string word;
  while (stat >> word && word != "procs_blocked") {
  }
  int count = 0;
  stat >> count;
  return count;
}
int median_waiting_for_disks() {
  std::vector<int> counts(21);
  for (int& count : counts) {
    std::this_thread::sleep_for(10ms);
    count = waiting_for_disks();
  }
  std::ranges::sort(counts);
  return counts[counts.size() / 2];
}
Task<void> sleep_until_set(Executor& executor, const std::atomic<bool>& stop) {
  while (!stop) co_await executor.sleep(500ms);
}
TEST(Reactor, LoopsThatSleepDoNotCountAsWaitingForADisk) {
  utsname system{};
  int major = 0, minor = 0;
  char dot = 0;
  ASSERT_EQ(::uname(&system), 0);
  std::istringstream(system.release) >> major >> dot >> minor;
  if (std::pair(major, minor) < std::pair(6, 15)) GTEST_SKIP() << "Linux before 6.15 always counts them";
  constexpr int kLoops = 32;  // more than the count of other programs varies
  const int before = median_waiting_for_disks();
  test_without_io_uring = false;
  std::atomic<bool> stop = false;
  std::latch made(kLoops);
  std::vector<std::jthread> threads(kLoops);
  for (std::jthread& thread : threads)
    thread = std::jthread([&] {
      auto reactor = make_reactor();
      made.count_down();
      reactor->run(sleep_until_set(reactor->env().executor(), stop));
    });
  made.wait();
  const int during = median_waiting_for_disks();
  stop = true;
  threads.clear();
  const int others = std::max(before, median_waiting_for_disks());
  EXPECT_LT(during - others, kLoops * 3 / 4);
}

Task<void> yield_often(Executor& executor, const bool& stop, int& yields) {
  while (!stop) {
    ++yields;
    co_await executor.yield();
  }
}
Task<void> sleep_beside(Env& env, int& yields) {
  bool stop = false;
  Scope scope(env.executor());
  scope.spawn(yield_often(env.executor(), stop, yields));
  co_await env.executor().sleep(5ms);
  stop = true;
  co_await scope.join();
}
TEST_BOTH_LOOPS(Reactor, AYieldingTaskDoesNotStarveTimers) {
  auto reactor = make_reactor();
  int yields = 0;
  reactor->run(sleep_beside(reactor->env(), yields));
  EXPECT_GT(yields, 0);
}

Task<void> wait_for_count(Env& env, const int& count, int wanted) {
  while (count < wanted) co_await env.executor().sleep(1ms);
}
TEST_BOTH_LOOPS(Reactor, PostRemoteRunsEverythingOnTheLoopsThread) {
  auto reactor = make_reactor();
  int count = 0;  // used only on the loop's thread
  const auto home = std::this_thread::get_id();
  std::vector<std::thread> threads;
  for (int t = 0; t < 4; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < 1000; ++i)
        reactor->env().executor().post_remote([&] { count += std::this_thread::get_id() == home; });
    });
  }
  reactor->run(wait_for_count(reactor->env(), count, 4000));
  for (auto& thread : threads) thread.join();
  EXPECT_EQ(count, 4000);
}

Task<Result<int>> echo_number(int number) { co_return number; }
Task<Result<int>> call_sibling(IoReactor* own, IoReactor* other, int times) {
  int sum = 0;
  for (int i = 0; i < times; ++i) sum += co_await other->run(own->executor(), echo_number(1));
  co_return sum;
}
Task<void> call_in_a_circle(Env& env) {
  constexpr int kCalls = 2000;
  Reactors& all = reactors_of(env);
  std::vector<Task<Result<int>>> callers;
  for (unsigned i = 0; i < 3; ++i)
    callers.push_back(all.at(i)->run(call_sibling(all.at(i), all.at((i + 1) % 3), kCalls)));
  for (const Result<int>& sum : co_await join_all(env.executor(), std::move(callers)))
    EXPECT_EQ(*sum, kCalls);
}
// Each call races with its target falling asleep. A lost wake-up takes a minute.
TEST_BOTH_LOOPS(Reactor, NoCallBetweenReactorsIsMissedAndEachCountsItsTime) {
  auto reactor = make_reactor({.polls_briefly = true, .reactors = 4});
  const Instant before = reactor->env().now();
  reactor->run(call_in_a_circle(reactor->env()));
  EXPECT_LT(reactor->env().now() - before, 59s);
  const std::vector<Duration> busy = reactor_busy_times(reactor->env());
  ASSERT_EQ(busy.size(), 4u);
  EXPECT_GT(std::min({busy[0], busy[1], busy[2]}), 0ns);
  EXPECT_EQ(busy[3], 0ns);
}

Task<void> offload_one(Env& env, int i, std::vector<int>& out, int& elsewhere) {
  const auto home = std::this_thread::get_id();
  bool other = false;
  co_await env.offload().run([&] {
    out[i] = i * i;
    other = std::this_thread::get_id() != home;
  });
  elsewhere += other;
}
Task<void> offload_many(Env& env, std::vector<int>& out, int& elsewhere) {
  std::vector<Task<void>> tasks;
  for (int i = 0; i < static_cast<int>(out.size()); ++i) tasks.push_back(offload_one(env, i, out, elsewhere));
  co_await join_all(env.executor(), std::move(tasks));
}
TEST_BOTH_LOOPS(Offload, RunsOnOtherThreadsAndComesBack) {
  auto reactor = make_reactor();
  std::vector<int> out(500);
  int elsewhere = 0;
  reactor->run(offload_many(reactor->env(), out, elsewhere));
  EXPECT_EQ(elsewhere, 500);
  for (int i = 0; i < 500; ++i) EXPECT_EQ(out[i], i * i);
}

Task<void> list_while_workers_are_busy(Env& env, int workers) {
  std::latch running(workers), listed(1);
  Scope scope(env.executor());
  for (int i = 0; i < workers; ++i)
    scope.spawn(env.offload().run([&] {
      running.arrive_and_wait();
      listed.wait();
    }));
  EXPECT_TRUE(co_await env.disk().list("/"));
  listed.count_down();
  co_await scope.join();
}
TEST_BOTH_LOOPS(Offload, GrowsOnDemandAndDoesNotBlockSystemCalls) {
  auto reactor = make_reactor({.max_offload_threads = 8});
  reactor->run(list_while_workers_are_busy(reactor->env(), 8));
}

Task<void> compute_while_reads_hang(Env& env) {
  std::latch computed(1);
  Scope scope(env.executor());
  for (int i = 0; i < 8; ++i) scope.spawn(disk_readers(env).run([&] { computed.wait(); }));
  co_await env.executor().sleep(1ms);
  co_await env.offload().run([&] { computed.count_down(); });
  co_await scope.join();
}
TEST_BOTH_LOOPS(Offload, IsNotBlockedByHungDiskReads) {
  auto reactor = make_reactor();
  reactor->run(compute_while_reads_hang(reactor->env()));
}

Task<void> use_own_frame(Env& env, std::atomic<int>& ran) {
  std::vector<int> local(1000, 1);
  co_await env.offload().run([&] {
    std::this_thread::sleep_for(2ms);
    for (int v : local) ran += v;  // would be a use after free if the frame were gone
  });
}
Task<void> start_and_crash(Env& env, std::atomic<int>& ran) {
  Scope scope(env.executor());
  for (int i = 0; i < 20; ++i) scope.spawn(use_own_frame(env, ran));
  co_await env.executor().sleep(1ms);
}
TEST_BOTH_LOOPS(Offload, ADestroyedFrameTakesItsWorkBack) {
  auto reactor = make_reactor();
  std::atomic<int> ran = 0;
  reactor->run(start_and_crash(reactor->env(), ran));
  const int at_crash = ran;
  EXPECT_LT(at_crash, 20000);
  EXPECT_EQ(at_crash % 1000, 0);
  // The pool still works.
  std::vector<int> out(3);
  int elsewhere = 0;
  reactor->run(offload_many(reactor->env(), out, elsewhere));
  EXPECT_EQ(elsewhere, 3);
}

TEST_BOTH_LOOPS(Reactor, SignalsReachTheLoop) {
  auto reactor = make_reactor();
  int count = 0, last = 0;
  reactor->on_signal([&](int number) {
    ++count;
    last = number;
  });
  ::raise(SIGTERM);
  reactor->run(wait_for_count(reactor->env(), count, 1));
  EXPECT_EQ(last, SIGTERM);
  ::raise(SIGINT);
  reactor->run(wait_for_count(reactor->env(), count, 2));
  EXPECT_EQ(last, SIGINT);
}

TEST_BOTH_LOOPS(Reactor, RandomDiffersBetweenReactors) {
  auto a = make_reactor(), b = make_reactor();
  EXPECT_NE(a->env().random().next(), b->env().random().next());
  for (int i = 0; i < 100; ++i) {
    const u64 drawn = a->env().random().between(3, 5);
    EXPECT_TRUE(drawn >= 3 && drawn <= 5);
  }
  EXPECT_GT(a->env().wall_now().ns, 1'600'000'000'000'000'000);
}

}  // namespace
}  // namespace claudefs::runtime
