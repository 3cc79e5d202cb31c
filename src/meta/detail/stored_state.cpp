#include "meta/detail/stored_state.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "meta/detail/keys.h"

namespace claudefs::meta {

std::string shard_prefix(ShardId shard) {
  return {static_cast<char>(shard.value >> 8), static_cast<char>(shard.value & 0xff)};
}

void state_unusable(ShardId shard, const Error& error) {
  check_failed(
      fmt::format("shard {}: the metadata store cannot be used: {}; restart the node, and if this stays, "
                  "re-create it: its replicas hold the same state",
                  shard, error.to_string()));
}

void read_failed(ShardId shard, const Error& error) {
  if (error.code == store::kColdRead) throw ColdRead();
  state_unusable(shard, error);
}

StoredState::StoredState(store::Kv& kv, ShardId shard, u16 shard_count)
    : kv_(kv), shard_(shard), shard_count_(shard_count), prefix_(shard_prefix(shard)) {
  (void)change_log_.record({});  // loads its head; after an error, the first write tries again
}

std::optional<std::string> StoredState::get(std::string_view key) const {
  std::string full = prefix_;
  full.append(key);
  auto value = kv_.get(full);
  if (!value && CFS_MUTANT(meta_cold_row_is_missing)) return std::nullopt;
  if (!value) read_failed(shard_, value.error());
  return std::move(*value);
}

void StoredState::scan(std::string_view prefix, std::string_view first,
                       const std::function<bool(std::string_view, std::string_view)>& visit) const {
  const std::string full_prefix = prefix_ + std::string(prefix);
  const std::unique_ptr<store::KvIterator> it = kv_.iterate();
  it->seek(prefix_ + std::string(std::max(prefix, first)), store::end_of_prefix(full_prefix));
  for (; it->valid(); it->next()) {
    if (!visit(it->key().substr(prefix_.size()), it->value())) return;
  }
  // Nobody may act on half a scan: a row that cannot be read would look as if it were not there.
  if (const Result<void> read = it->status(); !read) read_failed(shard_, read.error());
}

void StoredState::note_changed_extents(const store::KvBatch& batch) const {
  InodeId last{};
  for (const store::KvBatch::Op& op : batch.ops()) {
    if (op.kind == store::KvBatch::Op::Kind::remove_range) return extent_listener_(InodeId{});
    const std::string_view key = std::string_view(op.key).substr(prefix_.size());
    if (key.size() <= sizeof(u64) || Table{static_cast<u8>(key.front())} != Table::extent) continue;
    if (const InodeId file{number_in(key, 1)}; std::exchange(last, file) != file) extent_listener_(file);
  }
}

Result<void> StoredState::write(const store::KvBatch& batch) {
  if (extent_listener_) note_changed_extents(batch);
  for (const store::KvBatch::Op& op : batch.ops()) {
    if (op.kind == store::KvBatch::Op::Kind::remove_range)
      written_.forget();
    else
      written_.add(std::string_view(op.key).substr(prefix_.size()));
  }
  TRY(change_log_.record(batch));
  return kv_.write(batch);
}

}  // namespace claudefs::meta
