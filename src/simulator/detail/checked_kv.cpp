#include "simulator/detail/checked_kv.h"

#include "base/check.h"
#include "store/kv_caches.h"
#include "store/memory_kv.h"

namespace claudefs::simulator {
namespace {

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
  bool valid() const override { return plain_->valid(); }
  std::string_view key() const override { return cached_->key(); }
  std::string_view value() const override { return cached_->value(); }

 private:
  void compare() const {
    CFS_CHECK(cached_->valid() == plain_->valid());
    CFS_CHECK(!valid() || (cached_->key() == plain_->key() && cached_->value() == plain_->value()));
  }

  std::unique_ptr<store::KvIterator> cached_, plain_;
};

class CheckedKv final : public store::KvWrapper {
 public:
  CheckedKv(std::unique_ptr<store::Kv> cached, const store::Kv& bottom, std::shared_ptr<store::Kv> plain)
      : KvWrapper(std::move(cached)), bottom_(bottom), plain_(std::move(plain)) {}
  std::unique_ptr<store::Kv> add_partition() override {
    return std::make_unique<CheckedKv>(below().add_partition(), bottom_, plain_);
  }
  Result<std::optional<std::string>> get(std::string_view key) const override {
    Result<std::optional<std::string>> cached = below().get(key);
    CFS_CHECK(cached.value() == plain_->get(key).value());
    return cached;
  }
  Result<void> write(const store::KvBatch& batch) override {
    TRY(plain_->write(batch));
    return below().write(batch);
  }
  std::unique_ptr<store::KvIterator> iterate() const override {
    return std::make_unique<CheckedIterator>(below(), *plain_);
  }
  runtime::Task<Result<void>> flush() override {
    co_await below().flush();
    co_await plain_->flush();
    CheckedIterator durable(bottom_, *plain_);
    for (durable.seek({}, {}); durable.valid();) durable.next();
    co_return Result<void>();
  }

 private:
  const store::Kv& bottom_;
  std::shared_ptr<store::Kv> plain_;
};

}  // namespace

std::unique_ptr<store::Kv> make_checked_kv(std::unique_ptr<store::Kv> memory, u64 variant) {
  const store::Kv& bottom = *memory;
  // A MemoryKv has no tombstones. With a minimum of 0, every gap between rows counts as if it had some.
  const store::GapCacheOptions gaps{.max_gaps = 512, .min_tombstones = variant % 4};
  const store::RowCacheOptions rows{.max_bytes = 64_KiB, .max_dirty_bytes = variant % 3 * 8_KiB};
  return std::make_unique<CheckedKv>(store::with_caches(std::move(memory), rows, gaps), bottom,
                                     std::make_shared<store::MemoryKv>());
}

}  // namespace claudefs::simulator
