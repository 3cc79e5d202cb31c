#include "meta/steps.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/charging.h"
#include "meta/detail/context_around.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/detail/suspension.h"
#include "meta/level.h"
#include "meta/move_directory.h"
#include "meta/ops/prepared_steps.h"
#include "meta/ops/spanning_steps.h"
#include "meta/ops/step_batch.h"
#include "meta/replay.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

constexpr u32 kGrantedAhead =
    1 << 16;  // a leader takes so many at once, so that most requests need no proposal

// The state while a step runs: it has the client's time, and the id that the client has given.
class StepContext final : public ContextAround {
 public:
  // `answered`: at the shard. `limited`: there, somebody has a quota.
  StepContext(ApplyContext& inner, const Step& step, bool answered, bool limited)
      : ContextAround(inner), step_(step), answered_(answered), limited_(limited) {}
  bool is_answered() const override { return answered_; }
  Time now() const override { return step_.at; }
  // The caller was told long ago that it is done, so the shard takes what it lacks.
  bool lacks(const QuotaSubject&, const QuotaUse&) override { return false; }
  bool uses_allowance() const override { return limited_; }
  InodeId given_inode() const override { return step_.made; }

 private:
  const Step& step_;
  bool answered_, limited_;
};

Result<Buffer> run_in(StepContext context, const Step& step) {
  const OperationTable::Command* command = namespace_operations().find_command(step.kind);
  if (command == nullptr || !can_be_step(step.kind))
    return fail(Errc::invalid_argument,
                fmt::format("an operation of kind {:#x} cannot be a step", step.kind));
  return (*command)(context, step.body);
}

Result<void> check_made(const ApplyContext& context, const Step& step) {
  if (!makes_inode(step.kind)) return {};
  const bool directory = step.kind == MakeDirectory::kKind;
  // The counter is one behind the ids, because number 1 is the root.
  const u64 last = context.load<NumberRecord>(counter_key("inode")).value_or(NumberRecord{}).value + 1;
  const InodeId granted{directory ? step.made.value ^ as_directory({}).value : step.made.value};
  if (!is_local(context, granted) || granted.local() < 2 || granted.local() > last)
    return fail(Errc::invalid_argument, fmt::format("the inode {:#x} was not granted", step.made));
  if (context.get(inode_key(step.made)))
    return fail(Errc::exists, fmt::format("the inode {:#x} exists", step.made));
  return {};
}

Result<void> run_answered(ApplyContext& context, const Step& step, bool limited) {
  TRY(check_made(context, step));
  TRY_ASSIGN(const Buffer reply, run_in(StepContext(context, step, true, limited), step));
  if (step.kind != SetLock::kKind) return {};
  TRY_ASSIGN(const SetLockReply lock, wire::decode<SetLockReply>(reply));
  if (!lock.in_the_way.empty()) return fail(Errc::locked, "another client has a lock that is in the way");
  return {};
}

Result<Nothing> run_each(ApplyContext& context, const std::vector<Step>& steps, const auto& run) {
  const bool limited = context.get(limited_key()).has_value();
  for (std::size_t i = 0; i < steps.size(); ++i) {
    if (i != 0 && !CFS_MUTANT(meta_steps_share_stamp)) (void)context.tick();
    const Result<void> done = run(context, steps[i], limited);
    if (done) continue;
    if (CFS_MUTANT(meta_steps_half)) break;
    return fail(done.error().code, fmt::format("step {} of {} (kind {:#x}): {}", i + 1, steps.size(),
                                               steps[i].kind, done.error().text));
  }
  return Nothing{};
}

Result<Nothing> apply_steps(ApplyContext& context, const ApplySteps& op) {
  return run_each(context, op.steps, run_answered);
}

// A message has no session, but steps use the rights and the quota of theirs.
Result<Nothing> apply_commit_steps(ApplyContext& context, const CommitSteps& op) {
  struct OfSession final : ContextAround {
    using ContextAround::ContextAround;
    const cluster::RequestId& request() const override { return id; }
    cluster::RequestId id{};
  } of_session(context);
  of_session.id.session = op.session;
  std::vector<Step> steps = op.steps;
  // If the session has ended since the promise, nobody would release its locks.
  const auto session = context.load<SessionRecord>(session_key(op.session));
  if (session && session->fenced && !session->has_left_locks()) {
    for (const Step& step : steps)
      if (step.kind == SetLock::kKind)
        revoke_locks(context, op.session, wire::decode<SetLock>(step.body)->inode);
    std::erase_if(steps, [](const Step& step) { return step.kind == SetLock::kKind; });
  }
  return run_each(of_session, steps, run_promised);
}

Result<GrantInodes::Reply> apply_grant_inodes(ApplyContext& context, const GrantInodes& op) {
  const std::string key = counter_key("inode");
  NumberRecord record = context.load<NumberRecord>(key).value_or(NumberRecord{});
  const GrantInodes::Reply reply{InodeId::make(SiteId{0}, context.shard(), record.value + 2)};
  record.value += op.count;
  context.store(key, record);
  return reply;
}

runtime::Task<Result<Buffer>> run_grant_inodes(NamespaceService& leader, Asked<GrantInodes> asked) {
  if (level_of(leader.state(asked.shard)) < 2)
    co_return fail(Errc::unsupported, "some nodes of the cluster do not know this yet");
  const u32 count = std::clamp<u32>(asked.op.count, 1, kInodesGranted);
  NamespaceService::InodesAhead& ahead = leader.inodes_ahead(asked.shard);
  if (ahead.left < count) {
    const GrantInodes::Reply got =
        co_await leader.service().propose_op(asked.shard, GrantInodes{kGrantedAhead});
    ahead = {got.first, kGrantedAhead};
  }
  const GrantInodes::Reply reply{ahead.next};
  ahead.next.value += count;
  ahead.left -= count;
  co_return wire::encode(reply);
}

}  // namespace

Result<void> run_promised(ApplyContext& context, const Step& step, bool limited) {
  if (step.kind != StepShare::kKind) return run_answered(context, step, limited);
  TRY_ASSIGN(const StepShare share, wire::decode<StepShare>(step.body));
  StepContext answered(context, step, true, limited);
  TRY(run_parts(answered, share.parts));
  if (share.moved != InodeId{}) charge_moved(answered, share.moved, share.payer);
  return {};
}

bool can_be_step(u16 kind) {
  switch (kind) {
    case Create::kKind:
    case CreateUnnamed::kKind:
    case MakeDirectory::kKind:
    case Unlink::kKind:
    case RemoveDirectory::kKind:
    case Rename::kKind:
    case MoveDirectory::kKind:
    case Link::kKind:
    case SetAttributes::kKind:
    case SetXattr::kKind:
    case RemoveXattr::kKind:
    case CommitWrite::kKind:
    case SetLock::kKind:
    case RequireName::kKind:
    case RequireFile::kKind:
      return true;
    default:
      return false;
  }
}

bool makes_inode(u16 kind) {
  return kind == Create::kKind || kind == CreateUnnamed::kKind || kind == MakeDirectory::kKind;
}

Result<Buffer> run_step(ApplyContext& context, const Step& step, Step* spanning) {
  StepContext here(context, step, false, false);
  return spanning != nullptr ? run_spanning_step(here, step, *spanning) : run_in(here, step);
}

const OperationTable& namespace_operations() {
  static const OperationTable* const table = [] {
    auto* made = new OperationTable;  // lives as long as the process
    register_namespace(*made);
    return made;
  }();
  return *table;
}

void register_steps(OperationTable& table) {
  table.command<ApplySteps>(apply_steps, claims_nothing);
  table.add_request(ApplySteps::kKind, decode_apply_steps);
  table.add_request(PrepareSteps::kKind, decode_prepare_steps);
  table.command<CommitSteps>(apply_commit_steps, claims_nothing);
  table.command<GrantInodes>(apply_grant_inodes, claims_nothing, {.procedure = run_grant_inodes});
}

}  // namespace claudefs::meta
