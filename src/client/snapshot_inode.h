// Files in snapshots have inode ids of their own, which only the client that made them knows.
#pragma once

#include "meta/snapshots.h"

namespace claudefs::client {

inline constexpr SiteId kSnapshotSite{63};
constexpr bool is_in_snapshot(InodeId inode) { return inode.site() == kSnapshotSite; }

// What such an id stands for. This is the same at every client.
struct SnapshotInode {
  meta::SnapshotId snapshot{};  // 0: the directory `.snapshots` itself
  InodeId anchor{};             // the live directory whose `.snapshots` leads to it
  InodeId inode{};
  auto operator<=>(const SnapshotInode&) const = default;
  static auto fields(auto& self) { return field_list(self.snapshot, self.anchor, self.inode); }
};

// On the top directory of a snapshot: its creation, in seconds since 1970.
inline constexpr std::string_view kSnapshotCreatedXattr = "user.claudefs.snapshot.created";

}  // namespace claudefs::client
