#include "base/mutant.h"
#include "meta/content_lookup.h"
#include "meta/detail/fragments.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/ops/ops.h"
#include "meta/retention.h"

namespace claudefs::meta {
namespace {

Result<ContentLookupReply> read_lookup(const ReadContext& context, const ContentLookup& op) {
  TRY(open_directory(context, op.parent, op.caller, false));
  TRY_ASSIGN(const std::optional<DentrySlot> slot, find_settled(context, op.parent, op.name));
  if (!slot) return fail(Errc::not_found);
  ContentLookupReply reply;
  reply.inode.id = slot->dentry.inode;
  if (!is_local(context, reply.inode.id)) return reply;
  if (!check_free(context, promised_entries_lock(reply.inode.id), true)) return reply;  // a shared directory
  TRY(check_free(context, inode_lock(reply.inode.id), true));
  TRY_ASSIGN(reply.inode, load_inode(context, reply.inode.id));
  if (op.extents_up_to != 0 && (check_access(context, reply.inode, op.caller, kMayRead) ||
                                CFS_MUTANT(meta_lookup_content_for_anybody)))
    reply.extents = small_file_extents(context, reply.inode, op.extents_up_to);
  return reply;
}

}  // namespace

Result<FindDentryReply> read_dentry(const ReadContext& context, const FindDentry& op) {
  TRY_ASSIGN(std::optional<DentrySlot> slot, find_settled(context, op.parent, op.name));
  FindDentryReply reply;
  TRY_ASSIGN(reply.directory, open_directory(context, op.parent, op.caller, true));
  if (slot) reply.dentry = std::move(slot->dentry);
  return reply;
}

namespace {

Result<InodeReply> read_attributes(const ReadContext& context, const GetAttributes& op) {
  TRY(check_free(context, inode_lock(op.inode), true));
  TRY_ASSIGN(Inode inode, load_inode(context, op.inode));
  if ((op.access & kMayWrite) != 0 && is_immutable(inode)) return write_protected(inode);
  TRY(check_access(context, inode, op.caller, op.access));
  return InodeReply{std::move(inode)};
}

// Another client may hold the directory, and make names that this shard has not heard of yet.
void claim_entry(ClaimCollector& out, const ContentLookup& op) {
  out.name(op.parent);
  if (!CFS_MUTANT(meta_lookup_without_directory)) out.read_entry(op.parent, op.name);
  out.read_behind(op.parent, op.name);
}

void claim_directory(ClaimCollector& out, const FindDentry& op) {
  out.on_behalf_of(op.session);
  out.read_entry(op.parent, op.name);
}

// A path leads through a shared directory without a recall. The caller asks for its attributes by itself.
void leave_out_shared(ContentLookupReply& reply, const MayShow& may_show) {
  if (reply.inode.type == FileType::directory && !may_show(reply.inode.id))
    reply.inode = {.id = reply.inode.id};
}

// An answer that there is no such name shows the directory.
std::vector<InodeId> shown_by_lookup(const ContentLookup& op, const ContentLookupReply* reply) {
  std::vector<InodeId> out{op.parent};
  if (reply != nullptr && reply->inode.type != FileType::none) out.push_back(reply->inode.id);
  return out;
}

}  // namespace

void register_lookup(OperationTable& table) {
  table.query<ContentLookup>(read_lookup, claim_entry,
                             {.shows = shown_by_lookup, .leave_out = leave_out_shared});
  table.query<GetAttributes>(read_attributes, claims_read<&GetAttributes::inode>, {.shows = shows_inode});
  table.query<FindDentry>(read_dentry, claim_directory);
}

}  // namespace claudefs::meta
