// Goal: the metadata store reports a stall before RocksDB blocks a write.
// Method: occupy RocksDB's flush threads, so that a write that waited for them would never return.
#include <rocksdb/env.h>

#include <atomic>

#include "store/kv_uncached.h"
#include "store/tests/support.h"

namespace claudefs::store {
namespace {

std::atomic<bool> flushes_blocked = false;

TEST(RocksKv, ReportsAStallBeforeWritesBlock) {
  const auto reactor = make_reactor();
  const TemporaryDirectory directory;
  const auto kv = open_rocks(reactor->env(), directory / "kv", {.write_buffer_bytes = 1_MiB}).value();
  EXPECT_FALSE(kv->is_stalled());
  rocksdb::Env& threads = *rocksdb::Env::Default();
  flushes_blocked = true;
  for (int i = 0; i < threads.GetBackgroundThreads(rocksdb::Env::HIGH); ++i)
    threads.Schedule([](void*) { flushes_blocked.wait(true); }, nullptr, rocksdb::Env::HIGH);

  int rows = 0;
  const auto write_row = [&] {
    KvBatch batch;
    batch.put(std::to_string(rows++), std::string(1_KiB, 'x'));
    EXPECT_TRUE(kv->write(batch));
  };
  while (!kv->is_stalled()) write_row();
  for (int i = 0; i < 300; ++i) write_row();  // some writers cannot pause

  flushes_blocked = false;
  flushes_blocked.notify_all();
  while (kv->is_stalled()) threads.SleepForMicroseconds(1000);
  for (int row = 0; row < rows; ++row) EXPECT_TRUE(kv->get(std::to_string(row)).value());
}

TEST(RocksKv, ReportsAHungReadOfTheStripIndex) {
  const auto reactor = make_reactor();
  const TemporaryDirectory directory;
  const auto kv = open_rocks(reactor->env(), directory / "kv", {}).value();
  const std::unique_ptr<Kv> partition = kv->add_partition(reactor->env());
  const std::unique_ptr<Kv> index = add_uncached(*kv, reactor->env());
  std::unique_ptr<Kv> of_worker = index->snapshot();
  ASSERT_NE(of_worker, nullptr);
  const auto wait = [](runtime::Env* env, const Kv* hung) -> runtime::Task<void> {
    while (!hung->is_stalled()) co_await env->executor().sleep(std::chrono::milliseconds(100));
  };
  reactor->run(wait(&reactor->env(), index.get()));
  EXPECT_TRUE(kv->is_stalled());
  EXPECT_FALSE(partition->is_stalled());
  of_worker.reset();
  EXPECT_FALSE(kv->is_stalled());
}

}  // namespace
}  // namespace claudefs::store
