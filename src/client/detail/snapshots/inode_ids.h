// Gives ids to the files of snapshots. An id is a hash of what it stands for, so clients agree on it unless
// two collide. Ids that nobody uses are forgotten after half a million others.
#pragma once

#include <functional>
#include <map>

#include "client/snapshot_inode.h"

namespace claudefs::client {

class SnapshotInodeIds {
 public:
  explicit SnapshotInodeIds(std::function<std::vector<InodeId>()> open) : open_(std::move(open)) {}
  InodeId id_of(const SnapshotInode& inode);
  std::optional<SnapshotInode> find(InodeId id);
  void pin(InodeId id);  // while the kernel knows it
  void unpin(InodeId id) { recent_.insert(pinned_.extract(id)); }
  void adopt(std::map<InodeId, SnapshotInode> ids) { pinned_ = std::move(ids); }

 private:
  std::function<std::vector<InodeId>()> open_;
  std::map<InodeId, SnapshotInode> pinned_, recent_, older_;
};

}  // namespace claudefs::client
