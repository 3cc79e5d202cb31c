#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/detail/volumes.h"
#include "meta/names.h"
#include "meta/ops/ops.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

// `given`: the new directory's id; 0: it comes from its name and the number of the attempt.
Result<Plan<InodeReply>> plan_make_directory(const ReadContext& context, const MakeDirectory& op, u32 attempt,
                                             Time now, InodeId given = {}) {
  TRY(check_name(op.name));
  TRY_ASSIGN(const Inode parent, open_directory(context, op.parent, op.caller, false));
  TRY_ASSIGN(const std::optional<DentrySlot> slot, find_settled(context, op.parent, op.name));
  if (slot) return fail(Errc::exists);
  TRY(check_access(context, parent, op.caller, kMayWrite));
  TRY(check_volume_lives(context, parent.volume));
  Newborn made;
  Inode& inode = made.inode;
  inode.id = given;
  if (given == InodeId{})
    inode.id = directory_id(directory_of(parent), op.name, op.first_attempt + attempt, context.shard_count());
  inode.type = FileType::directory;
  inode.mode = op.mode & 07777;
  inode.nlink = 2;
  inode.parent = directory_of(parent);
  inherit(context, made, parent, op.caller, op.umask);
  inode.accessed = inode.modified = inode.changed = inode.born = now;
  return Plan<InodeReply>{
      {MakeInode{made}, ChangeDentry{op.parent, op.name, {}, inode.id, FileType::directory},
       ExpectCharged{op.parent, parent.quota_directory}},
      [inode](const After&) { return InodeReply{inode}; },
      {},
      entry_event(EventKind::created, parent, {op.name, inode.id, inode.type}, op.caller.uid)};
}

Result<InodeReply> apply_make_directory(ApplyContext& context, const MakeDirectory& op) {
  if (const InodeId given = context.given_inode(); given != InodeId{}) {
    TRY_ASSIGN(const Plan<InodeReply> plan, plan_make_directory(context, op, 0, context.now(), given));
    return run_plan(context, plan);
  }
  for (u32 attempt = 0;; ++attempt) {
    TRY_ASSIGN(const Plan<InodeReply> plan, plan_make_directory(context, op, attempt, context.now()));
    // This was proposed because one attempt gives an id of this shard. Skip the other attempts, and ids that
    // are taken.
    if (!all_local(context, plan.parts) || !validate(context, plan.parts.front())) continue;
    return run_plan(context, plan);
  }
}

runtime::Task<Result<Buffer>> run_make_directory(NamespaceService& leader, Asked<MakeDirectory> asked) {
  const MakeDirectory& op = asked.op;
  for (u32 attempt = 0;; ++attempt) {
    const auto make_plan = [attempt](const ReadContext& state, const MakeDirectory& wanted, Time now) {
      return plan_make_directory(state, wanted, attempt, now);
    };
    Result<Buffer> result = co_await leader.run_planned(asked.shard, asked.id, op, make_plan).result();
    // Either the name is taken, or only the id. Then try the next id.
    if (result || result.error().code != Errc::exists) co_return std::move(result);
    const auto slot = co_await find_settled(leader.state(asked.shard), op.parent, op.name);
    if (slot) co_return std::move(result);
  }
}

}  // namespace

void register_make_directory(OperationTable& table) {
  table.command<MakeDirectory>(apply_make_directory,
                               claims_new_entry<&MakeDirectory::parent, &MakeDirectory::name>,
                               {.procedure = run_make_directory});
}

}  // namespace claudefs::meta
