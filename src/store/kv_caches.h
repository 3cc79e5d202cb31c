// The two caches in front of a node's key-value store: docs/decisions/0060-two-store-caches.md.
// Each wraps any Kv, must see all of its writes, and must outlive the use of its iterators.
#pragma once

#include <atomic>

#include "store/kv.h"

namespace claudefs::store {

// Forwards every call.
class KvWrapper : public Kv {
 public:
  explicit KvWrapper(std::unique_ptr<Kv> below) : below_(std::move(below)) {}
  Result<std::optional<std::string>> get(std::string_view key) const override { return below_->get(key); }
  Result<void> write(const KvBatch& batch) override { return below_->write(batch); }
  std::unique_ptr<KvIterator> iterate() const override { return below_->iterate(); }
  runtime::Task<Result<void>> flush() override { return below_->flush(); }
  bool is_stalled() const override { return below_->is_stalled(); }
  u64 disk_bytes() const override { return below_->disk_bytes(); }
  u64 room_to_flush() const override { return below_->room_to_flush(); }
  std::vector<KvFile> files() const override { return below_->files(); }
  runtime::Task<Result<void>> verify(std::string file) override { return below_->verify(std::move(file)); }
  runtime::Task<Result<void>> check_space(u64 bytes) override { return below_->check_space(bytes); }
  std::unique_ptr<Kv> add_partition(runtime::Env& env) override { return below_->add_partition(env); }
  void set_cached_only(bool only) override { below_->set_cached_only(only); }
  std::unique_ptr<Kv> snapshot() override { return below_->snapshot(); }

 protected:
  Kv& below() const { return *below_; }

 private:
  std::unique_ptr<Kv> below_;
};

struct RowCacheOptions {
  std::size_t max_bytes = 16_MiB;
  std::size_t max_dirty_bytes = 256_KiB;  // a write-back of this size blocks the reactor for a millisecond
  // The dirty bytes for which all caches of one store need room on its disk.
  std::shared_ptr<std::atomic<u64>> reserved = std::make_shared<std::atomic<u64>>(0);
};
// A write-back cache of rows, and of keys that were not found.
std::unique_ptr<Kv> with_row_cache(std::unique_ptr<Kv> below, RowCacheOptions options = {});

struct GapCacheOptions {
  std::size_t max_gaps = 16384;  // about 3 MiB, and enough for the empty tables of 256 shards
  u64 min_tombstones = 16;       // between two rows, stepping over fewer is cheaper than a seek
};
// A cache of gaps: key ranges without rows. Gets and scans inside a gap do not reach the store.
std::unique_ptr<Kv> with_gap_cache(std::unique_ptr<Kv> below, GapCacheOptions options = {});

// Both caches, and another pair for each add_partition().
std::unique_ptr<Kv> with_caches(std::unique_ptr<Kv> store, RowCacheOptions rows = {},
                                GapCacheOptions gaps = {});

}  // namespace claudefs::store
