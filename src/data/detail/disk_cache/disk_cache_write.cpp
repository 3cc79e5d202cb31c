// DiskCache::put(), and what writes and makes room behind it.
#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/disk_cache/disk_cache_impl.h"
#include "runtime/direct_file.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr u32 kUnit = runtime::DirectFile::kAlignment;
constexpr u32 kBlockBytes = 4_MiB;
constexpr std::size_t kBlocks = 8;            // in memory
constexpr runtime::Duration kGatherFor = 1s;  // a block that is not full waits so long for more

void DiskCacheImpl::put(codec::ChunkHash hash, ByteSpan stored) {
  if (state_ != State::on || stopping_ || index_.find(hash.prefix())) return;
  if (!append(hash.prefix(), stored)) ++stats_.dropped;
}

bool DiskCacheImpl::append(u64 name, ByteSpan stored) {
  Block* block = block_for(stored.size());
  if (block == nullptr) return false;
  copy_bytes(stored, block->bytes.data() + block->used);
  index_.add(slot_, {name, block->end(), static_cast<u32>(stored.size())});
  block->used += static_cast<u32>(stored.size());
  fill_ = block->end();
  return true;
}

DiskCacheImpl::Block* DiskCacheImpl::block_for(std::size_t bytes) {
  const bool slot_has_room =
      fill_ + bytes + kUnit <= shape_.chunk_bytes() && index_.slot(slot_).size() < shape_.entries_max();
  if (slot_has_room && !blocks_.empty()) {
    Block& last = blocks_.back();
    if (!last.closed && last.used + bytes <= last.bytes.size()) return &last;
  }
  if (bytes > std::min(kBlockBytes, shape_.chunk_bytes() / 2) || blocks_.size() >= kBlocks) return nullptr;
  if (!slot_has_room) {
    if (!next_) return nullptr;
    index_.trim(slot_);
    sequences_[*next_] = sequences_[slot_] + 1;
    slot_ = *std::exchange(next_, std::nullopt);
    fill_ = 0;
  }
  if (!blocks_.empty()) blocks_.back().closed = true;
  Block& block = blocks_.emplace_back();
  block.slot = slot_;
  block.begin = (fill_ + kUnit - 1) / kUnit * kUnit;
  block.begun = env_.now();
  block.bytes = Buffer::allocate(std::min(kBlockBytes, shape_.chunk_bytes() - block.begin), kUnit);
  work_.notify_all();
  return &block;
}

Task<void> DiskCacheImpl::write_behind(DiskCacheImpl* self) {
  while (self->state_ == State::on) {
    const std::deque<Block>& blocks = self->blocks_;
    if (blocks.empty() && self->stopping_) break;
    Result<void> done;
    // The blocks of a slot are written before another slot is emptied, so that is never one of theirs.
    if (!self->next_ && !self->stopping_ && (blocks.empty() || blocks.front().slot == self->slot_)) {
      done = co_await self->empty_one();
    } else if (blocks.empty()) {
      co_await self->work_.wait();
    } else if (const runtime::Instant due = blocks.front().begun + kGatherFor;
               !blocks.front().closed && !self->stopping_ && self->env_.now() < due) {
      (void)co_await self->work_.wait_until(due);
    } else {
      done = co_await self->write_first();
    }
    if (!done) self->switch_off(done.error());
  }
  self->blocks_.clear();
  self->written_.set();
}

Task<Result<void>> DiskCacheImpl::write_first() {
  Block& block = blocks_.front();
  block.closed = true;
  const u32 length = (block.used + kUnit - 1) / kUnit * kUnit;
  std::fill(block.bytes.data() + block.used, block.bytes.data() + length, std::byte{0});
  const u64 slot_at = u64{block.slot} * shape_.bytes;
  co_await file_->write_at(slot_at + block.begin, std::vector<Buffer>(1, block.bytes.slice(0, length)));
  SlotTable table{block.slot, sequences_[block.slot], {}};
  for (const EntryIndex::Entry& entry : index_.slot(block.slot))
    if (entry.length != 0 && entry.offset < block.end())
      table.entries.push_back({entry.name, entry.offset, entry.length});
  co_await file_->write_at(slot_at + shape_.chunk_bytes(), std::vector<Buffer>(1, encode_slot_table(table)));
  stats_.written_bytes += length;
  blocks_.pop_front();
  co_return Result<void>();
}

// If it were always the oldest slot, who reads a data set in the same order each time would find nothing as
// soon as that is a little larger than the cache: what is wanted next would be what has just gone.
u32 DiskCacheImpl::slot_to_empty() {
  const auto unused = std::ranges::find(sequences_, u64{0});
  if (unused != sequences_.end()) return static_cast<u32>(unused - sequences_.begin());
  const u32 any = static_cast<u32>(env_.random().between(0, slots_ - 2));
  return any < slot_ ? any : any + 1;
}

Task<Result<void>> DiskCacheImpl::empty_one() {
  const u32 slot = slot_to_empty();
  co_await carry_on(slot);
  stats_.evicted += index_.clear(slot);
  sequences_[slot] = 0;
  next_ = slot;
  co_return Result<void>();
}

// Chunks that were read since they were written get another life. They take half of a slot at most, so that
// new ones always find room.
Task<Result<void>> DiskCacheImpl::carry_on(u32 from) {
  u32 room = shape_.chunk_bytes() / 2;
  for (u32 number = 0; number < index_.slot(from).size() && !stopping_; ++number) {
    const EntryIndex::Entry entry = index_.slot(from)[number];
    if (entry.was_read == 0 || entry.length == 0 || entry.length > room) continue;
    while (blocks_.size() >= kBlocks) co_await write_first();
    const std::optional<Buffer> stored = co_await read(from, entry.offset, entry.length);
    if (!stored) break;
    if (index_.slot(from)[number].length == 0) continue;  // it turned out to be damaged
    CFS_PROBE(data_disk_cache_carries_on, "a chunk that was read stays in the disk cache");
    index_.forget({from, number});
    if (!append(entry.name, *stored)) break;
    room -= entry.length;
  }
  co_return Result<void>();
}

}  // namespace claudefs::data
