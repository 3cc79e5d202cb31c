#include "client/detail/snapshots/same_file.h"

#include "client/detail/restore/attributes.h"

namespace claudefs::client {
namespace {

using runtime::Task;

Task<Result<bool>> has_same_extents(const SnapshotAdmin* admin, SnapshotInode old, Inode live) {
  for (u64 offset = 0;;) {
    const meta::ReadSnapshot past{
        {live.volume, old.snapshot}, {}, meta::GetExtents{old.inode, offset, live.size - offset}};
    const Buffer body = co_await admin->router.call_raw(old.inode.shard(), past.kKind, cluster::RequestId(),
                                                        wire::encode(past));
    meta::GetExtentsReply then = co_await wire::decode<meta::GetExtentsReply>(body);
    meta::GetExtentsReply now =
        co_await admin->router.call(live.id.shard(), meta::GetExtents(live.id, offset, live.size - offset));
    for (meta::GetExtentsReply* page : {&then, &now})
      for (meta::Extent& extent : page->extents)
        if (auto* chunk = std::get_if<meta::ChunkRef>(&extent.content)) chunk->hint = {};
    if (then.extents != now.extents || then.truncated != now.truncated) co_return false;
    if (!now.truncated) co_return true;
    offset = now.extents.back().offset + now.extents.back().length;
  }
}

Task<Result<bool>> has_same_bytes(FileSystem* files, std::array<HandleId, 2> handles, u64 size) {
  constexpr u64 kBytesAtOnce = 1 << 20;
  for (u64 offset = 0; offset < size; offset += kBytesAtOnce) {
    std::array<std::string, 2> bytes;
    for (std::size_t side = 0; side < handles.size(); ++side)
      for (const Buffer& piece : (co_await files->read(handles[side], offset, kBytesAtOnce)).pieces)
        bytes[side] += piece.text();
    if (bytes[0] != bytes[1]) co_return false;
  }
  co_return true;
}

}  // namespace

Task<Result<bool>> is_same_file(const SnapshotAdmin* admin, Inode in_snapshot, Inode live) {
  FileSystem* const files = &admin->files;
  const auto attributes = [](const Inode& of) {
    return std::tie(of.type, of.mode, of.uid, of.gid, of.nlink, of.rdev, of.size, of.modified, of.target);
  };
  if (attributes(in_snapshot) != attributes(live)) co_return false;
  const auto xattrs = (co_await read_all_attributes(files, in_snapshot)).xattrs;
  if (xattrs != (co_await read_all_attributes(files, live)).xattrs) co_return false;
  if (live.type != FileType::regular || live.size == 0) co_return true;
  const SnapshotInode old = files->snapshot_inode(in_snapshot.id).value_or(SnapshotInode{});
  if (co_await has_same_extents(admin, old, live)) co_return true;
  // Reading would spell out every hole.
  if (live.allocated_bytes < live.size / 16) co_return false;
  const HandleId first = (co_await files->open(in_snapshot.id, OpenFlags())).handle;
  const auto second = co_await files->open(live.id, OpenFlags()).result();
  Result<bool> same = false;
  if (second) {
    const std::array handles{first, second->handle};
    same = co_await has_same_bytes(files, handles, live.size).result();
    (void)co_await files->release(second->handle).result();
  }
  co_await files->release(first);
  co_return same;
}

}  // namespace claudefs::client
