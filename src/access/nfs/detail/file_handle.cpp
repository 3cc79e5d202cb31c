#include "access/nfs/detail/file_handle.h"

#include "access/nfs/xdr.h"

namespace claudefs::access::nfs::detail {
namespace {

constexpr u32 kVersion = 1, kSnapshotVersion = 2;

struct Stored {
  u32 version = kVersion;
  VolumeId volume{};
  InodeId root{};
  InodeId inode{};
  u32 generation = 0;
  static auto fields(auto& self) {
    return field_list(self.version, self.volume, self.root, self.inode, self.generation);
  }
};
struct StoredSnapshot {  // follows in version 2
  meta::SnapshotId snapshot{};
  InodeId anchor{};
  static auto fields(auto& self) { return field_list(self.snapshot, self.anchor); }
};

}  // namespace

Buffer HandleMaker::make(const FileHandle& handle) const {
  XdrWriter out;
  const std::optional<client::SnapshotInode>& old = handle.in_snapshot;
  out.put(Stored{old ? kSnapshotVersion : kVersion, handle.volume, handle.root,
                 old ? old->inode : handle.inode, handle.generation});
  if (old) out.put(StoredSnapshot{old->snapshot, old->anchor});
  const Buffer ids = std::move(out).finish().front();
  const codec::Marker::Mark mark = marker_.mark(ids);
  Buffer whole = Buffer::allocate(ids.size() + mark.size());
  std::memcpy(whole.data(), ids.data(), ids.size());
  std::memcpy(whole.data() + ids.size(), mark.data(), mark.size());
  return whole;
}

std::optional<FileHandle> HandleMaker::read(const Buffer& bytes) const {
  codec::Marker::Mark mark;
  if (bytes.size() <= mark.size()) return std::nullopt;
  const Buffer ids = bytes.slice(0, bytes.size() - mark.size());
  std::memcpy(mark.data(), bytes.data() + ids.size(), mark.size());
  if (!marker_.is_right(ids, mark)) return std::nullopt;
  XdrReader in(ids);
  const std::optional<Stored> stored = read_xdr<Stored>(in);
  if (!stored) return std::nullopt;
  if (stored->version == kVersion)
    return FileHandle{stored->volume, stored->root, stored->inode, stored->generation};
  const std::optional<StoredSnapshot> old = read_xdr<StoredSnapshot>(in);
  if (!old || stored->version != kSnapshotVersion) return std::nullopt;
  return FileHandle{stored->volume,
                    stored->root,
                    {},
                    stored->generation,
                    client::SnapshotInode{old->snapshot, old->anchor, stored->inode}};
}

}  // namespace claudefs::access::nfs::detail
