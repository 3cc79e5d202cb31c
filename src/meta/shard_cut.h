// A shard's rows as they were at one moment, and which of them have changed since an earlier one. For copies
// outside the cluster: docs/architecture/metadata-copies.md.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "meta/levels.h"
#include "meta/restore.h"
#include "raft/state_machine.h"

namespace claudefs::meta {

struct CutOrder {
  Hlc at{};
  u64 number = 0;  // of this cut
  u64 since = 0;   // of an earlier one: what was written after it is asked for. Older cuts are forgotten
};

// Proposed before the cut for a backup, from level 3. Every replica then logs the keys that it writes, so
// that any of them can make the next increment.
struct LogChanges {
  static constexpr u16 kKind = 0x0060;
  static constexpr u32 kLevel = 3;
  using Reply = Nothing;
  u64 backup = 0;
  u64 base = 0;  // the last finished backup; 0: none
  Hlc at{};      // from level 5: every replica cuts then, so that any leader can continue the backup
  static auto fields(auto& self) { return field_list(self.backup, self.base, self.at); }
};
// The newest LogChanges that has a moment, unless it was abandoned. Leaders keep the content that it names.
std::optional<LogChanges> awaited_backup(const ReadContext& state);
struct AbandonBackup {  // command of level 5
  static constexpr u16 kKind = 0x0473;
  using Reply = Nothing;
  Hlc at{};
  static auto fields(auto& self) { return field_list(self.at); }
};

// Command of level 5. Only its first sender may write the shard's objects under this backup number.
struct ClaimBackupNumber {
  static constexpr u16 kKind = 0x0476;
  struct Reply {
    bool granted = false;
    static auto fields(auto& self) { return field_list(self.granted); }
  };
  u64 number = 0;
  static auto fields(auto& self) { return field_list(self.number); }
};

// Keys of rows in the order in which they were written, each behind its length. Some come more than once.
using KeyTexts = std::vector<std::shared_ptr<const std::string>>;
void append_key(std::string& text, std::string_view key);
// Each key once, sorted. They lie in `texts`. This may take a while: call it on another thread.
std::vector<std::string_view> keys_in(const KeyTexts& texts);

struct ChangedRows {  // stored: docs/formats/metadata-copy.md
  std::vector<Row> rows;
  std::vector<std::string> removed;  // keys
  static auto fields(auto& self) { return field_list(self.rows, self.removed); }
};

class ShardCut {
 public:
  virtual ~ShardCut() = default;
  virtual ShardLinks links() = 0;
  virtual raft::SnapshotSource& all() = 0;  // every row. Do not call the others after that
  // What was written since CutOrder::since; nothing: this replica does not know it.
  virtual const std::optional<KeyTexts>& written() const = 0;
  // The same from the replica's change log, possibly with more keys. False: the log does not reach back so
  // far.
  virtual Result<bool> open_change_log(u64 since) = 0;
  virtual Result<std::string> next_logged_keys() = 0;  // one of KeyTexts; empty at the end
  // The rows of these keys, as they were at the moment.
  virtual Result<ChangedRows> read(std::span<const std::string_view> keys) = 0;
};

}  // namespace claudefs::meta
