// The changes that are still to be replayed, and the rules for conflicts. It does no I/O.
#pragma once

#include <deque>
#include <set>

#include "client/detail/recovery/recorder.h"
#include "client/detail/recovery/records.h"
#include "client/detail/replay/pending.h"

namespace claudefs::client {

// Small enough for a slow link.
constexpr u64 kReplayBatchBytes = 256 << 10;

class ReplayLog {
 public:
  // `applied`: the requests in doubt that have turned out to be applied.
  void add(Pending pending, const std::set<InDoubt>& applied);
  const std::deque<PendingChange>& changes() const { return changes_; }

  // How many changes from the front can go in one batch. 0: the first depends on a conflict.
  // `chunk_bytes` limits their content.
  std::size_t batch_size(std::size_t max, u64 chunk_bytes) const;
  struct Precondition {
    ShardId shard{};
    meta::Step step;
  };
  // For each of the first `count` changes, what must hold when its turn comes.
  std::vector<std::vector<Precondition>> preconditions(std::size_t count) const;
  bool has_change_of(InodeId inode) const;
  // Once the queue has been replayed, moves the commits of these files to the front. Returns their number.
  std::size_t bring_forward(const std::set<InodeId>& files, Recorder& recorder);
  void pop_applied(std::size_t count);
  void pop_conflict();
  // Halves the first change if it has records of a shared file, of which only some may conflict.
  bool split_front();
  void replace_front(const std::vector<PendingChange>& with) {
    changes_.insert(changes_.erase(changes_.begin()), with.begin(), with.end());
    for (std::size_t i = 0; i < with.size(); ++i) changes_[i].record = 0;
  }
  // No further change of the inode is replayed, except for the release of locks.
  void mark_conflict(InodeId inode) {
    conflicts_.insert(inode);
    unrecorded_.insert(inode);
  }
  // After the replay: true if no other client has written to the file or taken its locks.
  bool is_as_expected(const meta::Inode& file) const {
    return !conflicts_.contains(file.id) && !contested_.contains(file.id) &&
           files_.at(file.id).data_version == file.data_version;
  }
  meta::Caller owner_of(const PendingChange& change) const;
  bool writes_records(const PendingChange& change) const;

  // For crash recovery. `keep_from`: the record of a change that has left the log and is still needed, or 0.
  void record(Recorder& recorder, u64 keep_from);
  void restore(const std::map<InodeId, SavedReplayFile>& files, std::deque<PendingChange> changes);

 private:
  void add_buffer(InodeId file, PendingBuffer buffer, bool request_applied);
  bool depends_on_conflict(const PendingChange& change) const;
  FileBasis& change_basis(InodeId file);
  void record_file(Recorder& recorder, InodeId inode) const;

  std::deque<PendingChange> changes_;
  std::map<InodeId, FileBasis> files_;  // as they are before `changes_`, unless another client changed them
  std::set<InodeId> conflicts_;
  // The number of a shared file's records that conflict. Its other records are still replayed.
  std::map<InodeId, u64> contested_;
  std::set<InodeId> unrecorded_;    // their entries in those three have changed since record()
  u64 last_record_ = u64{1} << 32;  // leaves room for the changes that replace the first
};

// The file whose content the request changes, locks or removes. `targets` as in StepBasis. 0: none.
InodeId file_at_stake(u16 kind, const Buffer& body, const std::array<InodeId, 2>& targets, InodeId first);

}  // namespace claudefs::client
