#include "meta/detail/extents.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/history/clones.h"
#include "meta/history/versions.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr u32 kExtentsOfOne = 64;  // small file

}  // namespace

Result<GetExtentsReply> read_extents(const ReadContext& context, const GetExtents& op) {
  TRY(check_free(context, inode_lock(op.inode), true));
  GetExtentsReply reply;
  TRY_ASSIGN(reply.inode, load_inode(context, op.inode));
  if (op.offset > kFileSizeMax || op.length == 0) return reply;
  if (const std::optional<history::Stub> stub = history::find_stub(context, op.inode)) {
    TRY_ASSIGN(const history::View source, history::View::open(context, stub->source));
    TRY_ASSIGN(GetExtentsReply original,
               read_extents(source, {stub->original, op.offset, op.length, op.extents_max}));
    original.inode = std::move(reply.inode);
    return original;
  }
  const u64 end = op.offset + std::min(op.length, kFileSizeMax - op.offset);
  const u32 most = std::clamp<u32>(op.extents_max, 1, kExtentsPerReply);
  std::size_t bytes = 0;
  scan_extents(context, reply.inode, op.offset, reply.inode.size, [&](Extent extent, std::size_t row_bytes) {
    if (extent.offset >= end) return false;
    if (reply.extents.size() == most || bytes > kExtentBytesPerReply) {
      reply.truncated = true;
      return false;
    }
    bytes += row_bytes;
    reply.extents.push_back(std::move(extent));
    return true;
  });
  return reply;
}

std::optional<std::vector<Extent>> small_file_extents(const ReadContext& context, const Inode& inode,
                                                      u64 size_max) {
  if (inode.type != FileType::regular || inode.size == 0 || inode.size > size_max) return std::nullopt;
  Result<GetExtentsReply> got = read_extents(context, {inode.id, 0, inode.size, kExtentsOfOne});
  if (!got || got->truncated) return std::nullopt;
  return std::move(got->extents);
}

void register_read_extents(OperationTable& table) {
  table.query<GetExtents>(read_extents, claims_read<&GetExtents::inode>, {.shows = shows_inode});
}

}  // namespace claudefs::meta
