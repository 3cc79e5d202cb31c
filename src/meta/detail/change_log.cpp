#include "meta/detail/change_log.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/stored_state.h"

namespace claudefs::meta {
namespace {

constexpr u64 kChangeLogBytesMax = 32_MiB;  // also ends the log when backups have stopped
constexpr u64 kRowsTrimmedPerWrite = 256;

std::string_view key_in_shard(const store::KvBatch::Op& op) {
  return std::string_view(op.key).substr(sizeof(ShardId));
}

}  // namespace

std::string change_log_head_key(ShardId shard) { return "\xff\xffw" + shard_prefix(shard); }

std::string change_log_row_key(ShardId shard, u64 row) {
  return change_log_head_key(shard) + Key(Table{}).be64(row).take();
}

Result<void> ChangeLog::load() {
  if (head_) return {};
  TRY_ASSIGN(const std::optional<std::string> row, kv_.get(change_log_head_key(shard_)));
  TRY_ASSIGN(head_, row ? wire::decode<ChangeLogHead>(as_bytes(*row)) : ChangeLogHead());
  return {};
}

Result<void> ChangeLog::record(const store::KvBatch& batch) {
  TRY(load());
  TRY(start_if_requested(batch));
  if (head_->starts.empty()) return head_->first == head_->end ? Result<void>() : append({});
  std::string keys;
  for (const store::KvBatch::Op& op : batch.ops()) {
    if (op.kind == store::KvBatch::Op::Kind::remove_range || op.key.size() > 0xffff) return invalidate();
    if (!is_left_out_of_backups(key_in_shard(op))) append_key(keys, key_in_shard(op));
  }
  if (head_->bytes + keys.size() - head_->starts.front().bytes > kChangeLogBytesMax) return invalidate();
  return keys.empty() ? Result<void>() : append(std::move(keys));
}

Result<void> ChangeLog::invalidate() {
  TRY(load());
  if (head_->starts.empty()) return {};
  head_->starts.clear();
  return append({});
}

Result<void> ChangeLog::start_if_requested(const store::KvBatch& batch) {
  const auto find = [&](const std::string& key) {
    return std::ranges::find(batch.ops(), std::string_view(key), key_in_shard);
  };
  const auto row = find(log_changes_key());
  if (row == batch.ops().end()) return {};
  // A piece of a Raft snapshot has that row too, but not the removals since then.
  if (find(applied_key()) == batch.ops().end() && !CFS_MUTANT(meta_change_log_spans_snapshot)) return {};
  TRY_ASSIGN(const LogChanges request, wire::decode<LogChanges>(as_bytes(row->value)));
  std::erase_if(head_->starts,
                [&](const ChangeLogHead::Start& start) { return start.backup != request.base; });
  head_->starts.push_back({request.backup, head_->end, head_->bytes});
  return append({});
}

// Also stores the head, and removes some rows that no backup needs.
Result<void> ChangeLog::append(std::string keys) {
  store::KvBatch batch;
  head_->bytes += keys.size();
  if (!keys.empty()) batch.put(change_log_row_key(shard_, head_->end++), std::move(keys));
  const u64 needed = head_->starts.empty() ? head_->end : head_->starts.front().row;
  for (const u64 stop = std::min(needed, head_->first + kRowsTrimmedPerWrite); head_->first < stop;)
    batch.remove(change_log_row_key(shard_, head_->first++));
  batch.put(change_log_head_key(shard_), wire::encode_text(*head_));
  return kv_.write(batch);
}

}  // namespace claudefs::meta
