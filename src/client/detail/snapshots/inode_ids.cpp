#include "client/detail/snapshots/inode_ids.h"

#include "meta/names.h"

namespace claudefs::client {

InodeId SnapshotInodeIds::id_of(const SnapshotInode& inode) {
  constexpr std::size_t kGeneration = 1 << 19;
  if (recent_.size() >= kGeneration) {
    for (const InodeId id : open_()) (void)find(id);
    older_ = std::exchange(recent_, {});
  }
  for (u64 hash = meta::hash_of_name(wire::encode_text(inode));; ++hash) {
    const InodeId id = InodeId::make(kSnapshotSite, inode.inode.shard(), hash);
    const std::optional<SnapshotInode> known = find(id);
    if (!known) recent_.emplace(id, inode);
    if (!known || *known == inode) return id;
  }
}

std::optional<SnapshotInode> SnapshotInodeIds::find(InodeId id) {
  if (const auto at = pinned_.find(id); at != pinned_.end()) return at->second;
  recent_.insert(older_.extract(id));
  const auto at = recent_.find(id);
  return at == recent_.end() ? std::nullopt : std::optional(at->second);
}

void SnapshotInodeIds::pin(InodeId id) {
  if (find(id)) pinned_.insert(recent_.extract(id));
}

}  // namespace claudefs::client
