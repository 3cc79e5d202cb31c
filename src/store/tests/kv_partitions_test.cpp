// Goal: a partition of RocksDB gives right answers to two real threads, and a flush covers it.
// Method: as a shard does, an I/O reactor computes each batch and the main reactor writes it and keeps
// reading.
#include "runtime/reactor_queue.h"
#include "store/kv.h"
#include "store/tests/support.h"

namespace claudefs::store {
namespace {

constexpr int kWindowRows = 50, kWindowMoves = 600;

std::vector<std::string> window_of(const Kv& kv, const std::string& prefix) {
  std::vector<std::string> keys;
  const auto it = kv.iterate();
  for (it->seek(prefix, end_of_prefix(prefix)); it->valid(); it->next()) keys.emplace_back(it->key());
  return keys;
}

runtime::Task<void> move_window(runtime::ReactorQueue* queue, Kv* kv, std::string prefix) {
  for (int move = 0; move < kWindowMoves; ++move) {
    KvBatch batch;
    co_await queue->run([&] {
      EXPECT_TRUE(kv->write_back_if_due());
      for (const std::string& key : window_of(*kv, prefix)) batch.remove(key);
      for (int row = 0; row < kWindowRows; ++row)
        batch.put(fmt::format("{}{:06}{:02}", prefix, move, row), std::string(2000, 'x'));
    });
    EXPECT_TRUE(kv->write(batch));
  }
}

runtime::Task<void> watch_windows(runtime::Env* env, Kv* whole) {
  const auto kv = whole->add_partition();
  runtime::ReactorQueue queue(*env->network().next_io_reactor());
  runtime::Scope movers(env->executor());
  for (const char* prefix : {"a", "b"}) movers.spawn(move_window(&queue, kv.get(), prefix));
  for (bool started = false; movers.running() != 0;) {
    const std::vector<std::string> keys = window_of(*kv, "a");
    started |= !keys.empty();
    EXPECT_EQ(std::ssize(keys), started ? kWindowRows : 0);
    for (const std::string& key : keys) EXPECT_TRUE(kv->get(key).value());
    co_await env->executor().sleep(std::chrono::microseconds(1));
  }
  EXPECT_TRUE(co_await whole->flush());
}

TEST(RocksKv, TwoReactorsShareAPartition) {
  const auto reactor = runtime::Reactor::create({.reactors = 2}).value();
  const TemporaryDirectory directory;
  reactor->run(watch_windows(&reactor->env(), open_rocks(reactor->env(), directory / "kv").value().get()));
  const std::vector<std::string> keys = window_of(*open_rocks(reactor->env(), directory / "kv").value(), "b");
  ASSERT_EQ(std::ssize(keys), kWindowRows);
  EXPECT_EQ(keys.front(), fmt::format("b{:06}00", kWindowMoves - 1));
}

}  // namespace
}  // namespace claudefs::store
