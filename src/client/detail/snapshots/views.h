// Answers the session's queries about `.snapshots` and what is below it. To the rest of the client these are
// ordinary inodes without leases, and their directories are never split.
#pragma once

#include "base/lru.h"
#include "client/detail/session/session.h"
#include "client/detail/snapshots/inode_ids.h"

namespace claudefs::client {

// Snapshots never change. This only bounds how long a deleted one is still shown.
inline constexpr runtime::Duration kSnapshotCacheTime = std::chrono::seconds(1);

class SnapshotViews {
 public:
  SnapshotViews(ClusterSession& session, SnapshotInodeIds& ids);
  // `.snapshots` of a live directory. not_found: the volume never had a snapshot.
  Task<Result<Inode>> entrance(InodeId directory);

 private:
  template <class Op>
  using Answer = Task<Result<typename Op::Reply>>;
  struct Cached {
    Inode inode;  // with the ids of the servers
    meta::FragmentMap fragments;
    runtime::Instant confirmed;
  };

  Task<Result<Buffer>> dispatch(u16 kind, Buffer body);
  template <class Op>
  Task<Result<Buffer>> decode_and_answer(Buffer body, InodeId Op::* subject);
  Answer<meta::GetAttributes> answer(SnapshotInode at, meta::GetAttributes op);
  Answer<meta::Lookup> answer(SnapshotInode at, meta::Lookup op);
  Answer<meta::ReadDirectory> answer(SnapshotInode at, meta::ReadDirectory op);
  Answer<meta::GetExtents> answer(SnapshotInode at, meta::GetExtents op);
  Answer<meta::GetXattr> answer(SnapshotInode at, meta::GetXattr op);
  Answer<meta::ListXattrs> answer(SnapshotInode at, meta::ListXattrs op);
  Answer<meta::ReadDirectory> list_snapshots(InodeId anchor, u64 after);
  // The live directory as the snapshot has it. not_found: it has not.
  Task<Result<Inode>> top_of(meta::Snapshot snapshot, Inode anchor);
  Task<Result<Inode>> live(InodeId directory);

  template <class Op>
  Answer<Op> read(meta::SnapshotId snapshot, ShardId shard, Op op, Caller caller = {});
  Task<Result<Buffer>> send(ShardId shard, meta::ReadSnapshot request);
  Task<Result<Cached>> load(meta::SnapshotId snapshot, InodeId inode);
  Task<Result<InodeId>> place_of(SnapshotInode directory, u64 cookie);
  void remember(meta::SnapshotId snapshot, const Inode& inode);
  Inode present(SnapshotInode beside, Inode inode);
  meta::SnapshotRef ref(meta::SnapshotId id) const;

  ClusterSession& session_;
  SnapshotInodeIds& ids_;
  Lru<std::pair<meta::SnapshotId, InodeId>, Cached> cache_{16'384};
};

}  // namespace claudefs::client
