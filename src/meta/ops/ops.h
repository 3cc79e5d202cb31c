// What the operations of the namespace share. There is one file per verb (or for a few that belong together),
// which ends with the rows of its operations. register.cpp lists the files.
#pragma once

#include <functional>

#include "meta/commands.h"
#include "meta/detail/parts.h"
#include "meta/lease_operations.h"
#include "meta/nodes.h"
#include "meta/operations.h"
#include "meta/quota.h"
#include "meta/timed_write.h"
#include "meta/trash.h"
#include "meta/volumes.h"

namespace claudefs::meta {

// The parts of an operation, and a function that makes its answer from the inodes that the parts leave. A
// verb that may span shards makes a plan.
template <class R>
struct Plan {
  using Reply = R;
  std::vector<Part> parts;
  std::function<Reply(const After&)> answer;
  // A directory that gets another parent: `directory` must not contain `below`.
  struct Move {
    InodeId directory{};
    InodeId below{};
  };
  std::vector<Move> moves;
  std::optional<FeedEvent> event = {};
};
// Performs a plan in the command that made it. Errc::cross_device if it spans shards: then use a transaction.
template <class Reply>
Result<Reply> run_plan(ApplyContext& context, const Plan<Reply>& plan) {
  if (!all_local(context, plan.parts)) return fail(Errc::cross_device, "it spans shards");
  TRY_ASSIGN(const After after, run_parts(context, plan.parts));
  if (context.events() != nullptr && plan.event) context.events()->push_back(*plan.event);
  return plan.answer(after);
}

// Gives an inode that is no directory one more name. `of_inode` is the part that changes the inode.
struct NewName {
  InodeId parent{};
  std::string name;
  Caller caller;
};
Result<Plan<InodeReply>> plan_new_name(const ReadContext& context, const NewName& name, const Inode& inode,
                                       Part of_inode);
Result<Plan<InodeReply>> plan_link(const ReadContext& context, const Link& op, const Inode& inode, Time now);
Result<Plan<UnlinkReply>> plan_unlink(const ReadContext& context, const Unlink& op, Time now);
Result<Plan<UnlinkReply>> plan_remove_directory(const ReadContext& context, const RemoveDirectory& op,
                                                Time now);
Result<Plan<RenameReply>> plan_rename(const ReadContext& context, const Rename& op,
                                      const FindDentryReply& there_is, Time now);

// Changes and stores `before`, which no transaction has locked. Does not look at `op.inode`.
Result<Inode> set_attributes(ApplyContext& context, const SetAttributes& op, const Inode& before);
Result<GetExtentsReply> read_extents(const ReadContext& context, const GetExtents& op);
// All extents of a regular file of 1 to `size_max` bytes. Nothing for other inodes, or if they are many.
std::optional<std::vector<Extent>> small_file_extents(const ReadContext& context, const Inode& inode,
                                                      u64 size_max);
Result<FindDentryReply> read_dentry(const ReadContext& context, const FindDentry& op);
Result<ListLimitsReply> read_limits(const ReadContext& context, const ListLimits& op);

// For the rows of operations that remove an entry.
inline constexpr auto claims_entry = [](ClaimCollector& out, const auto& op) {
  out.change_name(op.parent, op.name);
};
inline constexpr auto changed_by_removal = [](const UnlinkReply& reply) {
  return std::vector<InodeId>{reply.inode};
};

// Removes all records of an inode and puts its extents on the purge list.
void forget_inode(ApplyContext& context, const Inode& inode);

}  // namespace claudefs::meta
