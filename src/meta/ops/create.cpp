#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/detail/records.h"
#include "meta/detail/volumes.h"
#include "meta/ops/ops.h"
#include "meta/ordered_create.h"
#include "meta/retention/checks.h"
#include "meta/retention/rows.h"
#include "meta/shard_machine.h"

namespace claudefs::meta {
namespace {

bool is_device(FileType type) { return type == FileType::character_device || type == FileType::block_device; }

Result<void> check_request(const Create& op) {
  if (op.type == FileType::none || op.type == FileType::directory || op.type > FileType::block_device)
    return fail(Errc::invalid_argument, "Create makes anything but directories");
  // A whiteout gives access to no device, so anybody may make one.
  if (is_device(op.type) && !is_root(op.caller) && !(op.type == FileType::character_device && op.rdev == 0))
    return fail(Errc::not_permitted, "only root makes devices");
  if (op.type != FileType::symlink) return {};
  if (op.target.empty()) return fail(Errc::not_found, "a symbolic link needs a target");
  if (op.target.size() > kSymlinkMax) return fail(Errc::name_too_long);
  return {};
}

Newborn newborn(ApplyContext& context, const Inode& parent, FileType type, u16 mode) {
  Newborn out;
  out.inode.id = context.given_inode();
  // Number 1 is the root.
  if (out.inode.id == InodeId{})
    out.inode.id = InodeId::make(parent.id.site(), context.shard(), context.next("inode") + 1);
  out.inode.type = type;
  out.inode.mode = mode & 07777;
  out.inode.accessed = out.inode.modified = out.inode.changed = out.inode.born = context.now();
  return out;
}

// A step has its order from its batch, and must not fail once a transaction has prepared it.
Result<void> check_order(const ApplyContext& context, const OrderedCreate& op) {
  if (op.after == 0 || context.is_answered() || CFS_MUTANT(meta_create_overtakes_batch)) return {};
  const std::optional<Outcome> batch =
      context.load<Outcome>(outcome_key(context.request().session, op.after));
  if (batch && batch->code == Errc::ok) return {};
  return fail(Errc::conflict, "the client's earlier changes are not applied yet; send the create again");
}

Result<InodeReply> apply_create(ApplyContext& context, const OrderedCreate& op) {
  TRY(check_order(context, op));
  TRY(check_request(op));
  TRY(check_free(context, inode_lock(op.parent), false));
  TRY_ASSIGN(const Inode parent, open_directory(context, op.parent, op.caller, false));
  TRY(check_volume_lives(context, parent.volume));

  Newborn made = newborn(context, parent, op.type, op.mode);
  Inode& inode = made.inode;
  inode.nlink = 1;
  inherit(context, made, parent, op.caller, op.umask);
  if (is_device(op.type)) inode.rdev = op.rdev;
  if (op.type == FileType::symlink) {
    inode.target = op.target;
    inode.size = op.target.size();
  }
  // Report a name that is taken before a missing right on the directory, as Linux does.
  TRY(run_parts(context, {ChangeDentry{op.parent, op.name, {}, inode.id, op.type}}));
  TRY(check_access(context, parent, op.caller, kMayWrite));
  store_newborn(context, made);
  retention::queue_for_default(context, inode);
  if (context.events() != nullptr)
    context.events()->push_back(
        entry_event(EventKind::created, parent, {op.name, inode.id, op.type}, op.caller.uid));
  return InodeReply{inode};
}

Result<InodeReply> apply_create_unnamed(ApplyContext& context, const CreateUnnamed& op) {
  TRY(check_free(context, inode_lock(op.parent), false));
  TRY_ASSIGN(const Inode parent, open_directory(context, op.parent, op.caller, true));
  TRY(check_volume_lives(context, parent.volume));
  TRY(retention::check_entries(parent, true));
  Newborn made = newborn(context, parent, FileType::regular, op.mode);
  inherit(context, made, parent, op.caller, op.umask);
  store_newborn(context, made);
  context.store(orphan_key(made.inode.id), OrphanRecord{context.hlc(), true, op.linkable});
  return InodeReply{made.inode};
}

}  // namespace

void register_create(OperationTable& table) {
  table.command<OrderedCreate>(apply_create, claims_new_entry<&Create::parent, &Create::name>,
                               {.shows = shows_inode, .makes_inode = true});
  table.command<CreateUnnamed>(
      apply_create_unnamed, [](ClaimCollector& out, const CreateUnnamed& op) { out.read_xattrs(op.parent); },
      {.shows = shows_inode, .makes_inode = true});
}

}  // namespace claudefs::meta
