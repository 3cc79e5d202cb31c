#include <algorithm>
#include <boost/unordered/unordered_flat_map.hpp>

#include "base/mutant.h"
#include "base/ordered_key.h"
#include "runtime/thread_lock.h"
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

// The rows that the uncached views of a store keep while its disk is full.
struct KeptRows {
  KeptRows(detail::DiskFull full, std::shared_ptr<std::atomic<u64>> sum)
      : disk_full(std::move(full)), reserved(std::move(sum)) {}
  ~KeptRows() { *reserved -= bytes; }
  KeptRows(const KeptRows&) = delete;
  KeptRows& operator=(const KeptRows&) = delete;

  const detail::DiskFull disk_full;
  const std::shared_ptr<std::atomic<u64>> reserved;
  std::atomic<bool> has_any = false;  // cleared only after they are written
  runtime::ThreadLock lock;           // for the rest
  DirtyRows rows;
  u64 bytes = 0;
};

// Each seek copies the kept rows of its range, since other reactors change them.
class KeptRowIterator final : public KvIterator {
 public:
  KeptRowIterator(KeptRows& kept, const Kv& below) : kept_(kept), below_(below) {}
  void seek(std::string_view key, std::string_view end) override {
    {
      const std::lock_guard lock(kept_.lock);
      const DirtyRows& all = kept_.rows;
      auto range = std::make_shared<const DirtyRows>(
          all.lower_bound(SearchedKey(key)),
          end.empty() ? all.end() : all.lower_bound(SearchedKey(std::max(key, end))));
      rows_.emplace(std::move(range), below_.iterate(), skipped_);
    }
    rows_->seek(key, end);
  }
  bool valid() const override { return rows_ && rows_->valid(); }
  void next() override { rows_->next(); }
  std::string_view key() const override { return rows_->key(); }
  std::string_view value() const override { return rows_->value(); }
  Result<void> status() const override { return rows_ ? rows_->status() : Result<void>(); }

 private:
  KeptRows& kept_;
  const Kv& below_;
  u64 skipped_ = 0;
  std::optional<DirtyRowIterator> rows_;
};

class UncachedView final : public KvWrapper {
 public:
  UncachedView(std::unique_ptr<Kv> store, std::shared_ptr<KeptRows> kept)
      : KvWrapper(std::move(store)), kept_(std::move(kept)) {}

  Result<CachedRow> get(std::string_view key) const override {
    if (kept_->has_any) {
      const std::lock_guard lock(kept_->lock);
      TRY(write_back_unless_full());
      if (const auto hit = kept_->rows.find(SearchedKey(key)); hit != kept_->rows.end()) return hit->second;
    }
    return below().get(key);
  }

  Result<void> write(const KvBatch& batch) override {
    if (kept_->has_any) {
      const std::lock_guard lock(kept_->lock);
      TRY(removes_range(batch) ? write_back() : write_back_unless_full());
    }
    if (removes_range(batch)) return below().write(batch);
    if (!kept_->has_any && !*kept_->disk_full) {
      Result<void> written = below().write(batch);
      if (!finds_disk_full(written)) return written;
    }
    keep(batch);
    return {};
  }

  std::unique_ptr<KvIterator> iterate() const override {
    if (!kept_->has_any) return below().iterate();
    return std::make_unique<KeptRowIterator>(*kept_, below());
  }
  std::unique_ptr<Kv> snapshot() override { return kept_->has_any ? nullptr : below().snapshot(); }

  runtime::Task<Result<void>> flush() override {
    co_await below().check_space(*kept_->reserved);
    std::unique_lock lock(kept_->lock);
    const Result<void> written = write_back();
    lock.unlock();
    co_await written;
    co_return co_await below().flush().result();
  }

  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    std::unique_ptr<Kv> store = below().add_partition(env);
    return store ? std::make_unique<UncachedView>(std::move(store), kept_) : nullptr;
  }

 private:
  void keep(const KvBatch& batch) {
    const std::lock_guard lock(kept_->lock);
    kept_->has_any = true;
    const u64 before = kept_->bytes;
    for (const KvBatch::Op& op : batch.ops()) {
      auto at = kept_->rows.find(SearchedKey(op.key));
      if (at == kept_->rows.end()) {
        at = kept_->rows.emplace(op.key, std::nullopt).first;
        kept_->bytes += op.key.size();
      }
      kept_->bytes = kept_->bytes - value_bytes(at->second) + op.value.size();
      at->second = op.kind == KvBatch::Op::Kind::put ? CachedRow(op.value) : std::nullopt;
    }
    *kept_->reserved += kept_->bytes - before;
  }

  bool finds_disk_full(const Result<void>& written) const {
    if (written || written.error().code != Errc::no_space) return false;
    *kept_->disk_full = true;
    return true;
  }

  // These two need the lock.
  Result<void> write_back_unless_full() const {
    if (*kept_->disk_full) return {};
    Result<void> written = write_back();
    return finds_disk_full(written) ? Result<void>() : written;
  }
  Result<void> write_back() const {
    if (!kept_->has_any) return {};
    TRY(below().write(batch_of_dirty(kept_->rows)));
    kept_->rows.clear();
    *kept_->reserved -= std::exchange(kept_->bytes, 0);
    kept_->has_any = false;
    return {};
  }

  const std::shared_ptr<KeptRows> kept_;
};

}  // namespace

std::unique_ptr<Kv> detail::make_uncached_view(std::unique_ptr<Kv> below, DiskFull disk_full,
                                               std::shared_ptr<std::atomic<u64>> reserved) {
  return std::make_unique<UncachedView>(
      std::move(below), std::make_shared<KeptRows>(std::move(disk_full), std::move(reserved)));
}

std::unique_ptr<Kv> with_row_cache(std::unique_ptr<Kv> below, RowCacheOptions options) {
  return std::make_unique<RowCache>(std::move(below), std::move(options));
}

}  // namespace claudefs::store
