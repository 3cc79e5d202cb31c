// The bodies of the client's records for pending changes, named as their RecordKind. Another release may read
// them: docs/formats/mount-state.md.
#pragma once

#include "client/detail/replay/pending.h"
#include "client/record_store.h"
#include "client/saved_session.h"
#include "meta/allowance.h"

namespace claudefs::client {

// A file that is open for writing or has buffered changes. Its bytes are the result of its writes and
// erasures, in their order.
struct SavedFile {
  InodeId inode{};
  FileBasis basis;
  meta::Time written_at, changed_at;
  std::optional<u64> appended_from, request_appends_from;  // the first is without the request under way
  std::vector<meta::SetAttributes> attribute_changes;
  bool has_stale_pages = false, is_dropping_pages = false, is_removed = false;
  std::optional<SavedName> name = {};
  static auto fields(auto& self) {
    return field_list(self.inode, self.basis, self.written_at, self.changed_at, self.appended_from,
                      self.request_appends_from, self.attribute_changes, self.has_stale_pages,
                      self.is_dropping_pages, self.is_removed, self.name);
  }
};

struct SavedWrite {  // the bytes are the record's data
  InodeId inode{};
  u64 offset = 0;
  CallId call = {};  // if no result is recorded for it
  static auto fields(auto& self) { return field_list(self.inode, self.offset, self.call); }
};

// As RecordKind::buffer_request, it counts only if that request was applied.
struct SavedErase {
  InodeId inode{};
  BufferRequest request;
  static auto fields(auto& self) { return field_list(self.inode, self.request); }
};

struct SavedStep {  // its chunks are the record's data
  u64 number = 0;
  ShardId shard{};
  meta::Step step;
  std::vector<InodeId> inodes;
  StepBasis basis;
  bool has_chunks = false, is_unordered = false;
  static auto fields(auto& self) {
    return field_list(self.number, self.shard, self.step, self.inodes, self.basis, self.has_chunks,
                      self.is_unordered);
  }
};

struct SavedBasis {
  InodeId inode{};
  FileBasis basis;
  static auto fields(auto& self) { return field_list(self.inode, self.basis); }
};

struct SavedResult {
  CallId call;
  u16 kind = 0;  // of the request that took effect; 0: the call has failed with `code`
  Errc code = Errc::ok;
  Buffer reply = {};
  static auto fields(auto& self) { return field_list(self.call, self.kind, self.code, self.reply); }
};

// A replay under way, without its log.
struct SavedReplay {
  struct Session {   // Replayer::Expired
    SessionId id{};  // 0: it has not expired
    std::vector<ShardId> shards;
    std::vector<InodeId> locked, unlinked, mapped, removed;
    std::map<InodeId, SavedName> names = {};
    static auto fields(auto& self) {
      return field_list(self.id, self.shards, self.locked, self.unlinked, self.mapped, self.removed,
                        self.names);
    }
  };
  std::vector<Session> sessions;
  static auto fields(auto& self) { return field_list(self.sessions); }
};

// What a ReplayLog knows of one inode.
struct SavedReplayFile {
  InodeId inode{};
  std::optional<FileBasis> basis = {};
  bool conflicts = false;
  u64 contested = 0;
  static auto fields(auto& self) {
    return field_list(self.inode, self.basis, self.conflicts, self.contested);
  }
};

// Failures that programs have yet to hear of: Delegations.
struct SavedLosses {
  std::vector<InodeId> lost, conflicts;
  std::map<InodeId, SavedName> lost_locks;
  SavedError last_conflict, unreported;
  static auto fields(auto& self) {
    return field_list(self.lost, self.conflicts, self.lost_locks, self.last_conflict, self.unreported);
  }
};

// The shard may have set quota aside for them.
struct SavedAllowance {
  ShardId shard{};
  meta::Payers payers;
  static auto fields(auto& self) { return field_list(self.shard, self.payers); }
};

// The checksum has shown that a process with this kMountStateVersion wrote it.
template <class Saved>
Saved body_of(const RecordStore::Found& found) {
  Result<Saved> saved = wire::decode<Saved>(found.body);
  CFS_CHECK(saved.has_value());
  return std::move(*saved);
}

inline Record put_step(RecordStore& store, RecordKind kind, const SavedStep& step,
                       const std::vector<Buffer>* chunks) {
  return store.put(kind, wire::encode(step),
                   chunks != nullptr ? std::span(*chunks) : std::span<const Buffer>());
}

}  // namespace claudefs::client
