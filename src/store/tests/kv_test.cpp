// Goal: both stores behave like one ordered map, and a crash leaves a prefix of the batches.
// Method: random batches, compared with a std::map, on the store in memory and on RocksDB.
#include "store/kv.h"

#include <map>
#include <random>
#include <set>

#include "store/memory_kv.h"
#include "store/tests/support.h"

namespace claudefs::store {
namespace kv_test {
using Model = std::map<std::string, std::string>;

class SeededRandom final : public runtime::Random {
 public:
  explicit SeededRandom(u64 seed) : engine_(seed) {}
  u64 next() override { return engine_(); }
  void fill_secret(MutableByteSpan out) override {
    for (auto& b : out) b = static_cast<std::byte>(next());
  }

 private:
  std::mt19937_64 engine_;
};

std::string key_of(u64 n) { return fmt::format("k{:03}", n % 200); }
KvBatch draw_batch(runtime::Random& random, Model& model) {
  KvBatch batch;
  const u64 ops = random.between(1, 6);
  for (u64 i = 0; i < ops; ++i) {
    const std::string key = key_of(random.next());
    switch (random.between(0, 9)) {
      case 0: {
        const std::string end = key_of(random.next());  // the range is empty if this is before `key`
        batch.remove_range(key, end);
        if (key < end) model.erase(model.lower_bound(key), model.lower_bound(end));
        break;
      }
      case 1:
      case 2:
        batch.remove(key);
        model.erase(key);
        break;
      default: {
        const std::string value = std::to_string(random.next()) + std::string(1, '\0');
        batch.put(key, value);
        model[key] = value;
      }
    }
  }
  return batch;
}
Model contents(const Kv& kv) {
  Model out;
  auto it = kv.iterate();
  for (it->seek(""); it->valid(); it->next()) out.emplace(it->key(), it->value());
  EXPECT_TRUE(it->status().has_value());
  return out;
}
void follow_a_model(Kv& kv, u64 seed) {
  SeededRandom random(seed);
  Model model;
  Model at_view;
  std::unique_ptr<KvIterator> view;
  for (int i = 0; i < 600; ++i) {
    if (i == 300) {
      view = kv.iterate();
      at_view = model;
    }
    ASSERT_TRUE(kv.write(draw_batch(random, model)).has_value());
    const std::string key = key_of(random.next());
    const auto got = kv.get(key);
    ASSERT_TRUE(got.has_value());
    const auto want = model.find(key);
    ASSERT_EQ(got->has_value(), want != model.end());
    if (got->has_value()) {
      ASSERT_EQ(**got, want->second);
    }
  }
  EXPECT_EQ(contents(kv), model);
  Model seen;
  for (view->seek(""); view->valid(); view->next()) seen.emplace(view->key(), view->value());
  EXPECT_EQ(seen, at_view) << "an iterator sees the store as it was";
  auto it = kv.iterate();
  it->seek("k100");
  const auto want = model.lower_bound("k100");
  ASSERT_EQ(it->valid(), want != model.end());
  if (it->valid()) {
    EXPECT_EQ(it->key(), want->first);
  }
  Model some;
  for (it->seek("k03", end_of_prefix("k03")); it->valid(); it->next()) some.emplace(it->key(), it->value());
  EXPECT_EQ(some, Model(model.lower_bound("k03"), model.lower_bound("k04")));
  it->seek("k05", "k04");
  EXPECT_FALSE(it->valid()) << "an end before the beginning: nothing";
}

TEST(MemoryKv, IsAnOrderedMap) {
  for (u64 seed = 1; seed <= 10; ++seed) {
    MemoryKv kv;
    follow_a_model(kv, seed);
  }
}
// Each shard of a node keeps an iterator during a backup.
TEST(MemoryKv, IteratorsShareTheRowsThatHaveNotChanged) {
  const auto key = [](int row) { return fmt::format("{:05}", row); };
  MemoryKv kv;
  Model model;
  KvBatch batch;
  for (int row = 0; row < 3001; ++row) batch.put(key(row * 7 % 3001), model[key(row * 7 % 3001)] = key(row));
  ASSERT_TRUE(kv.write(batch).has_value());
  const std::unique_ptr<KvIterator> before = kv.iterate();
  batch.clear();
  batch.remove_range(key(0), key(1000));
  ASSERT_TRUE(kv.write(batch).has_value());
  EXPECT_EQ(contents(kv), Model(model.find(key(1000)), model.end()));
  Model seen;
  for (before->seek(""); before->valid(); before->next()) seen.emplace(before->key(), before->value());
  EXPECT_EQ(seen, model);
  const std::unique_ptr<KvIterator> after = kv.iterate();
  before->seek(key(2000));
  after->seek(key(2000));
  EXPECT_TRUE(before->value().data() == after->value().data());
}

TEST(RocksKv, IsAnOrderedMap) {
  TemporaryDirectory directory;
  auto reactor = make_reactor();
  auto kv = open_rocks(reactor->env(), directory / "kv");
  ASSERT_TRUE(kv.has_value()) << kv.error().to_string();
  follow_a_model(**kv, 1);
}

// Rows are kept in memory before they go to RocksDB, so this iterates at any moment, with longer values and
// flushes in between.
TEST(RocksKv, ViewsAreRightWhereverTheRowsLie) {
  TemporaryDirectory directory;
  auto reactor = make_reactor();
  auto opened = open_rocks(reactor->env(), directory / "kv");
  ASSERT_TRUE(opened.has_value()) << opened.error().to_string();
  Kv& kv = **opened;
  SeededRandom random(11);
  Model model;
  std::vector<std::pair<std::unique_ptr<KvIterator>, Model>> views;
  for (int i = 0; i < 3000; ++i) {
    KvBatch batch;
    for (u64 n = random.between(1, 4); n > 0; --n) {
      const std::string key = key_of(random.next());
      if (random.between(0, 9) < 3) {
        batch.remove(key);
        model.erase(key);
      } else {
        const std::string value(random.between(0, 600), static_cast<char>('a' + random.between(0, 25)));
        batch.put(key, value);
        model[key] = value;
      }
    }
    if (random.between(0, 99) == 0) {
      batch.remove_range("k050", "k070");
      model.erase(model.lower_bound("k050"), model.lower_bound("k070"));
    }
    ASSERT_TRUE(kv.write(batch).has_value());
    if (random.between(0, 199) == 0) ASSERT_TRUE(run(*reactor, kv.flush()).has_value());
    if (random.between(0, 19) == 0) views.emplace_back(kv.iterate(), model);
    if (views.size() > 3) views.erase(views.begin());
    for (auto& [view, then] : views) {
      const std::string from = key_of(random.next());
      const std::string end = random.between(0, 2) == 0 ? "" : key_of(random.next());
      auto want = then.lower_bound(from);
      const auto behind = end.empty() ? then.end() : then.lower_bound(std::max(from, end));
      view->seek(from, end);
      for (int steps = 0; steps < 8 && want != behind; ++steps, ++want, view->next()) {
        ASSERT_TRUE(view->valid());
        ASSERT_EQ(view->key(), want->first);
        ASSERT_EQ(view->value(), want->second);
      }
      ASSERT_EQ(view->valid(), want != behind);
    }
  }
  EXPECT_EQ(contents(kv), model);
}

u64 bytes_read_by_this_process() {
  std::ifstream io("/proc/self/io");
  std::string name;
  u64 bytes = 0;
  io >> name >> bytes;
  CFS_CHECK(name == "rchar:");
  return bytes;
}

// The filter and the index of a table grow with it. If each read of a row loaded them completely, a directory
// of a million files would cost three quarters of the servers' time.
TEST(RocksKv, ARowOfALargeTableCostsAFewBlocks) {
  const auto reactor = make_reactor();
  const TemporaryDirectory directory;
  RocksOptions options;
  options.cache_bytes = 512_KiB;
  options.write_buffer_bytes = 64_MiB;
  auto kv = open_rocks(reactor->env(), directory / "kv", options);
  ASSERT_TRUE(kv.has_value()) << kv.error().text;
  constexpr u64 kFlushes = 4, kBatches = 120, kBatch = 1000;
  const auto row = [](u64 n) { return fmt::format("{:08}", n); };
  // Every table covers all keys, so that they are merged into one table below the level of new ones.
  for (u64 flush = 0; flush < kFlushes; ++flush) {
    for (u64 b = 0; b < kBatches; ++b) {
      KvBatch batch;
      for (u64 i = 0; i < kBatch; ++i) batch.put(row((b * kBatch + i) * kFlushes + flush), "v");
      ASSERT_TRUE((*kv)->write(batch).has_value());
    }
    ASSERT_TRUE(run(*reactor, (*kv)->flush()).has_value());
  }
  for (int wait = 0; (*kv)->files().size() > 1; ++wait) {
    ASSERT_LT(wait, 6000) << "not compacted";
    ::usleep(10'000);
  }
  constexpr u64 kReads = 500;
  SeededRandom random(1);
  const u64 before = bytes_read_by_this_process();
  for (u64 i = 0; i < kReads; ++i) {
    const u64 n = random.between(0, kFlushes * kBatches * kBatch - 1);
    const Result<std::optional<std::string>> found = (*kv)->get(row(n));
    ASSERT_TRUE(found.has_value() && found->has_value());
    const Result<std::optional<std::string>> none = (*kv)->get(row(n) + "x");
    ASSERT_TRUE(none.has_value() && !none->has_value());
  }
  const u64 each = (bytes_read_by_this_process() - before) / (2 * kReads);
  EXPECT_LT(each, 32_KiB);
  EXPECT_GT(each, 0u);  // otherwise this measures nothing
}

TEST(RocksKv, FlushedBatchesSurviveAProcessThatDies) {
  TemporaryDirectory directory;
  SeededRandom random(3);
  Model model;
  const std::string path = directory / "kv";
  const std::string copy = directory / "copy";
  auto reactor = make_reactor();
  auto kv = open_rocks(reactor->env(), path);
  ASSERT_TRUE(kv.has_value());
  for (int i = 0; i < 100; ++i) ASSERT_TRUE((*kv)->write(draw_batch(random, model)).has_value());
  ASSERT_TRUE(run(*reactor, (*kv)->flush()).has_value());
  Model later = model;
  ASSERT_TRUE((*kv)->write(draw_batch(random, later)).has_value());
  // The files that a dead process would leave.
  std::filesystem::copy(path, copy, std::filesystem::copy_options::recursive);
  auto revived = open_rocks(reactor->env(), copy);
  ASSERT_TRUE(revived.has_value()) << revived.error().to_string();
  EXPECT_EQ(contents(**revived), model);
  EXPECT_GT((*revived)->disk_bytes(), 0u);
}

// A disk that other programs have filled. Functions that the store does not need are unsupported.
struct SharedDisk final : runtime::Disk {
  runtime::Task<Result<std::unique_ptr<runtime::File>>> open(std::string, runtime::OpenMode) override {
    co_return fail(Errc::unsupported);
  }
  runtime::Task<Result<void>> remove(std::string) override { co_return fail(Errc::unsupported); }
  runtime::Task<Result<void>> rename(std::string, std::string) override { co_return fail(Errc::unsupported); }
  runtime::Task<Result<void>> make_directory(std::string) override { co_return fail(Errc::unsupported); }
  runtime::Task<Result<std::vector<std::string>>> list(std::string) override {
    co_return fail(Errc::unsupported);
  }
  runtime::Task<Result<void>> sync_directory(std::string) override { co_return fail(Errc::unsupported); }
  runtime::Task<Result<runtime::DiskSpace>> space(std::string) override {
    co_return runtime::DiskSpace{1_GiB, free};
  }
  u64 free = 0;
};
struct SharedDiskEnv final : runtime::Env {
  explicit SharedDiskEnv(runtime::Env& e) : env(e) {}
  runtime::Executor& executor() override { return env.executor(); }
  runtime::Random& random() override { return env.random(); }
  runtime::Offload& offload() override { return env.offload(); }
  runtime::Network& network() override { return env.network(); }
  runtime::Disk& disk() override { return shared; }
  runtime::Env& env;
  SharedDisk shared;
};

TEST(RocksKv, IsAskedToWriteNothingWhileItsDiskIsFull) {
  TemporaryDirectory directory;
  auto reactor = make_reactor();
  SharedDiskEnv env(reactor->env());
  Model model;
  {
    auto kv = open_rocks(env, directory / "kv");
    ASSERT_TRUE(kv.has_value());
    EXPECT_EQ(run(*reactor, (*kv)->flush()).error().code, Errc::no_space);
    KvBatch first;
    first.put(key_of(0), "first");
    ASSERT_TRUE((*kv)->write(first).has_value());
    const auto watching = (*kv)->iterate();
    for (int i = 0; i < 200; ++i) {
      KvBatch batch;
      batch.put(key_of(i), std::string(10'000, 'x'));
      model[key_of(i)] = std::string(10'000, 'x');
      ASSERT_TRUE((*kv)->write(batch).has_value());
    }
    watching->seek("", "");
    ASSERT_TRUE(watching->valid());
    EXPECT_EQ(watching->value(), "first");
    watching->next();
    EXPECT_FALSE(watching->valid()) << "it shows what came later";
    EXPECT_EQ(contents(**kv), model);
    EXPECT_EQ(run(*reactor, (*kv)->flush()).error().code, Errc::no_space);
    EXPECT_EQ((*kv)->disk_bytes(), 0u);
    env.shared.free = 1_GiB;
    ASSERT_TRUE(run(*reactor, (*kv)->flush()).has_value());
  }
  auto again = open_rocks(env, directory / "kv");
  ASSERT_TRUE(again.has_value());
  EXPECT_EQ(contents(**again), model);
}

TEST(RocksKv, FlushesInTheRoomThatItAsksFor) {
  TemporaryDirectory directory;
  auto reactor = make_reactor();
  SharedDiskEnv env(reactor->env());
  auto kv = open_rocks(env, directory / "kv");
  ASSERT_TRUE(kv.has_value());
  env.shared.free = (*kv)->room_to_flush();
  EXPECT_LT(env.shared.free, 100_MiB);
  for (int i = 0; i < 1000; ++i) {
    KvBatch batch;
    batch.put(key_of(i), std::string(10'000, 'x'));
    ASSERT_TRUE((*kv)->write(batch).has_value());
  }
  EXPECT_TRUE(run(*reactor, (*kv)->flush()).has_value());
}

TEST(RocksKv, AnErrorBelowAPathWithTheWordLockIsNoLock) {
  TemporaryDirectory directory;
  const std::string file = directory / "blockstorage";
  std::ofstream(file) << "no directory";
  auto reactor = make_reactor();
  const auto opened = open_rocks(reactor->env(), file + "/kv");
  ASSERT_FALSE(opened.has_value());
  EXPECT_EQ(opened.error().code, Errc::io_error) << opened.error().to_string();
}

TEST(RocksKv, TwoOwnersAreRefusedAndDamageIsNamed) {
  TemporaryDirectory directory;
  const std::string path = directory / "kv";
  auto reactor = make_reactor();
  {
    auto kv = open_rocks(reactor->env(), path);
    ASSERT_TRUE(kv.has_value());
    EXPECT_EQ(open_rocks(reactor->env(), path).error().code, Errc::locked);
    KvBatch batch;
    batch.put("a", "b");
    ASSERT_TRUE((*kv)->write(batch).has_value());
    ASSERT_TRUE(run(*reactor, (*kv)->flush()).has_value());
  }
  for (const auto& entry : std::filesystem::directory_iterator(path))
    if (entry.path().filename().string().starts_with("MANIFEST"))
      for (u64 at = 8; at < entry.file_size(); at += 16) flip_bit(entry.path().string(), at, 2);
  const auto hurt = open_rocks(reactor->env(), path);
  ASSERT_FALSE(hurt.has_value());
  EXPECT_EQ(hurt.error().code, Errc::corrupt);
  EXPECT_NE(hurt.error().text.find(path), std::string::npos);
  EXPECT_NE(hurt.error().text.find("rejoin"), std::string::npos);
}

TEST(RocksKv, VerifyFindsDamagedTables) {
  TemporaryDirectory directory;
  const std::string path = directory / "kv";
  auto reactor = make_reactor();
  auto kv = open_rocks(reactor->env(), path);
  ASSERT_TRUE(kv.has_value());
  SeededRandom random(5);
  KvBatch batch;
  for (int i = 0; i < 2000; ++i) batch.put(std::to_string(random.next()), std::to_string(random.next()));
  ASSERT_TRUE((*kv)->write(batch).has_value());
  ASSERT_TRUE(run(*reactor, (*kv)->flush()).has_value());
  const std::vector<KvFile> files = (*kv)->files();
  ASSERT_FALSE(files.empty());
  const auto verify = [&](const std::string& name) { return run(*reactor, (*kv)->verify(name)); };
  for (const KvFile& file : files) {
    const std::string table = path + file.name;
    ASSERT_EQ(std::filesystem::file_size(table), file.bytes);
    EXPECT_TRUE(verify(file.name).has_value());
    for (int i = 0; i < 40; ++i) {
      const u64 byte = random.between(0, file.bytes - 1);
      flip_bit(table, byte, 3);
      const Result<void> checked = verify(file.name);
      ASSERT_FALSE(checked.has_value()) << byte << " of " << file.bytes;
      EXPECT_EQ(checked.error().code, Errc::corrupt);
      EXPECT_NE(checked.error().text.find(table), std::string::npos);
      flip_bit(table, byte, 3);
    }
    EXPECT_TRUE(verify(file.name).has_value());
  }
  EXPECT_EQ(verify("/000000.sst").error().code, Errc::not_found);
}

TEST(MemoryKv, ACrashLeavesAPrefixAfterTheLastFlush) {
  auto reactor = make_reactor();
  std::set<std::size_t> kept;
  for (u64 seed = 1; seed <= 60; ++seed) {
    SeededRandom random(seed);
    MemoryKv kv;
    Model model;
    std::vector<Model> states;
    for (int i = 0; i < 20; ++i) ASSERT_TRUE(kv.write(draw_batch(random, model)).has_value());
    ASSERT_TRUE(run(*reactor, kv.flush()).has_value());
    states.push_back(model);
    for (int i = 0; i < 5; ++i) {
      ASSERT_TRUE(kv.write(draw_batch(random, model)).has_value());
      states.push_back(model);
    }
    EXPECT_EQ(kv.unflushed(), 5u);
    kv.crash(random);
    const auto at = std::find(states.begin(), states.end(), contents(kv));
    ASSERT_NE(at, states.end());
    kept.insert(static_cast<std::size_t>(at - states.begin()));
    kv.crash(random);  // everything that is left counts as durable
    EXPECT_EQ(contents(kv), *at);
  }
  EXPECT_GT(kept.size(), 3u) << "the crash must not always keep the same";
}

}  // namespace kv_test
}  // namespace claudefs::store
