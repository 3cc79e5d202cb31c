// Changes that programs were told are done, and that the servers did not have when the session expired.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "client/detail/write/dirty_set.h"
#include "meta/replay.h"
#include "meta/steps.h"

namespace claudefs::client {

// What a step relied on. While the session lives, its leases guarantee this; a replay has to check it.
struct StepBasis {
  std::array<InodeId, 2> targets{};  // what the names of names_changed_by() led to; 0: nothing
  bool raises_version = false;       // the data version of the step's first inode
  // The request itself, if the step is a plan that is valid only under leases.
  u16 request_kind = 0;
  Buffer request;
  static auto fields(auto& self) {
    return field_list(self.targets[0], self.targets[1], self.raises_version, self.request_kind, self.request);
  }
};

struct FileBasis {
  u64 data_version = 0;
  meta::Caller owner;
  bool linked = false;                                  // it has a name, and no pending change removes one
  std::optional<meta::UnwrittenRanges> unwritten = {};  // set if it was written under a range lease
  static auto fields(auto& self) {
    return field_list(self.data_version, self.owner, self.linked, self.unwritten);
  }
  static FileBasis of(const meta::Inode& file) {
    return {file.data_version, {file.uid, file.gid, {}}, file.nlink != 0};
  }
};

// A request that got no reply. Sequence 0: there is none.
struct InDoubt {
  ShardId shard{};
  u64 sequence = 0;
  auto operator<=>(const InDoubt&) const = default;
};

// A request under way that commits or truncates a part of what a file has buffered.
struct BufferRequest {
  u64 sequence = 0;
  u64 data_version = 0;  // of the file, if it succeeds
  std::vector<DirtySet::Run> committed;
  std::size_t attribute_changes = 0;
  std::optional<u64> truncated_to;
  static auto fields(auto& self) {
    return field_list(self.sequence, self.data_version, self.committed, self.attribute_changes,
                      self.truncated_to);
  }
};

// What an open or just closed file had buffered.
struct PendingBuffer {
  DirtySet flushing, dirty;
  meta::Time written_at;
  std::vector<meta::SetAttributes> attribute_changes;
  meta::Time changed_at;
  BufferRequest request;
  bool conflicts = false;  // it has pages that are known to be stale
};

struct PendingChange {
  ShardId shard{};
  meta::Step step;  // kind 0: the queue slot for the buffer of `inodes.front()`
  std::vector<InodeId> inodes;
  StepBasis basis;
  std::shared_ptr<const std::vector<Buffer>> chunks;  // of a commit, unless it refers to another file's
  InDoubt in_doubt;
  u64 record = 0;             // in a ReplayLog: the number of its record; 0: it has none yet
  bool is_unordered = false;  // from a buffer without a place in the queue: it need only follow the queue
  u16 kind() const { return basis.request_kind != 0 ? basis.request_kind : step.kind; }
  const Buffer& body() const { return basis.request_kind != 0 ? basis.request : step.body; }
};

struct Pending {
  std::vector<PendingChange> changes;  // in the order of the calls
  std::map<InodeId, PendingBuffer> buffers;
  std::map<InodeId, FileBasis> files;  // as they are after `changes`, without `buffers`
};

}  // namespace claudefs::client
