#include "meta/get_files.h"

#include "base/mutant.h"
#include "meta/acl.h"
#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/pin.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kExtentBytesMost = 1 << 20;  // of extents in an answer; the last file may go beyond

bool has_other_xattrs(const ReadContext& context, const Inode& inode) {
  bool any = is_pinned(inode);
  const std::string prefix = xattrs_key(inode.id);
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    any |= !is_acl_name(key.substr(prefix.size()));
    return !any;
  });
  return any;
}

std::optional<AccessLists> short_lists(const ReadContext& context, const Inode& inode) {
  Newborn all = with_lists(context, inode);
  if (all.access_acl.size() > kShortListBytes || all.default_acl.size() > kShortListBytes)
    return std::nullopt;
  return AccessLists{std::move(all.access_acl), std::move(all.default_acl)};
}

std::size_t bytes_of(const std::vector<Extent>& extents) {
  std::size_t bytes = extents.size() * sizeof(Extent);
  for (const Extent& extent : extents)
    if (const auto* data = std::get_if<InlineData>(&extent.content)) bytes += data->bytes.size();
  return bytes;
}

Result<GetFilesReply> read_files(const ReadContext& context, const GetFiles& op) {
  if (op.inodes.size() > kGetFilesMost)
    return fail(Errc::too_big, fmt::format("ask for at most {} files at once", kGetFilesMost));
  GetFilesReply reply;
  std::size_t bytes = 0;
  for (const InodeId id : op.inodes) {
    if (!is_local(context, id) || !check_free(context, inode_lock(id), true)) continue;
    Result<Inode> inode = load_inode(context, id);
    if (!inode) continue;
    GetFilesReply::File file;
    const bool has_others = has_other_xattrs(context, *inode);
    file.has_xattrs = has_others || (inode->flags & (kHasAccessAcl | kHasDefaultAcl)) != 0;
    reply.xattrs.emplace_back();
    if (auto lists = short_lists(context, *inode))
      reply.xattrs.back() = KnownXattrs{std::move(*lists), !has_others};
    if (bytes < kExtentBytesMost) file.extents = small_file_extents(context, *inode, op.extents_up_to);
    if (file.extents) bytes += bytes_of(*file.extents);
    file.inode = std::move(*inode);
    reply.files.push_back(std::move(file));
  }
  return reply;
}

// It claims none of them, because a guess must not take leases from others.
void name_files(ClaimCollector& out, const GetFiles& op) {
  out.cover();
  if (CFS_MUTANT(meta_files_of_any_volume)) return;
  if (op.inodes.size() > kGetFilesMost) return;
  for (const InodeId inode : op.inodes) out.name(inode);
}

std::vector<InodeId> shown_files(const GetFiles&, const GetFilesReply* reply) {
  std::vector<InodeId> out;
  if (reply == nullptr) return out;
  for (const GetFilesReply::File& file : reply->files) out.push_back(file.inode.id);
  return out;
}

}  // namespace

void register_get_files(OperationTable& table) {
  table.query<GetFiles>(read_files, name_files, {.shows = shown_files});
}

}  // namespace claudefs::meta
