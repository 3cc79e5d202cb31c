// The file handles that clients keep. They stay right over restarts of servers and in the whole cluster,
// since they consist of ids that never change, and of a mark by the cluster's secret.
// docs/formats/nfs-handle.md
#pragma once

#include <optional>
#include <string_view>

#include "base/buffer.h"
#include "base/ids.h"
#include "client/snapshot_inode.h"
#include "client/types.h"
#include "codec/sealed.h"

namespace claudefs::access::nfs::detail {

struct FileHandle {
  VolumeId volume{};
  InodeId root{};  // of the export through which the client came
  InodeId inode{};
  u32 generation = 0;  // tells two inodes that have the same id one after the other
  std::optional<client::SnapshotInode> in_snapshot = {};  // then this names the file, and not `inode`
  bool operator==(const FileHandle&) const = default;
};

class HandleMaker {
 public:
  explicit HandleMaker(std::string_view secret) : marker_({secret, "claudefs nfs file handle v1"}) {}
  Buffer make(const FileHandle& handle) const;
  // Nothing: no server of this cluster made it.
  std::optional<FileHandle> read(const Buffer& bytes) const;

 private:
  codec::Marker marker_;
};

using client::generation_of;

}  // namespace claudefs::access::nfs::detail
