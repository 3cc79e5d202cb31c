#include "simulator/detail/checked_kv.h"

#include <array>
#include <set>

#include "base/check.h"
#include "simulator/detail/block_cache.h"
#include "store/kv_uncached.h"
#include "store/memory_kv.h"

namespace claudefs::simulator {
namespace {

// While only cached rows are asked for, every so many reads are cold.
class ColdKv final : public store::KvWrapper {
 public:
  ColdKv(std::unique_ptr<store::Kv> rows, u64 every) : KvWrapper(std::move(rows)), every_(every) {}

  std::unique_ptr<store::Kv> add_partition(runtime::Env& env) override {
    return std::make_unique<ColdKv>(below().add_partition(env), every_);
  }
  void set_cached_only(bool only) override { cached_only_ = only; }
  Result<std::optional<std::string>> get(std::string_view key) const override {
    if (is_cold()) return fail(store::kColdRead);
    return below().get(key);
  }
  std::unique_ptr<store::KvIterator> iterate() const override {
    if (!cached_only_) return below().iterate();
    return std::make_unique<Iterator>(*this);
  }

 private:
  class Iterator final : public store::KvIterator {
   public:
    explicit Iterator(const ColdKv& kv) : kv_(kv), rows_(kv.below().iterate()) {}
    void seek(std::string_view key, std::string_view end) override {
      failed_ = kv_.is_cold();
      rows_->seek(key, end);
    }
    void next() override {
      failed_ = kv_.is_cold();
      rows_->next();
    }
    bool valid() const override { return !failed_ && rows_->valid(); }
    std::string_view key() const override { return rows_->key(); }
    std::string_view value() const override { return rows_->value(); }
    Result<void> status() const override { return failed_ ? fail(store::kColdRead) : Result<void>(); }

   private:
    const ColdKv& kv_;
    std::unique_ptr<store::KvIterator> rows_;
    bool failed_ = false;
  };

  bool is_cold() const { return cached_only_ && every_ != 0 && ++reads_ % every_ == 0; }

  const u64 every_;  // 0: none
  bool cached_only_ = false;
  mutable u64 reads_ = 0;
};

class CheckedIterator final : public store::KvIterator {
 public:
  CheckedIterator(const store::Kv& cached, const store::Kv& plain)
      : cached_(cached.iterate()), plain_(plain.iterate()) {}

  void seek(std::string_view key, std::string_view end) override {
    cached_->seek(key, end);
    plain_->seek(key, end);
    compare();
  }
  void next() override {
    cached_->next();
    plain_->next();
    compare();
  }
  bool valid() const override { return cached_->valid(); }
  std::string_view key() const override { return cached_->key(); }
  std::string_view value() const override { return cached_->value(); }
  Result<void> status() const override { return cached_->status(); }

 private:
  void compare() const {
    if (!valid() && !status()) return;
    CFS_CHECK(cached_->valid() == plain_->valid());
    CFS_CHECK(!valid() || (cached_->key() == plain_->key() && cached_->value() == plain_->value()));
  }

  std::unique_ptr<store::KvIterator> cached_, plain_;
};

class CheckedKv final : public store::KvWrapper, public store::LayeredKv {
 public:
  CheckedKv(std::unique_ptr<store::Kv> cached, const store::Kv& bottom, std::shared_ptr<store::Kv> plain)
      : KvWrapper(std::move(cached)), bottom_(bottom), plain_(std::move(plain)) {}

  std::unique_ptr<store::Kv> add_partition(runtime::Env& env) override {
    return std::make_unique<CheckedKv>(below().add_partition(env), bottom_, plain_);
  }
  std::unique_ptr<store::Kv> add_uncached(runtime::Env& env) override {
    return std::make_unique<CheckedKv>(store::add_uncached(below(), env), bottom_, plain_);
  }
  Result<std::optional<std::string>> get(std::string_view key) const override {
    Result<std::optional<std::string>> cached = below().get(key);
    CFS_CHECK(cached ? *cached == plain_->get(key).value() : cached.error().code == store::kColdRead);
    return cached;
  }
  Result<void> write(const store::KvBatch& batch) override {
    for (const store::KvBatch::Op& op : batch.ops()) unflushed_.insert(op.key);
    TRY(plain_->write(batch));
    return below().write(batch);
  }
  std::unique_ptr<store::KvIterator> iterate() const override {
    return std::make_unique<CheckedIterator>(below(), *plain_);
  }
  runtime::Task<Result<void>> flush() override {
    co_await below().flush();
    co_await plain_->flush();
    for (const std::string& key : std::exchange(unflushed_, {}))
      CFS_CHECK(bottom_.get(key).value() == plain_->get(key).value());
    co_return Result<void>();
  }

 private:
  const store::Kv& bottom_;
  std::shared_ptr<store::Kv> plain_;
  std::set<std::string> unflushed_;
};

}  // namespace

std::unique_ptr<store::Kv> make_checked_kv(std::unique_ptr<store::Kv> memory, u64 variant) {
  const store::Kv& bottom = *memory;
  // A MemoryKv has no tombstones. With a minimum of 0, every gap between rows counts as if it had some.
  const store::GapCacheOptions gaps{.max_gaps = 512, .min_tombstones = variant % 4};
  const store::RowCacheOptions rows{.max_bytes = 64_KiB, .max_dirty_bytes = variant % 3 * 8_KiB};
  constexpr std::array<u64, 5> kColdEvery{0, 0, 7, 61, 499};
  BlockCaches* const blocks = BlockCaches::current();
  // The gap cache would hide the scans of empty tables from the count.
  std::unique_ptr<store::Kv> cached =
      blocks != nullptr
          ? store::with_caches(blocks->wrap(std::move(memory)), {}, {.max_gaps = 4})
          : store::with_caches(
                std::make_unique<ColdKv>(std::move(memory), kColdEvery.at(variant % kColdEvery.size())), rows,
                gaps);
  return std::make_unique<CheckedKv>(std::move(cached), bottom, std::make_shared<store::MemoryKv>());
}

}  // namespace claudefs::simulator
