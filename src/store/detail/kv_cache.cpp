#include "store/detail/kv_cache.h"

#include <algorithm>
#include <utility>

namespace claudefs::store::detail {
namespace {

u32 hash_of_row(std::string_view key) { return static_cast<u32>(std::hash<std::string_view>()(key)); }
std::size_t size_of_value(const std::optional<std::string>& value) { return value ? value->size() : 0; }

}  // namespace

KvCache::Row* KvCache::Generation::find(std::string_view key, u32 hash) {
  if (slots.empty()) return nullptr;
  const std::size_t mask = slots.size() - 1;
  for (std::size_t at = hash & mask; slots[at].row != 0; at = (at + 1) & mask)
    if (slots[at].hash == hash && rows[slots[at].row - 1].key == key) return &rows[slots[at].row - 1];
  return nullptr;
}

void KvCache::Generation::place(Slot slot) {
  const std::size_t mask = slots.size() - 1;
  std::size_t at = slot.hash & mask;
  while (slots[at].row != 0) at = (at + 1) & mask;
  slots[at] = slot;
}

KvCache::Row& KvCache::Generation::add(Row row, u32 hash) {
  if (2 * rows.size() >= slots.size()) {
    const std::size_t count = std::max<std::size_t>(16, 2 * slots.size());
    for (const Slot slot : std::exchange(slots, std::vector<Slot>(count)))
      if (slot.row != 0) place(slot);
  }
  bytes += sizeof(Row) + 3 * sizeof(Slot) + row.key.size() + size_of_value(row.value);
  rows.push_back(std::move(row));
  place({hash, static_cast<u32>(rows.size())});
  return rows.back();
}

KvCache::Row& KvCache::add(Row row, u32 hash) {
  if (young_.bytes >= generation_bytes_) old_ = std::exchange(young_, {});
  return young_.add(std::move(row), hash);
}

const std::optional<std::string>* KvCache::find(std::string_view key) {
  const u32 hash = hash_of_row(key);
  if (const Row* row = young_.find(key, hash)) return &row->value;
  const Row* row = old_.find(key, hash);
  return row == nullptr ? nullptr : &add(*row, hash).value;
}

void KvCache::learn(std::string_view key, std::optional<std::string> value) {
  const u32 hash = hash_of_row(key);
  Row* const row = young_.find(key, hash);
  if (row == nullptr) {
    add({std::string(key), std::move(value)}, hash);
    return;
  }
  young_.bytes = young_.bytes - size_of_value(row->value) + size_of_value(value);
  row->value = std::move(value);
}

void KvCache::apply(const KvBatch& batch) {
  for (const KvBatch::Op& op : batch.ops()) {
    switch (op.kind) {
      case KvBatch::Op::Kind::put:
        learn(op.key, op.value);
        break;
      case KvBatch::Op::Kind::remove:
        learn(op.key, std::nullopt);
        break;
      case KvBatch::Op::Kind::remove_range:  // rare: happens when a shard's state is replaced
        clear();
        break;
    }
  }
}

void KvCache::clear() {
  young_ = {};
  old_ = {};
}

}  // namespace claudefs::store::detail
