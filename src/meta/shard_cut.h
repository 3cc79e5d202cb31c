// A shard's rows as they were at one moment, and which of them have changed since an earlier one. For copies
// outside the cluster: docs/architecture/metadata-copies.md.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "meta/restore.h"
#include "raft/state_machine.h"

namespace claudefs::meta {

struct CutOrder {
  Hlc at{};
  u64 number = 0;  // of this cut
  u64 since = 0;   // of an earlier one: what was written after it is asked for. Older cuts are forgotten
};

// Keys of rows in the order in which they were written, each behind its length. Some come more than once.
using KeyTexts = std::vector<std::shared_ptr<const std::string>>;
void append_key(std::string& text, std::string_view key);
// Each key once, sorted. They lie in `texts`. This may take a while: call it on another thread.
std::vector<std::string_view> keys_in(const KeyTexts& texts);

struct ChangedRows {  // stored: docs/formats/metadata-copy.md
  std::vector<Row> rows;
  std::vector<std::string> removed;  // keys
  static auto fields(auto& self) { return std::tie(self.rows, self.removed); }
};

class ShardCut {
 public:
  virtual ~ShardCut() = default;
  virtual ShardLinks links() = 0;
  virtual raft::SnapshotSource& all() = 0;  // every row. Do not call the others after that
  // What was written since CutOrder::since; nothing: this replica does not know it.
  virtual const std::optional<KeyTexts>& written() const = 0;
  // The rows of these keys, as they were at the moment.
  virtual Result<ChangedRows> read(std::span<const std::string_view> keys) = 0;
};

}  // namespace claudefs::meta
