#include "client/record_store.h"

#include <algorithm>
#include <cstring>
#include <map>
#include <utility>

#include "base/check.h"
#include "base/crc32c.h"
#include "client/detail/recovery/slab_heap.h"

namespace claudefs::client {

struct RecordStore::Header {
  u64 committed;  // the last transaction
  // With `published`, the least number of records after an even and an odd transaction. It shows a loss.
  std::array<i64, 2> net_counts;
  u64 published;
  u64 is_damaged;
};

namespace {

// Followed by the references to its data, and its body.
struct RecordSlot {
  u64 born;  // the transaction that put it; 0: the slot is free
  u64 died;  // the one that erased it; 0: none
  u64 order;
  u32 checksum;  // of all that follows
  u32 body_bytes;
  u32 references;
  RecordKind kind;
  u8 has_long_body;  // which is the first item of the data
  u16 unused;
};

struct DataReference {
  u64 offset;
  u32 size : 31;
  u32 continues : 1;  // the next reference has more of the same item
  u32 checksum;
};

constexpr std::size_t kMaxSlotBody = 32 << 10;
constexpr u64 kOnlyPublished = u64{1} << 47;  // in the order
constexpr u64 kFirstTransaction = 1;          // counts as committed, and has the published records

RecordSlot& slot_at(std::byte* block) { return *reinterpret_cast<RecordSlot*>(block); }

DataReference* references_of(std::byte* block) {
  return reinterpret_cast<DataReference*>(block + sizeof(RecordSlot));
}

u64 bytes_of_slot(const RecordSlot& slot) {
  return sizeof(RecordSlot) + u64{slot.references} * sizeof(DataReference) + slot.body_bytes;
}

u32 checksum_of_slot(std::byte* block) {
  constexpr std::size_t kFrom = offsetof(RecordSlot, body_bytes);
  return crc32c({block + kFrom, bytes_of_slot(slot_at(block)) - kFrom});
}

// A number that changes in one store cannot be under a checksum, so its lowest 16 bits are its parity.
u64 with_parity(u64 number) { return number << 16 | ((number ^ number >> 16 ^ number >> 32) & 0xffff); }
u64 number_in(u64 word) { return word >> 16; }
bool has_parity(u64 word) { return with_parity(number_in(word)) == word; }

void store_last(u64& place, u64 number) {
  std::atomic_ref(place).store(with_parity(number), std::memory_order_release);
}

std::shared_ptr<void> own_block(std::shared_ptr<SlabHeap> heap, std::byte* block) {
  return {block, [heap = std::move(heap)](void* it) { heap->free(static_cast<std::byte*>(it)); }};
}

bool is_intact(const SlabHeap& heap, const std::byte* memory, MutableByteSpan block) {
  const RecordSlot& slot = slot_at(block.data());
  if (slot.order == 0 || !has_parity(slot.order)) return false;
  if (bytes_of_slot(slot) > block.size() || slot.kind >= RecordKind::count ||
      slot.checksum != checksum_of_slot(block.data()))
    return false;
  const std::span references(references_of(block.data()), slot.references);
  if (references.empty() ? slot.has_long_body != 0 : references.back().continues != 0) return false;
  return std::ranges::all_of(references, [&](const DataReference& each) {
    return each.size == 0 || (heap.data_block_around(each.offset, each.size) != nullptr &&
                              crc32c({memory + each.offset, each.size}) == each.checksum);
  });
}

}  // namespace

Record& Record::operator=(Record&& other) noexcept {
  if (slot_ != nullptr) erase();
  store_ = other.store_;
  slot_ = std::exchange(other.slot_, nullptr);
  data_ = std::move(other.data_);
  return *this;
}

void Record::erase() { store_->erase(std::exchange(slot_, nullptr), std::move(data_)); }

bool RecordStore::Found::is_only_published() const { return (order & kOnlyPublished) != 0; }

u64 RecordStore::Found::number() const {
  u64 out = 0;
  if (body.size() == sizeof out) std::memcpy(&out, body.data(), sizeof out);
  return out;
}

RecordStore::RecordStore(RecordMemory memory)
    : memory_(memory.bytes.data()), heap_(std::make_shared<SlabHeap>(std::move(memory))) {
  static_assert(sizeof(Header) <= SlabHeap::kHeaderBytes);
  if (header().committed == 0 && heap_->is_new()) store_last(header().committed, kFirstTransaction);
  load();
}

// Like the death of the process, this leaves the records of the last commit.
RecordStore::~RecordStore() { heap_->freeze(); }

RecordStore::Header& RecordStore::header() const { return *reinterpret_cast<Header*>(memory_); }

// Undoes the transaction that the dead process had not committed.
void RecordStore::load() {
  std::map<std::byte*, std::shared_ptr<void>> owners;
  i64 count = 0;
  const auto load_record = [&](std::byte* block) {
    const RecordSlot& slot = slot_at(block);
    Found found{.order = number_in(slot.order)};
    std::vector<Buffer> item;
    for (const DataReference& each : std::span(references_of(block), slot.references)) {
      if (each.size != 0) {
        std::byte* const around = heap_->data_block_around(each.offset, each.size);
        std::shared_ptr<void>& owner = owners[around];
        if (owner == nullptr) owner = own_block(heap_, around);
        heap_->keep(around);
        item.push_back(Buffer::over(owner, {memory_ + each.offset, each.size}));
        found.record.data_.push_back(item.back());
      }
      if (each.continues == 0) found.data.push_back(Buffer::join(std::exchange(item, {})));
    }
    found.body = Buffer::copy_of({block + bytes_of_slot(slot) - slot.body_bytes, slot.body_bytes});
    if (slot.has_long_body != 0) {
      found.body = found.data.front();
      found.data.erase(found.data.begin());
    }
    found.record.store_ = this;
    found.record.slot_ = block;
    heap_->keep(block);
    last_order_ = std::max<u64>(last_order_, found.order & ~kOnlyPublished);
    found_[static_cast<std::size_t>(slot.kind)].push_back(std::move(found));
    ++count;
  };
  std::vector<MutableByteSpan> blocks = heap_->record_blocks();
  std::erase_if(blocks, [](MutableByteSpan block) { return slot_at(block.data()).born == 0; });
  if (header().committed == 0 || !has_parity(header().committed)) {  // then all records count
    mark_damaged();
    u64 last = kFirstTransaction;
    for (const MutableByteSpan block : blocks)
      if (const u64 born = slot_at(block.data()).born; has_parity(born))
        last = std::max(last, number_in(born));
    store_last(header().committed, last);
  }
  transaction_ = number_in(header().committed) + 1;
  net_count_ = header().net_counts[(transaction_ - 1) % 2];
  for (const MutableByteSpan block : blocks) {
    RecordSlot& slot = slot_at(block.data());
    const bool is_live =
        number_in(slot.born) < transaction_ && (slot.died == 0 || number_in(slot.died) >= transaction_);
    if (!has_parity(slot.born) || !has_parity(slot.died)) mark_damaged();
    if (is_live && is_intact(*heap_, memory_, block)) {
      slot.died = 0;
      load_record(block.data());
      continue;
    }
    if (is_live) mark_damaged();
    store_last(slot.born, 0);
  }
  heap_->end_load();
  for (std::vector<Found>& of_kind : found_) std::ranges::sort(of_kind, {}, &Found::order);
  const i64 counted = static_cast<i64>(static_cast<u64>(count) - header().published);
  if (counted < net_count_) mark_damaged();
  net_count_ = counted;
  has_changes_ = is_damaged();
}

std::vector<RecordStore::Found> RecordStore::take(RecordKind kind) {
  return std::exchange(found_[static_cast<std::size_t>(kind)], {});
}

Buffer RecordStore::allocate(std::size_t size) {
  std::byte* const block = size == 0 ? nullptr : heap_->allocate(size, SlabHeap::Use::data);
  return block == nullptr ? Buffer::allocate(size) : Buffer::over(own_block(heap_, block), {block, size});
}

Record RecordStore::prepare(RecordKind kind, ByteSpan body, std::span<const Buffer> data) {
  Record out;
  const bool has_long_body = body.size() > kMaxSlotBody;
  const auto pieces_of = [](std::size_t size) {
    return size == 0 ? 1 : (size - 1) / SlabHeap::kSlabBytes + 1;
  };
  RecordSlot head{.body_bytes = has_long_body ? 0 : static_cast<u32>(body.size()),
                  .references = has_long_body ? static_cast<u32>(pieces_of(body.size())) : 0,
                  .kind = kind,
                  .has_long_body = has_long_body};
  for (const Buffer& item : data) head.references += static_cast<u32>(pieces_of(item.size()));
  std::byte* const block = heap_->allocate(bytes_of_slot(head), SlabHeap::Use::record);
  if (block == nullptr) {
    mark_damaged();
    return out;
  }
  out.store_ = this;
  out.slot_ = block;
  slot_at(block) = head;
  DataReference* next = references_of(block);
  const auto add = [&](ByteSpan item, const Buffer* owner) {
    do {
      const ByteSpan piece = item.first(std::min(item.size(), SlabHeap::kSlabBytes));
      item = item.subspan(piece.size());
      const bool is_shared = owner != nullptr && heap_->contains(piece);
      Buffer& kept = out.data_.emplace_back(is_shared ? *owner : allocate(piece.size()));
      if (!is_shared) copy_bytes(piece, kept.data());
      if (!kept.empty() && !heap_->contains(kept)) return false;
      *next++ = {kept.empty() ? 0 : static_cast<u64>(kept.data() - memory_), static_cast<u32>(kept.size()),
                 !item.empty(), crc32c(kept)};
    } while (!item.empty());
    return true;
  };
  if ((has_long_body && !add(body, nullptr)) ||
      !std::ranges::all_of(data, [&](const Buffer& item) { return add(item, &item); })) {
    mark_damaged();
    return {};
  }
  if (!has_long_body) copy_bytes(body, reinterpret_cast<std::byte*>(next));
  slot_at(block).checksum = checksum_of_slot(block);
  return out;
}

Record RecordStore::put(RecordKind kind, ByteSpan body, std::span<const Buffer> data) {
  Record out = prepare(kind, body, data);
  if (!out) return out;
  append(out);
  store_last(slot_at(out.slot_).born, transaction_);
  has_changes_ = true;
  ++new_count_;
  return out;
}

void RecordStore::publish(const Record& record) {
  if (!record) return;
  store_last(slot_at(record.slot_).order, ++last_order_ | kOnlyPublished);
  store_last(slot_at(record.slot_).born, kFirstTransaction);
  std::atomic_ref(header().published).fetch_add(1);
}

void RecordStore::append(const Record& published) {
  if (published) store_last(slot_at(published.slot_).order, ++last_order_);
}

void RecordStore::erase(std::byte* block, std::vector<Buffer> data) {
  RecordSlot& slot = slot_at(block);
  if (slot.born != 0) {
    const std::lock_guard lock(lock_);
    --net_count_;
    if (number_in(slot.born) != transaction_) {
      store_last(slot.died, transaction_);
      erased_.push_back(block);
      std::ranges::move(data, std::back_inserter(erased_data_));
      has_changes_ = true;
      return;
    }
  }
  store_last(slot.born, 0);
  heap_->free(block);
}

void RecordStore::commit() {
  if (!has_changes_) return;
  const std::lock_guard lock(lock_);
  has_changes_ = false;
  net_count_ += std::exchange(new_count_, 0);
  header().net_counts[transaction_ % 2] = net_count_;
  store_last(header().committed, transaction_++);
  for (std::byte* const block : erased_) {
    store_last(slot_at(block).born, 0);
    heap_->free(block);
  }
  erased_.clear();
  erased_data_.clear();
}

bool RecordStore::is_damaged() const { return std::atomic_ref(header().is_damaged).load() != 0; }
void RecordStore::mark_damaged() { std::atomic_ref(header().is_damaged).store(1); }
void RecordStore::clear_damage() { std::atomic_ref(header().is_damaged).store(0); }
void RecordStore::freeze() { heap_->freeze(); }
void RecordStore::trim() { heap_->trim(); }
u64 RecordStore::used_bytes() const { return heap_->used_bytes(); }

}  // namespace claudefs::client
