#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/charging.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/detail/quota.h"
#include "meta/detail/volumes.h"
#include "meta/move_directory.h"
#include "meta/names.h"
#include "meta/ops/ops.h"
#include "meta/ops/preconditions.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

constexpr FileType kDirectory = FileType::directory;

Result<void> check_replaceable(const Dentry& moved, const Dentry& target, RenameMode mode) {
  if (mode == RenameMode::no_replace) return fail(Errc::exists);
  if (mode == RenameMode::exchange) return {};
  if (moved.type == kDirectory && target.type != kDirectory) return fail(Errc::not_directory);
  if (moved.type != kDirectory && target.type == kDirectory) return fail(Errc::is_directory);
  return {};
}

// The part that changes the moved inode: its parent, if that is another one for a directory, and its
// `changed`.
Part follow(const Dentry& moved, const Inode& from, const Inode& to, const Caller& caller, Time now) {
  const std::optional<u32> owner = sticky_owner(from, caller);
  if (moved.type == kDirectory && directory_of(from) != directory_of(to))
    return SetParent{moved.inode, directory_of(to), now, owner, caller};
  return AdjustLinks{moved.inode, 0, std::nullopt, {}, now, owner};
}

void leave(std::vector<Part>& parts, const Dentry& target, const Inode& directory, const Rename& op,
           Time now) {
  const std::optional<u32> owner = sticky_owner(directory, op.caller);
  if (target.type == kDirectory)
    parts.push_back(RemoveDirInode{target.inode, owner});
  else
    parts.push_back(AdjustLinks{target.inode, -1, std::nullopt, op.replaced_held_open_by, now, owner});
}

// Checks that both directories are charged as they were when this was planned. If a moved inode has not been
// counted for its new directory yet, puts it on the list, however far the counting has come.
void expect_charges(std::vector<Part>& parts, const Inode& from, const Inode& to, const Dentry& moved,
                    const Dentry* back) {
  parts.push_back(ExpectCharged{from.id, from.quota_directory});
  if (to.id != from.id) parts.push_back(ExpectCharged{to.id, to.quota_directory});
  if (CFS_MUTANT(meta_quota_misses_the_moved)) return;
  if (to.quota_directory != InodeId{}) parts.push_back(ChargeTo{moved.inode, to.quota_directory});
  if (back != nullptr && from.quota_directory != InodeId{})
    parts.push_back(ChargeTo{back->inode, from.quota_directory});
}

// A character device 0:0, which a union file system puts over a name of a lower layer that must not show.
Newborn whiteout(const ReadContext& context, const Inode& directory, const Rename& op, Time now) {
  Newborn made;
  Inode& inode = made.inode;
  // A plan has no counter for ids. So make the id from the directory, the name and the time, which never come
  // together twice.
  const u64 stamp = static_cast<u64>(now.seconds) * 1'000'000'000 + now.nanoseconds;
  const u64 hash = hash_of_name(op.old_name, directory.id.value ^ stamp);
  inode.id = InodeId::make(directory.id.site(), directory.id.shard(), u64{1} << 43 | hash >> 21);
  inode.type = FileType::character_device;
  inode.nlink = 1;
  inherit(context, made, directory, op.caller, 0);
  inode.accessed = inode.modified = inode.changed = inode.born = now;
  return made;
}

}  // namespace

Result<Plan<RenameReply>> plan_rename(const ReadContext& context, const Rename& op,
                                      const FindDentryReply& there_is, Time now) {
  const std::optional<Dentry>& target = there_is.dentry;
  TRY(check_name(op.old_name));
  TRY(check_name(op.new_name));
  TRY_ASSIGN(const Inode old_parent, open_directory(context, op.old_parent, op.caller, false));
  const Inode& new_parent = there_is.directory;
  TRY(check_same_volume(old_parent.volume, new_parent.volume));
  TRY_ASSIGN(const std::optional<DentrySlot> slot, find_settled(context, op.old_parent, op.old_name));
  if (!slot) return fail(Errc::not_found);
  const Dentry moved = slot->dentry;
  const bool exchange = op.mode == RenameMode::exchange;
  if (op.if_target != InodeId{} && (!target || target->inode != op.if_target) &&
      checks_preconditions(context))
    return unmet_precondition();
  if (!target && exchange) return fail(Errc::not_found);
  if (target) TRY(check_replaceable(moved, *target, op.mode));

  Plan<RenameReply> plan;
  RenameReply reply{moved.inode, {}, 0};
  if (target && target->inode == moved.inode) {  // both names lead to one inode: nothing to do
    plan.answer = [reply](const After&) { return reply; };
    return plan;
  }
  TRY(check_access(context, old_parent, op.caller, kMayWrite));
  if (directory_of(old_parent) != directory_of(new_parent) && !context.is_answered())
    TRY(check_same_quota(old_parent.quota_directory, new_parent.quota_directory));
  const InodeId there = target ? target->inode : InodeId{};
  if (target && op.if_data_version && checks_preconditions(context))
    plan.parts.push_back(ExpectDataVersion{there, *op.if_data_version});
  if (target && !exchange) leave(plan.parts, *target, new_parent, op, now);
  plan.event = entry_event(exchange ? EventKind::exchanged : EventKind::renamed, new_parent,
                           {op.new_name, moved.inode, moved.type}, op.caller.uid);
  plan.event->from = {directory_of(old_parent), op.old_name};
  plan.event->replaced = there;
  ChangeDentry old_name{op.old_parent, op.old_name, moved.inode, {}, FileType::none};
  if (exchange) {
    old_name.inode = there;
    old_name.type = target->type;
  } else if (op.whiteout) {
    TRY(check_volume_lives(context, old_parent.volume));
    Newborn left = whiteout(context, old_parent, op, now);
    plan.event->whiteout = old_name.inode = left.inode.id;
    old_name.type = left.inode.type;
    plan.parts.push_back(MakeInode{std::move(left)});
  }
  if (!exchange || !CFS_MUTANT(meta_exchanges_half)) plan.parts.push_back(std::move(old_name));
  plan.parts.push_back(ChangeDentry{op.new_parent, op.new_name, there, moved.inode, moved.type});
  plan.parts.push_back(follow(moved, old_parent, new_parent, op.caller, now));
  if (exchange) plan.parts.push_back(follow(*target, new_parent, old_parent, op.caller, now));
  expect_charges(plan.parts, old_parent, new_parent, moved, exchange ? &*target : nullptr);
  const InodeId old_directory = directory_of(old_parent), new_directory = directory_of(new_parent);
  if (old_directory != new_directory) {
    if (moved.type == kDirectory) plan.moves.push_back({moved.inode, new_directory});
    if (exchange && target->type == kDirectory) plan.moves.push_back({target->inode, old_directory});
  }
  if (target && !exchange) reply.replaced = there;
  plan.answer = [reply](const After& after) {
    RenameReply answer = reply;
    if (const auto left = after.find(reply.replaced); left != after.end())
      answer.replaced_nlink = left->second.nlink;
    return answer;
  };
  return plan;
}

namespace {

Result<FindDentryReply> find_target(const ReadContext& context, const Rename& op) {
  return read_dentry(context, FindDentry{op.new_parent, op.new_name, op.caller});
}

Result<void> check_move(const ReadContext& context, const Rename&, const Plan<RenameReply>::Move& move) {
  // In a cluster with several shards others may change the ancestors meanwhile, so this needs the rename
  // lock.
  if (context.shard_count() > 1) return fail(Errc::cross_device);
  for (InodeId at = move.below; at != InodeId{};) {
    if (at == move.directory) return fail(Errc::would_loop);
    TRY_ASSIGN(const Inode ancestor, load_inode(context, at));
    at = ancestor.parent == at ? InodeId{} : ancestor.parent;
  }
  return {};
}

Result<void> check_move(const ReadContext& context, const MoveDirectory& op,
                        const Plan<RenameReply>::Move& move) {
  const auto is_on_path = [&](InodeId inode) { return std::ranges::find(op.path, inode) != op.path.end(); };
  // Other directories may change between a promise of this step and its commit, so they must not matter.
  const auto find = [&](InodeId inode) {
    return is_on_path(inode) ? context.load<Inode>(inode_key(inode)) : std::nullopt;
  };
  if (op.path.empty() || path_of_move(op, find) != op.path)
    return fail(Errc::cross_device, "the move has another path than the one that it names");
  TRY(check_unlocked(context, op.path));
  if (is_on_path(move.directory) && !CFS_MUTANT(meta_step_moves_into_itself)) return fail(Errc::would_loop);
  CFS_PROBE(meta_directory_moved_by_step, "a step moves a directory into another one");
  return {};
}

Result<FindParent::Reply> read_parent(const ReadContext& context, const FindParent& op) {
  TRY(check_free(context, inode_lock(op.directory), false));  // a decided move may not have arrived yet
  TRY_ASSIGN(const Inode directory, load_inode(context, op.directory));
  return FindParent::Reply{directory.parent};
}

template <class Op>
Result<RenameReply> apply_rename(ApplyContext& context, const Op& op) {
  if (!is_local(context, op.new_parent)) return fail(Errc::cross_device);
  TRY(check_free(context, inode_lock(op.old_parent), false));  // a transaction may be making it
  TRY(load_directory(context, op.old_parent));
  TRY_ASSIGN(const FindDentryReply there_is, find_target(context, op));
  TRY_ASSIGN(const Plan<RenameReply> plan, plan_rename(context, op, there_is, context.now()));
  for (const auto& move : plan.moves) TRY(check_move(context, op, move));
  TRY_ASSIGN(const RenameReply reply, run_plan(context, plan));
  if (context.is_answered()) charge_moved(context, reply.moved, there_is.directory.quota_directory);
  return reply;
}

// True if the command would only say cross_device, after the time of a commit. Both parents are in this
// shard.
bool needs_transaction(const ReadContext& state, const Rename& op, Time now) {
  const std::optional<DentrySlot> slot = find_dentry(state, op.old_parent, op.old_name);
  if (!slot || (is_local(state, slot->dentry.inode) && slot->dentry.type != kDirectory)) return false;
  const Result<FindDentryReply> there_is = find_target(state, op);
  if (!there_is) return false;
  const Result<Plan<RenameReply>> plan = plan_rename(state, op, *there_is, now);
  return plan && (!all_local(state, plan->parts) || (!plan->moves.empty() && state.shard_count() > 1));
}

runtime::Task<Result<Buffer>> run_rename(NamespaceService& leader, Asked<Rename> asked) {
  const ShardId shard = asked.shard;
  const Rename& op = asked.op;
  if (op.new_parent.shard() == shard && !needs_transaction(leader.state(shard), op, leader.now())) {
    Result<Buffer> done =
        co_await leader.service().propose(shard, Rename::kKind, asked.id, asked.body).result();
    if (done || done.error().code != Errc::cross_device) co_return std::move(done);
  }
  const FindDentryReply reply = co_await leader.service().call_op(
      op.new_parent.shard(), FindDentry(op.new_parent, op.new_name, op.caller, asked.id.session));
  co_await leader.service().barrier(shard);
  auto plan = co_await plan_rename(leader.state(shard), op, reply, leader.now());
  std::vector<InodeId> removed = directories_removed_by(plan.parts);
  Result<Buffer> done =
      co_await leader.coordinator().run(shard, asked.id, Coordinator::work_of(std::move(plan))).result();
  if (!done && done.error().code == Errc::cross_device)
    co_return co_await leader.gather_and_plan_again(std::move(removed)).result();
  // Since the look-up somebody made the new name, or removed an inode that one of the names led to: plan
  // again.
  const bool exists_is_final = op.mode == RenameMode::no_replace || op.if_data_version;
  const bool overtaken =
      !done && (done.error().code == Errc::stale || (done.error().code == Errc::exists && !exists_is_final));
  if (overtaken) co_return fail(Errc::busy, "an entry is being changed by another request");
  co_return std::move(done);
}

void claim_both_entries(ClaimCollector& out, const Rename& op) {
  out.change_name(op.old_parent, op.old_name);
  out.change_name(op.new_parent, op.new_name);
}

void claim_entries_and_path(ClaimCollector& out, const MoveDirectory& op) {
  claim_both_entries(out, op);
  for (const InodeId directory : op.path) out.change(directory);
}

std::vector<InodeId> shown_by_rename(const Rename& op, const RenameReply*) {
  std::vector<InodeId> out{op.old_parent};
  if (op.new_parent != op.old_parent) out.push_back(op.new_parent);
  return out;
}

std::vector<InodeId> changed_by_rename(const RenameReply& reply) {
  std::vector<InodeId> out{reply.moved};
  if (reply.replaced != InodeId{}) out.push_back(reply.replaced);
  return out;
}

}  // namespace

void register_rename(OperationTable& table) {
  table.command<Rename>(apply_rename<Rename>, claim_both_entries,
                        {.procedure = run_rename, .shows = shown_by_rename, .changed = changed_by_rename});
  table.command<MoveDirectory>(apply_rename<MoveDirectory>, claim_entries_and_path);
  table.query<FindParent>(read_parent, claims_nothing);
}

}  // namespace claudefs::meta
