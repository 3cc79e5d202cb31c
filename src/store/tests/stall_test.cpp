// Goal: the metadata store reports a stall before RocksDB blocks a write.
// Method: occupy RocksDB's flush threads, so that a write that waited for them would never return.
#include <rocksdb/env.h>

#include <atomic>

#include "store/kv.h"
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

}  // namespace
}  // namespace claudefs::store
