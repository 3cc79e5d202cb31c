#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>

#include "base/mutant.h"
#include "base/ordered_key.h"
#include "store/detail/uncached_view.h"
#include "store/kv_caches.h"

namespace claudefs::store {
namespace {

using CachedRow = std::optional<std::string>;  // nullopt: there is no such row
using DirtyRows = KeyMap<CachedRow>;

std::size_t value_bytes(const CachedRow& row) { return row ? row->size() : 0; }

bool removes_range(const KvBatch& batch) {
  return std::ranges::count(batch.ops(), KvBatch::Op::Kind::remove_range, &KvBatch::Op::kind) != 0;
}

KvBatch batch_of_dirty(const DirtyRows& dirty) {
  KvBatch batch;
  for (const auto& [key, row] : dirty) {
    if (row)
      batch.put(key.text, *row);
    else
      batch.remove(key.text);
  }
  return batch;
}

// Shows the dirty rows on top of the store's.
class DirtyRowIterator final : public KvIterator {
 public:
  DirtyRowIterator(std::shared_ptr<const DirtyRows> dirty, std::unique_ptr<KvIterator> below, u64& skipped)
      : dirty_(std::move(dirty)),
        below_(std::move(below)),
        skipped_(skipped),
        at_(dirty_->end()),
        end_(at_) {}
  void seek(std::string_view key, std::string_view end) override {
    at_ = dirty_->lower_bound(SearchedKey(key));
    end_ = end.empty() ? dirty_->end() : dirty_->lower_bound(SearchedKey(std::max(key, end)));
    below_->seek(key, end);
    settle();
  }
  bool valid() const override { return on_dirty_ || below_->valid(); }
  void next() override {
    if (on_dirty_)
      step_dirty();
    else
      below_->next();
    settle();
  }
  std::string_view key() const override { return on_dirty_ ? at_->first.text : below_->key(); }
  std::string_view value() const override { return on_dirty_ ? *at_->second : below_->value(); }
  Result<void> status() const override { return below_->status(); }

 private:
  void step_dirty() {
    if (below_->valid() && below_->key() == at_->first.text) below_->next();
    ++at_;
  }
  void settle() {
    for (; at_ != end_; ++skipped_, step_dirty()) {
      // After an error below, further rows would look like a complete scan.
      on_dirty_ = below_->valid() ? at_->first.text <= below_->key() : below_->status().has_value();
      if (!on_dirty_ || at_->second) return;
    }
    on_dirty_ = false;
  }

  std::shared_ptr<const DirtyRows> dirty_;
  std::unique_ptr<KvIterator> below_;
  u64& skipped_;
  DirtyRows::const_iterator at_, end_;
  bool on_dirty_ = false;
};

class RowCache final : public KvWrapper {
 public:
  RowCache(std::unique_ptr<Kv> store, RowCacheOptions options)
      : KvWrapper(std::move(store)), options_(std::move(options)) {
    reserve_room();
  }
  ~RowCache() override { *options_.reserved -= reserved_; }
  RowCache(const RowCache&) = delete;
  RowCache& operator=(const RowCache&) = delete;

  Result<CachedRow> get(std::string_view key) const override {
    if (const auto hit = young_.find(key); hit != young_.end()) return hit->second;
    Result<CachedRow> row = load(key);
    if (row && value_bytes(*row) <= kMaxReadBytes) remember(key, *row);
    return row;
  }

  Result<void> write(const KvBatch& batch) override {
    if (removes_range(batch)) {
      TRY(write_back());
      young_.clear();
      old_.clear();
      young_bytes_ = 0;
      return below().write(batch);
    }
    if (has_iterators() || is_due()) TRY(write_back_unless_full());
    if (has_iterators()) dirty_ = std::make_shared<DirtyRows>(*dirty_);
    auto previous = dirty_->end();
    for (const KvBatch::Op& op : batch.ops()) previous = apply(op, previous);
    reserve_room();
    return {};
  }

  std::unique_ptr<Kv> snapshot() override {
    return write_back_unless_full() && dirty_->empty() ? below().snapshot() : nullptr;
  }

  std::unique_ptr<KvIterator> iterate() const override {
    if (dirty_->empty()) return below().iterate();
    return std::make_unique<DirtyRowIterator>(dirty_, below().iterate(), skipped_);
  }

  runtime::Task<Result<void>> flush() override {
    Result<void> space = co_await below().check_space(*options_.reserved - reserved_ + dirty_bytes_).result();
    if (space || space.error().code == Errc::no_space) disk_full_ = !space;
    if (!space) co_return space;
    if (!CFS_MUTANT(store_flush_skips_dirty)) co_await write_back();
    co_return co_await below().flush().result();
  }

  u64 room_to_flush() const override { return below().room_to_flush() + 2 * *options_.reserved; }

 private:
  using Kind = KvBatch::Op::Kind;
  struct Hash : std::hash<std::string_view> {
    using is_transparent = void;
  };
  using Generation = boost::unordered_flat_map<std::string, CachedRow, Hash, std::equal_to<>>;
  static constexpr std::size_t kMaxReadBytes = 16_KiB;
  static constexpr u64 kMaxSkipsPerRow = 16;  // about the cost of writing the row back

  Result<CachedRow> load(std::string_view key) const {
    if (const auto hit = old_.find(key); hit != old_.end()) return hit->second;
    if (const auto hit = dirty_->find(SearchedKey(key)); hit != dirty_->end()) return hit->second;
    return below().get(key);
  }

  void remember(std::string_view key, const CachedRow& row) const {
    if (young_bytes_ >= options_.max_bytes / 2) {
      old_.swap(young_);
      young_.clear();
      young_bytes_ = 0;
    }
    auto at = young_.find(key);
    if (at == young_.end()) {
      at = young_.try_emplace(std::string(key)).first;
      young_bytes_ += 2 * sizeof(*at) + key.size();
    }
    young_bytes_ = young_bytes_ - value_bytes(at->second) + value_bytes(row);
    at->second = row;
  }

  // A shard's batch is sorted, so a key often belongs right after the previous one.
  DirtyRows::iterator find_dirty(const SearchedKey& key, DirtyRows::iterator previous) {
    if (previous != dirty_->end() && previous->first < key)
      if (const auto next = std::next(previous); next == dirty_->end() || !(next->first < key)) return next;
    return dirty_->lower_bound(key);
  }

  DirtyRows::iterator apply(const KvBatch::Op& op, DirtyRows::iterator previous) {
    const SearchedKey key(op.key);
    auto at = find_dirty(key, previous);
    if (at == dirty_->end() || key < at->first) {
      at = dirty_->emplace_hint(at, op.key, std::nullopt);
      dirty_bytes_ += op.key.size();
    }
    CachedRow& row = at->second;
    dirty_bytes_ = dirty_bytes_ - value_bytes(row) + op.value.size();
    if (op.kind == Kind::put)
      row = op.value;
    else
      row.reset();
    if (row || !CFS_MUTANT(store_caches_removed_row)) remember(op.key, row);
    return at;
  }

  bool has_iterators() const { return dirty_.use_count() > 1; }
  bool is_due() const {
    return dirty_bytes_ >= options_.max_dirty_bytes || skipped_ > kMaxSkipsPerRow * dirty_->size();
  }

  // The shared sum changes only while the dirty rows exceed their limit.
  void reserve_room() {
    const u64 needed = std::max(dirty_bytes_, options_.max_dirty_bytes);
    if (needed != reserved_) *options_.reserved += needed - std::exchange(reserved_, needed);
  }

  Result<void> write_back_unless_full() {
    if (disk_full_) return {};
    Result<void> written = write_back();
    if (!written && written.error().code != Errc::no_space) return written;
    disk_full_ = !written;
    return {};
  }

  // One batch, so that the store always has a prefix of the batches written here.
  Result<void> write_back() {
    skipped_ = 0;
    if (dirty_->empty()) return {};
    TRY(below().write(batch_of_dirty(*dirty_)));
    dirty_ = std::make_shared<DirtyRows>();
    dirty_bytes_ = 0;
    reserve_room();
    return {};
  }

  const RowCacheOptions options_;
  mutable Generation young_, old_;  // a young row hides an old one
  mutable std::size_t young_bytes_ = 0;
  std::shared_ptr<DirtyRows> dirty_ = std::make_shared<DirtyRows>();  // immutable while iterators share it
  std::size_t dirty_bytes_ = 0;
  u64 reserved_ = 0;         // its part of RowCacheOptions::reserved
  mutable u64 skipped_ = 0;  // dirty removals that scans have stepped over
  // RocksDB aborts if it continues after a full disk. So dirty rows stay here; the Raft log has them too.
  bool disk_full_ = false;
};

class ColdRowsIterator final : public KvIterator {
 public:
  void seek(std::string_view, std::string_view) override {}
  bool valid() const override { return false; }
  void next() override {}
  std::string_view key() const override { return {}; }
  std::string_view value() const override { return {}; }
  Result<void> status() const override { return fail(kColdRead); }
};

// It tests `is_behind` before it reads, so it sees every write that had returned by then, or fails.
class UncachedReader final : public KvWrapper {
 public:
  UncachedReader(std::unique_ptr<Kv> store, std::shared_ptr<const std::atomic<bool>> is_behind)
      : KvWrapper(std::move(store)), is_behind_(std::move(is_behind)) {}

  Result<CachedRow> get(std::string_view key) const override {
    if (*is_behind_) return fail(kColdRead);
    return below().get(key);
  }
  std::unique_ptr<KvIterator> iterate() const override {
    if (*is_behind_) return std::make_unique<ColdRowsIterator>();
    return below().iterate();
  }
  std::unique_ptr<Kv> snapshot() override { return *is_behind_ ? nullptr : below().snapshot(); }
  Result<void> write(const KvBatch&) override { return fail(Errc::unsupported, "this view is read-only"); }
  std::unique_ptr<Kv> add_partition(runtime::Env&) override { return nullptr; }

 private:
  const std::shared_ptr<const std::atomic<bool>> is_behind_;
};

class UncachedView final : public KvWrapper {
 public:
  UncachedView(std::unique_ptr<Kv> store, detail::DiskFull disk_full,
               std::shared_ptr<std::atomic<u64>> reserved)
      : KvWrapper(std::move(store)), disk_full_(std::move(disk_full)), reserved_(std::move(reserved)) {}
  ~UncachedView() override { *reserved_ -= dirty_bytes_; }
  UncachedView(const UncachedView&) = delete;
  UncachedView& operator=(const UncachedView&) = delete;

  Result<CachedRow> get(std::string_view key) const override {
    TRY(write_back_unless_full());  // the other reactors need not wait for the next write
    if (const auto hit = dirty_->find(SearchedKey(key)); hit != dirty_->end()) return hit->second;
    return below().get(key);
  }

  Result<void> write(const KvBatch& batch) override {
    if (removes_range(batch)) {
      TRY(write_back());
      return below().write(batch);
    }
    TRY(write_back_unless_full());
    if (dirty_->empty() && !*disk_full_) {
      Result<void> written = below().write(batch);
      if (!finds_disk_full(written)) return written;
    }
    keep(batch);
    return {};
  }

  std::unique_ptr<KvIterator> iterate() const override {
    if (dirty_->empty()) return below().iterate();
    return std::make_unique<DirtyRowIterator>(dirty_, below().iterate(), skipped_);
  }
  std::unique_ptr<Kv> snapshot() override { return dirty_->empty() ? below().snapshot() : nullptr; }

  runtime::Task<Result<void>> flush() override {
    co_await below().check_space(*reserved_);
    co_await write_back();
    co_return co_await below().flush().result();
  }

  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    std::unique_ptr<Kv> store = below().add_partition(env);
    return store ? std::make_unique<UncachedReader>(std::move(store), has_dirty_rows_) : nullptr;
  }

 private:
  void keep(const KvBatch& batch) {
    *has_dirty_rows_ = true;
    if (dirty_.use_count() > 1) dirty_ = std::make_shared<DirtyRows>(*dirty_);
    const u64 before = dirty_bytes_;
    for (const KvBatch::Op& op : batch.ops()) {
      auto at = dirty_->find(SearchedKey(op.key));
      if (at == dirty_->end()) {
        at = dirty_->emplace(op.key, std::nullopt).first;
        dirty_bytes_ += op.key.size();
      }
      dirty_bytes_ = dirty_bytes_ - value_bytes(at->second) + op.value.size();
      at->second = op.kind == KvBatch::Op::Kind::put ? CachedRow(op.value) : std::nullopt;
    }
    *reserved_ += dirty_bytes_ - before;
  }

  bool finds_disk_full(const Result<void>& written) const {
    if (written || written.error().code != Errc::no_space) return false;
    *disk_full_ = true;
    return true;
  }

  Result<void> write_back_unless_full() const {
    if (*disk_full_) return {};
    Result<void> written = write_back();
    return finds_disk_full(written) ? Result<void>() : written;
  }

  Result<void> write_back() const {
    if (!*has_dirty_rows_) return {};
    TRY(below().write(batch_of_dirty(*dirty_)));
    dirty_ = std::make_shared<DirtyRows>();
    *reserved_ -= std::exchange(dirty_bytes_, 0);
    *has_dirty_rows_ = false;
    return {};
  }

  const detail::DiskFull disk_full_;
  const std::shared_ptr<std::atomic<u64>> reserved_;
  const std::shared_ptr<std::atomic<bool>> has_dirty_rows_ = std::make_shared<std::atomic<bool>>(false);
  mutable std::shared_ptr<DirtyRows> dirty_ = std::make_shared<DirtyRows>();  // as in RowCache
  mutable u64 dirty_bytes_ = 0;
  mutable u64 skipped_ = 0;
};

}  // namespace

std::unique_ptr<Kv> detail::make_uncached_view(std::unique_ptr<Kv> below, DiskFull disk_full,
                                               std::shared_ptr<std::atomic<u64>> reserved) {
  return std::make_unique<UncachedView>(std::move(below), std::move(disk_full), std::move(reserved));
}

std::unique_ptr<Kv> with_row_cache(std::unique_ptr<Kv> below, RowCacheOptions options) {
  return std::make_unique<RowCache>(std::move(below), std::move(options));
}

}  // namespace claudefs::store
