#include "meta/ops/step_batch.h"

#include <algorithm>
#include <set>

#include "meta/bulk_recall.h"
#include "meta/level.h"
#include "meta/move_directory.h"
#include "meta/ops/prepared_steps.h"
#include "meta/ops/spanning_steps.h"
#include "meta/replay.h"
#include "meta/service/namespace_service.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
namespace {

// Returns true if the step has changed.
template <class Op>
Result<bool> follow_trash_policy(const NamespaceService& leader, ShardId shard, SessionId session,
                                 Step& step) {
  if (step.kind != Op::kKind) return false;
  TRY_ASSIGN(Op op, wire::decode<Op>(step.body));
  if (!op.to_trash || leader.keeps_what_leaves(shard, op.parent, volume_of(session))) return false;
  op.to_trash = false;
  step.body = wire::encode(op);
  return true;
}

// Only the leader knows whether there is a trash. Returns true if a step has changed.
Result<bool> accept_steps(const NamespaceService& leader, ShardId shard, SessionId session,
                          std::vector<Step>& steps) {
  if (level_of(leader.state(shard)) < 2)
    return fail(Errc::unsupported, "some nodes of the cluster do not know steps yet");
  bool changed = false;
  for (Step& step : steps) {
    const bool is_of_replay = step.kind == RequireName::kKind || step.kind == RequireFile::kKind;
    if (is_of_replay && level_of(leader.state(shard)) < kReplayLevel)
      return fail(Errc::unavailable, kNeedsLevel);
    TRY_ASSIGN(const bool of_file, follow_trash_policy<Unlink>(leader, shard, session, step));
    TRY_ASSIGN(const bool of_directory, follow_trash_policy<RemoveDirectory>(leader, shard, session, step));
    changed |= of_file || of_directory;
  }
  return changed;
}

runtime::Task<Result<Buffer>> run_batch(NamespaceService* leader, ShardId shard, cluster::RequestId id,
                                        Buffer body, ApplySteps op) {
  const bool changed = co_await accept_steps(*leader, shard, id.session, op.steps);
  if (changed) body = wire::encode(op);
  co_return co_await leader->service().propose(shard, ApplySteps::kKind, id, std::move(body)).result();
}

runtime::Task<Result<Buffer>> run_transaction(NamespaceService* leader, ShardId shard, cluster::RequestId id,
                                              Coordinator::StepsByShard steps) {
  ShardService& service = leader->service();
  if (const ShardId last = steps.rbegin()->first; last.value >= service.shard_count())
    co_return fail(Errc::invalid_argument, fmt::format("a step is for shard {}, which does not exist", last));
  Result<Buffer> done = co_await leader->coordinator().run(shard, id, std::move(steps)).result();
  if (done) co_return done;
  // An earlier copy of the request may have been decided meanwhile. Then the client must hear no error.
  co_await service.barrier(shard);
  const std::optional<Outcome> before = service.machine(shard)->recorded(id);
  if (before && before->code == Errc::ok) co_return before->body;
  co_return done;
}

runtime::Task<Result<Buffer>> run_prepare_steps(NamespaceService* leader, ShardId shard, PrepareSteps op,
                                                Claims claims) {
  co_await accept_steps(*leader, shard, op.session, op.steps);
  co_return co_await prepare_steps(leader, shard, std::move(op), std::move(claims)).result();
}

struct DecodedStep {
  std::shared_ptr<const DecodedRequest> operation;
  std::vector<InodeId> spans;         // all its inodes, if they lie in several shards
  std::optional<Unlink> unlink = {};  // if it is one of those

  Claims claims(const ReadContext& state) const {
    if (spans.empty()) return operation->claims(state);
    ClaimCollector out(state);
    for (const InodeId inode : spans) {
      if (inode.shard() != state.shard()) continue;
      if (unlink && inode == unlink->parent)
        out.change_entry(inode, unlink->name);
      else
        out.change(inode);
    }
    return out.take();
  }
};

template <class Op>
class DecodedSteps final : public DecodedRequest {
 public:
  static Result<std::shared_ptr<const DecodedRequest>> decode(const Buffer& body) {
    auto out = std::make_shared<DecodedSteps>();
    TRY_ASSIGN(out->op_, wire::decode<Op>(body));
    const std::vector<Step>& steps = out->op_.steps;
    if (steps.size() > kStepsMost)
      return fail(Errc::too_big, fmt::format("a batch has at most {} steps", kStepsMost));
    if constexpr (kIsOfClient)
      if (!out->op_.shards.empty() && out->op_.shards.size() != steps.size())
        return fail(Errc::invalid_argument, "a batch for several shards must name one for each step");
    for (const Step& step : steps) TRY(out->add(step));
    return std::shared_ptr<const DecodedRequest>(std::move(out));
  }

  // What the batch makes itself does not exist yet, so nobody else can hold it.
  Claims claims(const ReadContext& state) const override {
    if constexpr (kIsOfClient)
      if (!op_.shards.empty()) return {};  // each shard claims its own for PrepareSteps
    std::set<InodeId> changes, named, made, whole;
    Claims out;
    for (const Step& step : op_.steps) made.insert(step.made);
    for (const DecodedStep& step : steps_) {
      Claims of_step = step.claims(state);
      for (const InodeId directory : of_step.whole_directories(of_step.changes)) whole.insert(directory);
      for (EntryClaim& entry : of_step.entries)
        if (!made.contains(entry.directory)) out.entries.push_back(std::move(entry));
      changes.insert(of_step.changes.begin(), of_step.changes.end());
      named.insert(of_step.named.begin(), of_step.named.end());
    }
    out.covered = true;
    if constexpr (!kIsOfClient) out.session = op_.session;
    std::ranges::set_difference(changes, made, std::back_inserter(out.changes));
    for (const InodeId inode : out.changes)
      if (may_be_directory(inode) && !whole.contains(inode)) out.beside_shared.push_back(inode);
    out.named.assign(named.begin(), named.end());
    return out;
  }
  std::vector<const Caller*> callers() const override {
    std::vector<const Caller*> out;
    for (const auto& step : steps_)
      for (const Caller* caller : step.operation->callers()) out.push_back(caller);
    return out;
  }
  Answer read(const ReadContext&, const MayShow&) const override { return {fail(Errc::unsupported), {}}; }
  bool has_procedure() const override { return true; }
  runtime::Task<Result<Buffer>> run_procedure(NamespaceService& leader, ShardId shard, cluster::RequestId id,
                                              Buffer body) const override {
    if constexpr (kIsOfClient)
      return op_.shards.empty() ? run_batch(&leader, shard, id, std::move(body), op_)
                                : run_transaction(&leader, shard, id, by_shard());
    else
      return run_prepare_steps(&leader, shard, op_, claims(leader.state(shard)));
  }
  // Their maker works with them as if it had been given the leases with each answer.
  Effect effect_of(const Buffer&) const override {
    Effect out;
    for (const Step& step : op_.steps)
      if (step.made != InodeId{}) out.shown.push_back(step.made);
    out.made = out.shown.size();
    for (const Step& step : op_.steps)
      if (step.kind == SetLock::kKind)
        if (const Result<SetLock> lock = wire::decode<SetLock>(step.body))
          out.unlocked.push_back(lock->inode);
    return out;
  }

 private:
  static constexpr bool kIsOfClient = std::is_same_v<Op, ApplySteps>;

  Result<void> add(const Step& step) {
    if (step.made != InodeId{} && !makes_inode(step.kind))
      return fail(Errc::invalid_argument, fmt::format("a step of kind {:#x} makes no inode", step.kind));
    DecodedStep& out = steps_.emplace_back();
    if (step.kind == SpanningStep::kKind) {
      TRY_ASSIGN(const SpanningStep spanning, wire::decode<SpanningStep>(step.body));
      TRY_ASSIGN(out.spans, inodes_of(spanning));
      if (spanning.kind == Unlink::kKind) {
        TRY_ASSIGN(out.unlink, wire::decode<Unlink>(spanning.body));
      }
      TRY_ASSIGN(out.operation, namespace_operations().decode(spanning.kind, spanning.body));
      return {};
    }
    if (!can_be_step(step.kind))
      return fail(Errc::invalid_argument,
                  fmt::format("an operation of kind {:#x} cannot be a step", step.kind));
    if (step.kind == MoveDirectory::kKind) {  // checked here, before the leader recalls the whole path
      TRY_ASSIGN(const MoveDirectory move, wire::decode<MoveDirectory>(step.body));
      if (move.path.size() > kMovePathMost)
        return fail(Errc::too_big,
                    fmt::format("the path of a move has at most {} directories", kMovePathMost));
    }
    TRY_ASSIGN(out.operation, namespace_operations().decode(step.kind, step.body));
    return {};
  }

  Coordinator::StepsByShard by_shard() const {
    Coordinator::StepsByShard out;
    for (std::size_t i = 0; i < steps_.size(); ++i) {
      std::set<ShardId> shards{op_.shards[i]};
      for (const InodeId inode : steps_[i].spans) shards.insert(inode.shard());
      for (const ShardId shard : shards) {
        out[shard].steps.push_back(op_.steps[i]);
        out[shard].indexes.push_back(static_cast<u32>(i));
      }
    }
    return out;
  }

  Op op_;
  std::vector<DecodedStep> steps_;
};

}  // namespace

Result<std::shared_ptr<const DecodedRequest>> decode_apply_steps(const Buffer& body) {
  return DecodedSteps<ApplySteps>::decode(body);
}

Result<std::shared_ptr<const DecodedRequest>> decode_prepare_steps(const Buffer& body) {
  return DecodedSteps<PrepareSteps>::decode(body);
}

}  // namespace claudefs::meta
