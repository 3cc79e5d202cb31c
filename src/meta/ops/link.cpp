#include "meta/detail/namespace.h"
#include "meta/detail/permission.h"
#include "meta/detail/volumes.h"
#include "meta/ops/ops.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {

Result<Plan<InodeReply>> plan_new_name(const ReadContext& context, const NewName& name, const Inode& inode,
                                       Part of_inode) {
  TRY(check_name(name.name));
  TRY_ASSIGN(const Inode parent, open_directory(context, name.parent, name.caller, false));
  TRY_ASSIGN(const std::optional<DentrySlot> slot, find_settled(context, name.parent, name.name));
  if (slot) return fail(Errc::exists);
  TRY(check_same_volume(inode.volume, parent.volume));
  TRY(check_access(context, parent, name.caller, kMayWrite));
  if (inode.type == FileType::directory) return fail(Errc::not_permitted, "directories have one name");
  std::vector<Part> parts{ExpectCharged{name.parent, parent.quota_directory}};
  if (auto* restored = std::get_if<TakeFromTrash>(&of_inode)) {
    restored->quota_directory = parent.quota_directory;
  } else {
    if (!context.is_answered()) TRY(check_same_quota(inode.quota_directory, parent.quota_directory));
    parts.push_back(ExpectCharged{inode.id, inode.quota_directory});
  }
  parts.push_back(std::move(of_inode));
  parts.push_back(ChangeDentry{name.parent, name.name, {}, inode.id, inode.type});
  return Plan<InodeReply>{
      std::move(parts),
      [id = inode.id](const After& after) { return InodeReply{after.at(id)}; },
      {},
      entry_event(EventKind::linked, parent, {name.name, inode.id, inode.type}, name.caller.uid)};
}

Result<Plan<InodeReply>> plan_link(const ReadContext& context, const Link& op, const Inode& inode, Time now) {
  return plan_new_name(context, {op.new_parent, op.new_name, op.caller}, inode,
                       AdjustLinks{op.inode, 1, std::nullopt, {}, now});
}

namespace {

Result<InodeReply> apply_link(ApplyContext& context, const Link& op) {
  if (!is_local(context, op.inode)) return fail(Errc::cross_device);
  TRY_ASSIGN(const Inode inode, load_inode(context, op.inode));
  TRY_ASSIGN(const Plan<InodeReply> plan, plan_link(context, op, inode, context.now()));
  return run_plan(context, plan);
}

// The clocks of two nodes may differ by some milliseconds. A new name renews the file's ctime all the same.
Time later_than(Time shown, Time now) {
  if (now > shown) return now;
  if (++shown.nanoseconds < 1'000'000'000) return shown;
  return {shown.seconds + 1, 0};
}

runtime::Task<Result<Buffer>> run_link(NamespaceService& leader, Asked<Link> asked) {
  const Link& op = asked.op;
  if (op.inode.shard() == asked.shard)
    co_return co_await leader.service().propose(asked.shard, Link::kKind, asked.id, asked.body).result();
  const InodeReply reply = co_await leader.service().call_op(op.inode.shard(), GetAttributes(op.inode));
  const auto make_plan = [inode = reply.inode](const ReadContext& state, const Link& link, Time now) {
    return plan_link(state, link, inode, later_than(inode.changed, now));
  };
  co_return co_await leader.run_planned(asked.shard, asked.id, op, make_plan).result();
}

void claim_link(ClaimCollector& out, const Link& op) {
  out.change_entry(op.new_parent, op.new_name);
  out.change(op.inode);
}

}  // namespace

void register_link(OperationTable& table) {
  table.command<Link>(apply_link, claim_link, {.procedure = run_link});
}

}  // namespace claudefs::meta
