// The partitions of a store: docs/architecture/reactors.md, "Metadata shards".
#include "base/mutant.h"
#include "runtime/thread_lock.h"
#include "store/kv_caches.h"

namespace claudefs::store {
namespace {

using runtime::ThreadLock;

struct PartitionCaches {
  ThreadLock writer;  // taken first
  ThreadLock lock;
  std::unique_ptr<WriteBackKv> rows;
};

// The store as a partition's caches see it. Its slow calls release their lock, so that they block no other
// reader. Until a write-back returns, readers find its rows among the dirty ones.
class UnlockedStore final : public Kv {
 public:
  UnlockedStore(Kv& store, ThreadLock& lock) : store_(store), lock_(lock) {}
  Result<std::optional<std::string>> get(std::string_view key) const override {
    return unlocked([&] { return store_.get(key); });
  }
  Result<void> write(const KvBatch& batch) override {
    return unlocked([&] { return store_.write(batch); });
  }
  std::unique_ptr<KvIterator> iterate() const override { return store_.iterate(); }
  runtime::Task<Result<void>> flush() override { return store_.flush(); }
  u64 disk_bytes() const override { return store_.disk_bytes(); }

 private:
  template <class Call>
  std::invoke_result_t<Call> unlocked(Call call) const {
    lock_.unlock();
    auto result = call();
    lock_.lock();
    return result;
  }

  Kv& store_;
  ThreadLock& lock_;
};

// It shares the caches, because its owner may destroy it after the store.
class PartitionIterator final : public KvIterator {
 public:
  explicit PartitionIterator(std::shared_ptr<PartitionCaches> caches) : caches_(std::move(caches)) {
    const std::scoped_lock held(caches_->lock);
    below_ = caches_->rows->iterate();
  }
  ~PartitionIterator() override {
    const std::scoped_lock held(caches_->lock);
    below_.reset();
  }
  PartitionIterator(const PartitionIterator&) = delete;
  PartitionIterator& operator=(const PartitionIterator&) = delete;

  void seek(std::string_view key, std::string_view end) override {
    const std::scoped_lock held(caches_->lock);
    below_->seek(key, end);
  }
  void next() override {
    const std::scoped_lock held(caches_->lock);
    below_->next();
  }
  Result<void> status() const override {
    const std::scoped_lock held(caches_->lock);
    return below_->status();
  }
  // No other thread changes the current row.
  bool valid() const override { return below_->valid(); }
  std::string_view key() const override { return below_->key(); }
  std::string_view value() const override { return below_->value(); }

 private:
  std::shared_ptr<PartitionCaches> caches_;
  std::unique_ptr<KvIterator> below_;
};

class Partition final : public Kv {
 public:
  Partition(Kv& whole, std::shared_ptr<PartitionCaches> caches) : whole_(whole), caches_(std::move(caches)) {}
  Result<std::optional<std::string>> get(std::string_view key) const override {
    const std::scoped_lock held(caches_->lock);
    return caches_->rows->get(key);
  }
  Result<void> write(const KvBatch& batch) override {
    const std::scoped_lock writer(caches_->writer), held(caches_->lock);
    return caches_->rows->write(batch);
  }
  Result<void> write_back_if_due() override {
    const std::scoped_lock writer(caches_->writer), held(caches_->lock);
    return caches_->rows->write_back_if_due();
  }
  std::unique_ptr<KvIterator> iterate() const override {
    return std::make_unique<PartitionIterator>(caches_);
  }
  runtime::Task<Result<void>> flush() override {
    co_await whole_.check_space(0);
    co_return co_await whole_.flush().result();
  }
  u64 disk_bytes() const override { return whole_.disk_bytes(); }

 private:
  Kv& whole_;
  std::shared_ptr<PartitionCaches> caches_;
};

// Includes the partitions' dirty rows in the store's flushes, and in the space that these need.
class PartitionedKv final : public KvWrapper {
 public:
  PartitionedKv(std::unique_ptr<Kv> store, RowCacheOptions rows, GapCacheOptions gaps)
      : KvWrapper(std::move(store)), rows_(rows), gaps_(gaps) {
    rows_.deferred = true;
  }

  std::unique_ptr<Kv> add_partition() override {
    const auto caches = partitions_.emplace_back(std::make_shared<PartitionCaches>());
    caches->rows =
        with_row_cache(with_gap_cache(std::make_unique<UnlockedStore>(below(), caches->lock), gaps_), rows_);
    return std::make_unique<Partition>(*this, caches);
  }

  runtime::Task<Result<void>> check_space(u64 bytes) override {
    Result<void> space = co_await below().check_space(bytes + sum(&WriteBackKv::dirty_bytes)).result();
    if (!space && space.error().code != Errc::no_space) co_return space;
    for (const auto& caches : partitions_) {
      const std::scoped_lock writer(caches->writer), held(caches->lock);
      caches->rows->set_disk_full(!space);
    }
    co_return space;
  }
  runtime::Task<Result<void>> flush() override {
    if (!CFS_MUTANT(store_flush_skips_partitions)) co_await write_back_partitions();
    co_return co_await below().flush().result();
  }
  u64 room_to_flush() const override { return below().room_to_flush() + sum(&WriteBackKv::room_to_flush); }

 private:
  u64 sum(u64 (WriteBackKv::*figure)() const) const {
    u64 total = 0;
    for (const auto& caches : partitions_) {
      const std::scoped_lock held(caches->lock);
      total += std::invoke(figure, caches->rows);
    }
    return total;
  }
  Result<void> write_back_partitions() {
    for (const auto& caches : partitions_) {
      const std::scoped_lock writer(caches->writer), held(caches->lock);
      TRY(caches->rows->write_back());
    }
    return {};
  }

  RowCacheOptions rows_;
  GapCacheOptions gaps_;
  std::vector<std::shared_ptr<PartitionCaches>> partitions_;
};

}  // namespace

std::unique_ptr<Kv> with_caches(std::unique_ptr<Kv> store, RowCacheOptions rows, GapCacheOptions gaps) {
  return with_row_cache(with_gap_cache(std::make_unique<PartitionedKv>(std::move(store), rows, gaps), gaps),
                        rows);
}

}  // namespace claudefs::store
