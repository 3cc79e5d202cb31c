// Goal: reactors use one RocksDB through views of their own, and a view can tell that a read needs the disk.
// Method: real threads and real files. A store that has just been opened has nothing cached.
#include "runtime/reactors.h"
#include "store/kv_uncached.h"
#include "store/memory_kv.h"
#include "store/tests/support.h"

namespace claudefs::store {
namespace {

constexpr int kWindowRows = 50, kWindowMoves = 300;

std::vector<std::string> window_of(const Kv& kv, const std::string& prefix) {
  std::vector<std::string> keys;
  const auto it = kv.iterate();
  for (it->seek(prefix, end_of_prefix(prefix)); it->valid(); it->next()) keys.emplace_back(it->key());
  return keys;
}

runtime::Task<Result<void>> move_window(runtime::Env* env, Kv* whole, std::string prefix) {
  const std::unique_ptr<Kv> kv = whole->add_partition(*env);
  for (int move = 0; move < kWindowMoves; ++move) {
    KvBatch batch;
    for (const std::string& key : window_of(*kv, prefix)) batch.remove(key);
    for (int row = 0; row < kWindowRows; ++row)
      batch.put(fmt::format("{}{:06}{:02}", prefix, move, row), std::string(200, 'x'));
    co_await kv->write(batch);
    if (move % 100 == 99) co_await kv->flush();
  }
  co_return Result<void>();
}

runtime::Task<void> move_windows(runtime::Env* env, Kv* whole) {
  std::vector<runtime::Task<Result<void>>> movers;
  for (const unsigned index : {1U, 2U}) {
    runtime::IoReactor& reactor = *runtime::reactors_of(*env).at(index);
    movers.push_back(reactor.run(move_window(&reactor.env(), whole, std::to_string(index))));
  }
  for (const Result<void>& moved : co_await runtime::join_all(env->executor(), std::move(movers)))
    EXPECT_TRUE(moved);
}

runtime::Task<void> flush_rows(Kv* kv) { EXPECT_TRUE(co_await kv->flush()); }

TEST(RocksKv, EachReactorFlushesItsOwnPartition) {
  const auto reactor = runtime::Reactor::create({.reactors = 3}).value();
  const TemporaryDirectory directory;
  reactor->run(move_windows(&reactor->env(), open_rocks(reactor->env(), directory / "kv").value().get()));
  const std::unique_ptr<Kv> kv = open_rocks(reactor->env(), directory / "kv").value();
  for (const std::string prefix : {"1", "2"}) {
    const std::vector<std::string> keys = window_of(*kv, prefix);
    ASSERT_EQ(std::ssize(keys), kWindowRows);
    EXPECT_EQ(keys.front(), fmt::format("{}{:06}00", prefix, kWindowMoves - 1));
  }
}

TEST(RocksKv, AColdReadFailsUntilASnapshotHasMadeIt) {
  const auto reactor = runtime::Reactor::create({}).value();
  const TemporaryDirectory directory;
  const auto key_of = [](int row) { return fmt::format("row{:06}", row); };
  const auto value_of = [](int row) { return std::string(row % 3 == 0 ? 0 : 300, 'x'); };
  {
    const std::unique_ptr<Kv> kv = open_rocks(reactor->env(), directory / "kv").value();
    KvBatch batch;
    for (int row = 0; row < 20'000; ++row) batch.put(key_of(row), value_of(row));
    ASSERT_TRUE(kv->write(batch));
    reactor->run(flush_rows(kv.get()));
  }
  const std::unique_ptr<Kv> kv = open_rocks(reactor->env(), directory / "kv").value();
  kv->set_cached_only(true);
  for (int row = 1000; row < 20'000; row += 1000) {
    EXPECT_EQ(kv->get(key_of(row)).error().code, kColdRead) << row;
    const auto cold = kv->iterate();
    cold->seek(key_of(row), key_of(row + 1));
    ASSERT_FALSE(cold->valid());
    EXPECT_EQ(cold->status().error().code, kColdRead);

    EXPECT_EQ(kv->snapshot()->get(key_of(row)).value(), value_of(row));
    EXPECT_EQ(kv->get(key_of(row)).value(), value_of(row)) << row;
  }
  KvBatch dirty;
  dirty.put("new", "row");
  ASSERT_TRUE(kv->write(dirty));
  EXPECT_EQ(kv->snapshot()->get("new").value(), "row");
}

struct FillableDisk {
  MemoryKv rows;
  bool is_full = false;
  bool refuses_writes = false;
  u64 bytes_checked = 0;
};

class KvOnFillableDisk final : public KvWrapper {
 public:
  KvOnFillableDisk(runtime::Env& env, FillableDisk& disk)
      : KvWrapper(disk.rows.add_partition(env)), disk_(disk) {}
  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    return std::make_unique<KvOnFillableDisk>(env, disk_);
  }
  Result<void> write(const KvBatch& batch) override {
    if (disk_.refuses_writes) return fail(Errc::no_space);
    return below().write(batch);
  }
  runtime::Task<Result<void>> check_space(u64 bytes) override {
    disk_.bytes_checked = bytes;
    if (disk_.is_full) co_return fail(Errc::no_space);
    co_return Result<void>();
  }

 private:
  FillableDisk& disk_;
};

struct UncachedRowsOnAFullDisk : ::testing::Test {
  Result<void> put(const std::string& key, const std::string& value) const {
    KvBatch batch;
    batch.put(key, value);
    return index->write(batch);
  }

  const std::unique_ptr<runtime::Reactor> reactor = runtime::Reactor::create({}).value();
  FillableDisk disk;
  const std::unique_ptr<Kv> kv = with_caches(std::make_unique<KvOnFillableDisk>(reactor->env(), disk));
  const std::unique_ptr<Kv> shards = kv->add_partition(reactor->env());
  const std::unique_ptr<Kv> index = add_uncached(*kv, reactor->env());
  const std::unique_ptr<Kv> reader = index->add_partition(reactor->env());
};

TEST_F(UncachedRowsOnAFullDisk, StayInMemoryAndNoReaderSeesTheOldOnes) {
  ASSERT_TRUE(put("k1", "removed"));
  ASSERT_TRUE(put("k2", "old"));
  EXPECT_EQ(reader->get("k2").value(), "old");
  disk.is_full = true;
  ASSERT_FALSE(run(*reactor, shards->flush()));
  const u64 reserved = disk.bytes_checked;

  const std::size_t batches = disk.rows.unflushed();
  KvBatch batch;
  batch.remove("k1");
  batch.put("k2", "new");
  ASSERT_TRUE(index->write(batch));
  ASSERT_TRUE(put("k3", std::string(1000, 'x')));
  ASSERT_EQ(disk.rows.unflushed(), batches);
  EXPECT_EQ(index->get("k1").value(), std::nullopt);
  EXPECT_EQ(index->get("k2").value(), "new");
  EXPECT_EQ(window_of(*index, "k"), (std::vector<std::string>{"k2", "k3"}));
  EXPECT_EQ(reader->get("k1").value(), std::nullopt);
  EXPECT_EQ(reader->get("k2").value(), "new");
  EXPECT_EQ(window_of(*reader, "k"), (std::vector<std::string>{"k2", "k3"}));
  EXPECT_EQ(reader->snapshot(), nullptr);

  disk.is_full = false;
  ASSERT_TRUE(run(*reactor, shards->flush()));
  EXPECT_GT(disk.bytes_checked, reserved + 1000);
  EXPECT_EQ(index->get("k2").value(), "new");
  EXPECT_EQ(reader->get("k2").value(), "new");
  EXPECT_EQ(window_of(*reader, "k"), (std::vector<std::string>{"k2", "k3"}));
  ASSERT_TRUE(run(*reactor, shards->flush()));
  EXPECT_EQ(disk.bytes_checked, reserved);
}

TEST_F(UncachedRowsOnAFullDisk, StayInMemoryIfTheStoreRefusesThem) {
  disk.refuses_writes = true;
  ASSERT_TRUE(put("k1", "kept"));
  EXPECT_EQ(index->get("k1").value(), "kept");
  EXPECT_EQ(reader->get("k1").value(), "kept");
  disk.refuses_writes = false;
  ASSERT_TRUE(run(*reactor, kv->flush()));
  ASSERT_TRUE(put("k2", "written"));
  EXPECT_EQ(window_of(*reader, "k"), (std::vector<std::string>{"k1", "k2"}));
}

}  // namespace
}  // namespace claudefs::store
