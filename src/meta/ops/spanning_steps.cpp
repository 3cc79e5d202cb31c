#include "meta/ops/spanning_steps.h"

#include <map>

#include "base/probe.h"
#include "meta/commands.h"
#include "meta/detail/dry_run.h"
#include "meta/detail/namespace.h"
#include "meta/service/namespace_service.h"
#include "runtime/sync.h"

namespace claudefs::meta {
namespace {

template <class Op>
Result<Op> operation_of(const Step& step, SessionId session) {
  TRY_ASSIGN(Op op, wire::decode<Op>(step.body));
  squash_in(session, op.caller);
  return op;
}

// What the plan of a step needs to know of another shard.
struct StepQuestion {
  ShardId shard{};
  u16 kind = 0;  // 0: nothing
  Buffer body;
};

Result<StepQuestion> question_of(const Step& step, SessionId session) {
  if (step.kind == Unlink::kKind) return StepQuestion{};
  if (step.kind == Link::kKind) {
    TRY_ASSIGN(const Link op, operation_of<Link>(step, session));
    return StepQuestion{op.inode.shard(), GetAttributes::kKind, wire::encode(GetAttributes(op.inode))};
  }
  if (step.kind != Rename::kKind)
    return fail(Errc::cross_device, fmt::format("a step of kind {:#x} cannot span shards", step.kind));
  TRY_ASSIGN(const Rename op, operation_of<Rename>(step, session));
  const FindDentry find{op.new_parent, op.new_name, op.caller, session};
  return StepQuestion{op.new_parent.shard(), FindDentry::kKind, wire::encode(find)};
}

struct StepPlan {
  Coordinator::Work work;
  std::vector<Inode> directories;  // whose entries change, as they are before; a moved file goes to the last
  InodeId moved{};
};

Result<StepPlan> plan_move(const ReadContext& state, SessionId session, const Step& step,
                           const Buffer& answer) {
  TRY_ASSIGN(const Rename op, operation_of<Rename>(step, session));
  TRY_ASSIGN(const FindDentryReply there_is, wire::decode<FindDentryReply>(answer));
  TRY_ASSIGN(Plan<RenameReply> plan, plan_rename(state, op, there_is, step.at));
  const Dentry moved = find_dentry(state, op.old_parent, op.old_name)->dentry;
  // A rename without parts would have no keys, though it relies on two names.
  if (moved.type == FileType::directory || op.mode == RenameMode::exchange || op.whiteout ||
      plan.parts.empty())
    return fail(Errc::cross_device, "only the plain move of a file can be a step that spans shards");
  return StepPlan{Coordinator::work_of(std::move(plan)),
                  {*load_inode(state, op.old_parent), there_is.directory},
                  moved.inode};
}

// `answer` is the other shard's reply to question_of(step).
Result<StepPlan> plan_step(const ReadContext& state, SessionId session, const Step& step,
                           const Buffer& answer) {
  if (step.kind == Rename::kKind) return plan_move(state, session, step, answer);
  if (step.kind == Unlink::kKind) {
    TRY_ASSIGN(const Unlink op, operation_of<Unlink>(step, session));
    TRY_ASSIGN(Plan<UnlinkReply> plan, plan_unlink(state, op, step.at));
    return StepPlan{Coordinator::work_of(std::move(plan)), {*load_inode(state, op.parent)}};
  }
  TRY_ASSIGN(const Link op, operation_of<Link>(step, session));
  TRY_ASSIGN(const InodeReply file, wire::decode<InodeReply>(answer));
  TRY_ASSIGN(Plan<InodeReply> plan, plan_link(state, op, file.inode, step.at));
  return StepPlan{Coordinator::work_of(std::move(plan)), {*load_inode(state, op.new_parent)}};
}

StepKeys keys_of(const StepPlan& plan) {
  StepKeys keys;
  for (const Part& part : plan.work.parts)
    for (LockNeed& need : locks_of(part))
      if (need.exclusive) keys.insert(std::move(need.object));
  return keys;
}

// All steps are planned on the state before the batch. So none may rely on what another one does.
Result<Coordinator::Work> plan_batch(const ReadContext& state, SessionId session,
                                     const std::vector<Step>& steps,
                                     const std::vector<Result<Buffer>>& answers) {
  Coordinator::Work all{{}, {}, [](const After&) { return wire::encode(Nothing{}); }};
  const DryRun answered(state, {});
  StepKeys taken;
  std::map<InodeId, AsAnswered> changed;
  for (std::size_t i = 0; i < steps.size(); ++i) {
    if (!answers[i]) return fail(answers[i].error());
    TRY_ASSIGN(StepPlan plan, plan_step(answered, session, steps[i], *answers[i]));
    for (const std::string& key : keys_of(plan))
      if (!taken.insert(key).second)
        return fail(Errc::invalid_argument,
                    "steps that span shards may share no file and no name in one batch");
    for (Part& part : plan.work.parts) {
      if (const InodeId inode = changed_by(part); inode != InodeId{})
        changed.try_emplace(inode, AsAnswered{inode, session});
      all.parts.push_back(std::move(part));
    }
    for (const Inode& directory : plan.directories) {
      std::optional<Time>& modified = changed.at(directory.id).modified;
      modified = std::max(modified.value_or(directory.changed), steps[i].at);
    }
    if (plan.moved != InodeId{}) changed.at(plan.moved).payer = plan.directories.back().quota_directory;
  }
  for (const auto& [inode, part] : changed) all.parts.push_back(part);
  return all;
}

runtime::Task<Result<Buffer>> ask_for_step(ShardService* service, StepQuestion question) {
  if (question.kind == 0) co_return Buffer();
  co_return co_await service->call(question.shard, question.kind, std::move(question.body)).result();
}

}  // namespace

Result<Buffer> run_spanning_step(ApplyContext& context, const Step& step, StepKeys& keys) {
  TRY_ASSIGN(const StepQuestion question, question_of(step, context.request().session));
  Result<Buffer> answer;
  if (question.kind != 0)
    answer = (*namespace_operations().find_query(question.kind))(context, question.body);
  if (!answer) return answer;
  TRY_ASSIGN(const StepPlan plan, plan_step(context, context.request().session, step, *answer));
  TRY_ASSIGN(const After after, run_parts(context, plan.work.parts));
  keys.merge(keys_of(plan));
  return plan.work.answer(after);
}

runtime::Task<Result<Buffer>> run_spanning_steps(NamespaceService* leader, ShardId shard,
                                                 cluster::RequestId id, std::vector<Step> steps) {
  ShardService& service = leader->service();
  std::vector<runtime::Task<Result<Buffer>>> asked;
  for (const Step& step : steps)
    asked.push_back(ask_for_step(&service, co_await question_of(step, id.session)));
  const std::vector<Result<Buffer>> answers =
      co_await runtime::join_all(service.env().executor(), std::move(asked));
  co_await service.barrier(shard);
  Coordinator::Work work = co_await plan_batch(leader->state(shard), id.session, steps, answers);
  if (steps.size() > 1)
    CFS_PROBE(meta_steps_span_together, "one transaction does several steps that span shards");
  co_return co_await leader->coordinator().run(shard, id, std::move(work)).result();
}

}  // namespace claudefs::meta
