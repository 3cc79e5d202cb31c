#include "client/detail/recovery/slab_heap.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/check.h"

namespace claudefs::client {
namespace {

constexpr std::size_t kMaxPageBytes = 64 << 10;
constexpr u64 kIdleTrims = 15;
constexpr std::size_t kSlabsPerTrim = 32;  // releasing one takes a fifth of a millisecond

// Four sizes for each doubling, then a quarter, a half and all of a slab.
constexpr auto kBlockSizes = [] {
  std::array<std::size_t, 51> sizes{};
  for (std::size_t i = 0; i < 48; ++i) sizes[i] = (4 + i % 4) * 16 << i / 4;
  for (std::size_t i = 0; i < 3; ++i) sizes[48 + i] = SlabHeap::kSlabBytes >> (2 - i);
  return sizes;
}();
static_assert(std::ranges::is_sorted(kBlockSizes));
constexpr u16 kPools = 2 * (kBlockSizes.size() + 1);

constexpr u8 size_class_of(std::size_t size) {
  return static_cast<u8>(std::ranges::lower_bound(kBlockSizes, size) - kBlockSizes.begin());
}

// Nearly all records are small. Block sizes are multiples of 16.
constexpr std::size_t kSmallBlock = 512;
constexpr auto kSmallClasses = [] {
  std::array<u8, kSmallBlock / 16 + 1> classes{};
  for (std::size_t i = 0; i < classes.size(); ++i) classes[i] = size_class_of(16 * i);
  return classes;
}();

SlabHeap::Use use_of(u16 pool) { return static_cast<SlabHeap::Use>(pool % 2); }

// The process may die between any two stores, so the compiler must keep their order.
template <class T>
void store_in_order(T& place, T value) {
  std::atomic_signal_fence(std::memory_order_seq_cst);
  std::atomic_ref(place).store(value, std::memory_order_relaxed);
  std::atomic_signal_fence(std::memory_order_seq_cst);
}

}  // namespace

std::size_t SlabHeap::block_bytes(u16 pool) { return kBlockSizes[pool / 2 - 1]; }

SlabHeap::SlabHeap(RecordMemory memory) : memory_(std::move(memory)), pools_(kPools) {
  const std::size_t size = memory_.bytes.size();
  CFS_CHECK(size >= RecordStore::kMinMemory);
  std::byte* const begin = memory_.bytes.data();
  slab_count_ = reinterpret_cast<u32*>(begin + kHeaderBytes);
  table_ = reinterpret_cast<Entry*>(slab_count_ + 1);
  const std::size_t table_end = kHeaderBytes + sizeof(u32) + size / kSlabBytes * sizeof(Entry);
  const std::size_t first = (table_end + kMaxPageBytes - 1) / kMaxPageBytes * kMaxPageBytes;
  slabs_begin_ = begin + first;
  max_slabs_ = static_cast<u32>((size - first) / kSlabBytes);
  slabs_.resize(std::min(*slab_count_, max_slabs_));
  kept_.resize(slabs_.size());
  for (u32 index = 0; index < slabs_.size(); ++index) {
    const Entry entry = table_[index];
    if (entry.pool < 2 || entry.pool >= kPools || entry.blocks > kSlabBytes / block_bytes(entry.pool))
      continue;
    slabs_[index].pool = entry.pool;
    slabs_[index].blocks = entry.blocks;
    kept_[index].resize(entry.blocks);
  }
}

std::vector<MutableByteSpan> SlabHeap::record_blocks() const {
  std::vector<MutableByteSpan> out;
  for (u32 index = 0; index < slabs_.size(); ++index)
    if (const Slab& slab = slabs_[index]; use_of(slab.pool) == Use::record)
      for (std::size_t block = 0, bytes = block_bytes(slab.pool); block < slab.blocks; ++block)
        out.emplace_back(start_of(index) + block * bytes, bytes);
  return out;
}

std::byte* SlabHeap::data_block_around(u64 offset, u64 size) const {
  const u64 in_slabs = offset - static_cast<u64>(slabs_begin_ - memory_.bytes.data());
  if (in_slabs / kSlabBytes >= slabs_.size()) return nullptr;
  const auto index = static_cast<u32>(in_slabs / kSlabBytes);
  const Slab& slab = slabs_[index];
  if (slab.pool == 0 || use_of(slab.pool) != Use::data) return nullptr;
  const std::size_t bytes = block_bytes(slab.pool), at = in_slabs % kSlabBytes;
  if (at / bytes >= slab.blocks || size > bytes - at % bytes) return nullptr;
  return start_of(index) + at / bytes * bytes;
}

void SlabHeap::keep(const std::byte* block) {
  const auto offset = static_cast<std::size_t>(block - slabs_begin_);
  const std::size_t index = offset / kSlabBytes;
  kept_[index][offset % kSlabBytes / block_bytes(slabs_[index].pool)] = true;
}

void SlabHeap::end_load() {
  for (u32 index = 0; index < slabs_.size(); ++index) {
    Slab& slab = slabs_[index];
    slab.used = static_cast<u16>(std::ranges::count(kept_[index], true));
    if (slab.used == 0) {
      store_in_order(table_[index].pool, u16{0});
      slab = {};
      idle_.push_back(index);
      continue;
    }
    for (u16 block = 0; block < slab.blocks; ++block)
      if (!kept_[index][block]) slab.free.push_back(block);
    if (slab.used < kSlabBytes / block_bytes(slab.pool)) open(index);
  }
  kept_ = {};
  resident_slabs_ = slabs_.size();
}

void SlabHeap::open(u32 slab) {
  std::vector<u32>& pool = pools_[slabs_[slab].pool];
  slabs_[slab].position = static_cast<u32>(pool.size());
  pool.push_back(slab);
}

void SlabHeap::close(u32 slab) {
  std::vector<u32>& pool = pools_[slabs_[slab].pool];
  const u32 position = *slabs_[slab].position;
  pool[position] = pool.back();
  slabs_[pool[position]].position = position;
  pool.pop_back();
  slabs_[slab].position.reset();
}

std::optional<u32> SlabHeap::take_slab(u16 pool) {
  u32 index = 0;
  if (!idle_.empty()) {
    index = idle_.back();
    idle_.pop_back();
  } else if (!released_.empty()) {
    index = released_.back();
    released_.pop_back();
    ++resident_slabs_;
  } else if (slabs_.size() < max_slabs_) {
    index = static_cast<u32>(slabs_.size());
    slabs_.emplace_back();
    table_[index] = {};
    store_in_order(*slab_count_, index + 1);
    ++resident_slabs_;
  } else {
    return std::nullopt;
  }
  slabs_[index].pool = pool;
  store_in_order(table_[index].blocks, u16{0});
  store_in_order(table_[index].pool, pool);
  open(index);
  return index;
}

std::byte* SlabHeap::allocate(std::size_t size, Use use) {
  const std::size_t size_class = size <= kSmallBlock ? kSmallClasses[(size + 15) / 16] : size_class_of(size);
  if (size_class == kBlockSizes.size()) return nullptr;
  const auto pool = static_cast<u16>(2 * (size_class + 1) + static_cast<u16>(use));
  const std::size_t bytes = block_bytes(pool);
  std::unique_lock lock(lock_);
  const std::optional<u32> index = pools_[pool].empty() ? take_slab(pool) : pools_[pool].back();
  if (!index) return nullptr;
  Slab& slab = slabs_[*index];
  std::byte* const block = start_of(*index) + bytes * (slab.free.empty() ? slab.blocks : slab.free.back());
  if (slab.free.empty()) {
    if (use == Use::record) std::memset(block, 0, sizeof(u64));
    store_in_order(table_[*index].blocks, ++slab.blocks);
  } else {
    slab.free.pop_back();
  }
  if ((++slab.used + std::size_t{1}) * bytes > kSlabBytes) close(*index);
  const bool populates = bytes == kSlabBytes && !std::exchange(slab.is_populated, true);
  lock.unlock();
  // Linux fails a request if its copy into the block faults while this process is being killed.
  if (populates && memory_.populate) memory_.populate({block, bytes});
  return block;
}

void SlabHeap::free(std::byte* block) {
  const auto offset = static_cast<std::size_t>(block - slabs_begin_);
  const auto index = static_cast<u32>(offset / kSlabBytes);
  const std::lock_guard lock(lock_);
  if (is_frozen_) return;
  Slab& slab = slabs_[index];
  if (!slab.position) open(index);
  const std::size_t bytes = block_bytes(slab.pool);
  slab.free.push_back(static_cast<u16>(offset % kSlabBytes / bytes));
  if (--slab.used != 0 || (pools_[slab.pool].size() == 1 && bytes < kMaxPageBytes)) return;
  close(index);
  store_in_order(table_[index].pool, u16{0});
  slab.pool = slab.blocks = 0;
  slab.free.clear();
  slab.idle_since = trims_;
  idle_.push_back(index);
}

void SlabHeap::freeze() {
  const std::lock_guard lock(lock_);
  is_frozen_ = true;
}

bool SlabHeap::contains(ByteSpan bytes) const {
  const std::less<const std::byte*> is_before;
  return !is_before(bytes.data(), slabs_begin_) && is_before(bytes.data(), start_of(max_slabs_));
}

void SlabHeap::trim() {
  std::vector<u32> unused;
  {
    const std::lock_guard lock(lock_);
    ++trims_;
    while (!idle_.empty() && unused.size() < kSlabsPerTrim &&
           trims_ - slabs_[idle_.front()].idle_since > kIdleTrims) {
      unused.push_back(idle_.front());
      slabs_[idle_.front()].is_populated = false;
      idle_.pop_front();
    }
  }
  if (memory_.release)
    for (const u32 slab : unused) memory_.release({start_of(slab), kSlabBytes});
  const std::lock_guard lock(lock_);
  released_.insert(released_.end(), unused.begin(), unused.end());
  resident_slabs_ -= unused.size();
}

}  // namespace claudefs::client
