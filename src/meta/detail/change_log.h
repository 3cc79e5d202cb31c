// The keys that a replica has written since the last backups, on its disk. Unlike WrittenKeys it survives
// elections and restarts. Replicas batch entries differently, so its rows lie outside the shard:
// docs/formats/metadata.md.
#pragma once

#include "meta/detail/keys.h"
#include "meta/shard_cut.h"
#include "store/kv.h"

namespace claudefs::meta {

// In the shard: the newest LogChanges.
inline std::string log_changes_key() { return Key(Table::machine).text("B").take(); }
inline std::string awaited_backup_key() { return Key(Table::machine).text("W").take(); }
std::string change_log_head_key(ShardId shard);
std::string change_log_row_key(ShardId shard, u64 row);

struct ChangeLogHead {
  struct Start {
    u64 backup = 0, row = 0, bytes = 0;  // `end` and `bytes` of the head at that time
    static auto fields(auto& self) { return field_list(self.backup, self.row, self.bytes); }
  };
  std::vector<Start> starts;  // at most two, oldest first; none: nothing is logged
  u64 first = 0, end = 0;     // the rows that exist
  u64 bytes = 0;              // of all rows so far
  static auto fields(auto& self) { return field_list(self.starts, self.first, self.end, self.bytes); }
};

class ChangeLog {
 public:
  ChangeLog(store::Kv& kv, ShardId shard) : kv_(kv), shard_(shard) {}
  // Call this before `batch` is written: after a crash, the log may then have too many keys, but never too
  // few.
  Result<void> record(const store::KvBatch& batch);
  Result<void> invalidate();  // until the next LogChanges

 private:
  Result<void> load();
  Result<void> start_if_requested(const store::KvBatch& batch);
  Result<void> append(std::string keys);

  store::Kv& kv_;
  const ShardId shard_;
  std::optional<ChangeLogHead> head_;
};

}  // namespace claudefs::meta
