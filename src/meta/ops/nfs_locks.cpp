#include "meta/nfs_locks.h"

#include <algorithm>

#include "meta/detail/keys.h"
#include "meta/detail/lock_table.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/ops/ops.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::meta {
namespace {

Inode store_reservations(ApplyContext& context, const Inode& before, LockTable table) {
  Inode inode = before;
  inode.flags &= ~deny_flags(kShareRead | kShareWrite);
  for (const NfsOwner& owner : table.owners) inode.flags |= deny_flags(owner.deny);
  if (inode.flags != before.flags) store_inode(context, before, inode);
  store_lock_table(context, file_locks_key(inode.id), std::move(table));
  return inode;
}

Result<ShareReply> apply_reserve_share(ApplyContext& context, const ReserveShare& op) {
  TRY(check_free(context, inode_lock(op.inode), false));
  TRY_ASSIGN(const Inode inode, load_inode(context, op.inode));
  LockTable table = load_lock_table(context, op.inode);
  const LockOwner id{context.request().session, op.owner};
  if (op.reclaim && op.deny != 0 && table.find(id) == nullptr) {
    const auto kept = std::ranges::find_if(table.owners, [&](const NfsOwner& owner) {
      return owner.identity == op.identity && (op.deny & ~owner.deny) == 0;
    });
    if (kept == table.owners.end()) return ShareReply{.inode = inode};
    if (!table.is_reclaimable(context, kept->id)) return ShareReply{.inode = inode, .retry = true};
    table.revoke(kept->id);
  }
  if (!table.admit_share(id, op.access, op.deny)) return ShareReply{.inode = inode};
  if (op.deny != 0 && table.find(id) == nullptr && table.owners.size() >= kLocksMax) {
    table.revoke_expired();
    if (table.owners.size() >= kLocksMax)
      return fail(Errc::too_big, "too many share reservations on one file");
  }
  NfsOwner& owner = table.find_or_add(id);
  owner.identity = op.identity;
  owner.access = op.access;
  owner.deny = op.deny;
  return ShareReply{.inode = store_reservations(context, inode, std::move(table)), .granted = true};
}

Result<ShareReply> apply_check_share(ApplyContext& context, const CheckShare& op) {
  return apply_reserve_share(context, {.inode = op.inode, .access = op.access});
}

Result<Nothing> apply_detach_locks(ApplyContext& context, const DetachLocks& op) {
  LockTable table = load_lock_table(context, op.inode);
  table.find_or_add({context.request().session, op.owner}).state =
      op.expired ? NfsOwner::State::expired : NfsOwner::State::detached;
  store_lock_table(context, file_locks_key(op.inode), std::move(table));
  return Nothing{};
}

}  // namespace

void register_nfs_locks(OperationTable& table) {
  table.command<ReserveShare>(apply_reserve_share, claims_change<&ReserveShare::inode>,
                              {.procedure = propose_if_known<ReserveShare, 3>});
  table.open_to_clients(ClientUse::change, {ReserveShare::kKind});
  table.command<CheckShare>(apply_check_share, claims_change<&CheckShare::inode>,
                            {.procedure = propose_if_known<CheckShare, 3>});
  table.command<DetachLocks>(apply_detach_locks, claims_read<&DetachLocks::inode>,
                             {.procedure = propose_if_known<DetachLocks, 3>});
}

}  // namespace claudefs::meta
