#include "meta/offline_state.h"

#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/stored_state.h"

namespace claudefs::meta {
namespace {

template <class Record>
Result<Record> load_offline(const store::Kv& kv, const std::string& key) {
  TRY_ASSIGN(const std::optional<std::string> row, kv.get(key));
  if (!row) return Record();
  return wire::decode<Record>(as_bytes(*row));
}

}  // namespace

Result<raft::LogEnd> applied_end(const store::Kv& kv, ShardId shard) {
  TRY_ASSIGN(const AppliedRecord record,
             load_offline<AppliedRecord>(kv, shard_prefix(shard) + applied_key()));
  return raft::LogEnd{record.term, record.index};
}

Result<Hlc> last_change(const store::Kv& kv, ShardId shard) {
  TRY_ASSIGN(const HlcRecord record, load_offline<HlcRecord>(kv, shard_prefix(shard) + hlc_key()));
  return record.hlc;
}

Result<void> skip_lost_ids(store::Kv& kv, ShardId shard) {
  // Far more than a shard assigns between two checkpoints, and a small part of each counter's range.
  constexpr std::pair<std::string_view, u64> kSkipped[] = {
      {"inode", 1 << 26}, {"segment", 1 << 26}, {"session", 1 << 20}, {"client", 1000}};
  store::KvBatch batch;
  for (const auto& [counter, skipped] : kSkipped) {
    const std::string key = shard_prefix(shard) + counter_key(counter);
    TRY_ASSIGN(const NumberRecord last, load_offline<NumberRecord>(kv, key));
    batch.put(key, wire::encode_text(NumberRecord{last.value + skipped}));
  }
  TRY(ChangeLog(kv, shard).invalidate());  // the last backup may have the lost changes
  return kv.write(batch);
}

}  // namespace claudefs::meta
