// Writes and finds whole files in batches, for the KV cache API.
#include "meta/cache.h"
#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/ops/ops.h"
#include "meta/ops/propose_if_known.h"
#include "meta/steps.h"

namespace claudefs::meta {
namespace {

Result<void> check_cache_batch(const Inode& parent, std::size_t count) {
  if (!is_cache_volume(parent.volume)) return fail(Errc::not_permitted, "it is not in a cache volume");
  if (count > kCacheBatchMax)
    return fail(Errc::too_big, fmt::format("at most {} files at once", kCacheBatchMax));
  return {};
}

template <class Op>
Result<typename Op::Reply> apply_nested(ApplyContext& context, const Op& op) {
  TRY_ASSIGN(const Buffer reply,
             (*namespace_operations().find_command(Op::kKind))(context, wire::encode(op)));
  return wire::decode<typename Op::Reply>(reply);
}

// Returns what is wrong with this file alone. An error undoes the whole batch.
Result<Errc> put_file(ApplyContext& context, const PutFiles& op, const PutFiles::File& file,
                      std::vector<InodeId>& replaced) {
  if (file.extents.size() > kCacheExtentsMax) return Errc::file_too_big;
  TRY_ASSIGN(const std::optional<DentrySlot> existing, find_settled(context, op.parent, file.name));
  if (existing) {
    if (existing->dentry.type == FileType::directory) return Errc::is_directory;
    if (!is_local(context, existing->dentry.inode)) return Errc::cross_device;
    TRY(apply_nested(context, Unlink{.parent = op.parent, .name = file.name, .caller = op.caller}));
    replaced.push_back(existing->dentry.inode);
  }
  // Read-only, because a reader could see a part of a write in place.
  const Create create{
      .parent = op.parent, .name = file.name, .mode = 0444, .caller = op.caller, .umask = op.umask};
  TRY_ASSIGN(const InodeReply created, apply_nested(context, create));
  TimedWrite write;
  write.inode = created.inode.id;
  write.extents = file.extents;
  write.valid_until = op.valid_until;
  TRY(apply_nested(context, write));
  return Errc::ok;
}

Result<PutFiles::Reply> apply_put_files(ApplyContext& context, const PutFiles& op) {
  TRY_ASSIGN(const Inode parent, open_directory(context, op.parent, op.caller, true));
  TRY(check_cache_batch(parent, op.files.size()));
  PutFiles::Reply reply;
  for (const PutFiles::File& file : op.files) {
    TRY_ASSIGN(const Errc result, put_file(context, op, file, reply.replaced));
    reply.results.push_back(result);
  }
  return reply;
}

Result<FindFiles::File> find_whole_file(const ReadContext& context, const FindFiles& op,
                                        const std::string& name) {
  TRY_ASSIGN(const std::optional<DentrySlot> slot, find_settled(context, op.parent, name));
  if (!slot || slot->dentry.type != FileType::regular) return FindFiles::File();
  const InodeId id = slot->dentry.inode;
  if (!is_local(context, id)) return FindFiles::File{Errc::cross_device, id};
  const GetExtents whole{id, 0, op.with_extents ? kFileSizeMax : 0, kCacheExtentsMax};
  TRY_ASSIGN(GetExtentsReply found, read_extents(context, whole));
  if (!check_access(context, found.inode, op.caller, kMayRead)) return FindFiles::File{Errc::access_denied};
  return FindFiles::File{Errc::ok, id, found.inode.size, found.inode.accessed, std::move(found.extents)};
}

Result<FindFiles::Reply> read_whole_files(const ReadContext& context, const FindFiles& op) {
  constexpr std::size_t kReplyBytesMax = 2_MiB;
  TRY_ASSIGN(const Inode parent, open_directory(context, op.parent, op.caller, false));
  TRY(check_cache_batch(parent, op.names.size()));
  FindFiles::Reply reply;
  std::size_t bytes = 0;
  for (const std::string& name : op.names) {
    TRY_ASSIGN(FindFiles::File file, find_whole_file(context, op, name));
    for (const Extent& extent : file.extents)
      bytes += sizeof extent + (std::holds_alternative<InlineData>(extent.content) ? extent.length : 0);
    if (bytes > kReplyBytesMax && file.result == Errc::ok) file = {Errc::cross_device, file.inode};
    reply.files.push_back(std::move(file));
  }
  return reply;
}

void claim_put_files(ClaimCollector& out, const PutFiles& op) {
  out.change(op.parent);
  if (op.files.size() > kCacheBatchMax) return;
  for (const PutFiles::File& file : op.files) out.change_name(op.parent, file.name);
}
void claim_found_files(ClaimCollector& out, const FindFiles& op) {
  out.read(op.parent);
  if (op.names.size() > kCacheBatchMax) return;
  for (const std::string& name : op.names) out.read_behind(op.parent, name);
}

}  // namespace

void register_cache_files(OperationTable& table) {
  table.command<PutFiles>(apply_put_files, claim_put_files,
                          {.procedure = propose_if_known<PutFiles, 3>,
                           .changed = [](const PutFiles::Reply& reply) { return reply.replaced; }});
  table.query<FindFiles>(read_whole_files, claim_found_files);
  table.open_to_clients(ClientUse::change, {PutFiles::kKind});
  table.open_to_clients(ClientUse::read, {FindFiles::kKind});
}

}  // namespace claudefs::meta
