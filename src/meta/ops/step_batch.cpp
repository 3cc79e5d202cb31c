#include "meta/ops/step_batch.h"

#include <algorithm>
#include <set>

#include "meta/level.h"
#include "meta/ops/prepared_steps.h"
#include "meta/ops/spanning_steps.h"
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
    TRY_ASSIGN(const bool of_file, follow_trash_policy<Unlink>(leader, shard, session, step));
    TRY_ASSIGN(const bool of_directory, follow_trash_policy<RemoveDirectory>(leader, shard, session, step));
    changed |= of_file || of_directory;
  }
  return changed;
}

runtime::Task<Result<Buffer>> run_batch(NamespaceService* leader, ShardId shard, cluster::RequestId id,
                                        Buffer body, ApplySteps op) {
  ShardService& service = leader->service();
  const bool changed = co_await accept_steps(*leader, shard, id.session, op.steps);
  if (!op.spanning && op.elsewhere.empty()) {
    if (changed) body = wire::encode(op);
    co_return co_await service.propose(shard, ApplySteps::kKind, id, std::move(body)).result();
  }
  auto transaction = op.elsewhere.empty() ? run_spanning_steps(leader, shard, id, std::move(op.steps))
                                          : leader->coordinator().run(shard, id, std::move(op));
  Result<Buffer> done = co_await std::move(transaction).result();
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

template <class Op>
class DecodedSteps final : public DecodedRequest {
 public:
  static Result<std::shared_ptr<const DecodedRequest>> decode(const Buffer& body) {
    auto out = std::make_shared<DecodedSteps>();
    TRY_ASSIGN(out->op_, wire::decode<Op>(body));
    TRY(out->add(out->op_.steps));
    if constexpr (kIsOfClient)
      for (const ApplySteps::OfShard& other : out->op_.elsewhere) TRY(out->add(other.steps));
    return std::shared_ptr<const DecodedRequest>(std::move(out));
  }

  // What the batch makes itself does not exist yet, so nobody else can hold it.
  Claims claims(const ReadContext& state) const override {
    std::set<InodeId> changes, named, made;
    for (const Step& step : op_.steps) made.insert(step.made);
    for (const auto& step : std::span(steps_).first(op_.steps.size())) {
      const Claims of_step = step->claims(state);
      changes.insert(of_step.changes.begin(), of_step.changes.end());
      named.insert(of_step.named.begin(), of_step.named.end());
    }
    Claims out;
    out.covered = true;
    if constexpr (!kIsOfClient) out.session = op_.session;
    std::ranges::set_difference(changes, made, std::back_inserter(out.changes));
    out.named.assign(named.begin(), named.end());
    return out;
  }
  std::vector<const Caller*> callers() const override {
    std::vector<const Caller*> out;
    for (const auto& step : steps_)
      for (const Caller* caller : step->callers()) out.push_back(caller);
    return out;
  }
  Answer read(const ReadContext&, const MayShow&) const override { return {fail(Errc::unsupported), {}}; }
  bool has_procedure() const override { return true; }
  runtime::Task<Result<Buffer>> run_procedure(NamespaceService& leader, ShardId shard, cluster::RequestId id,
                                              Buffer body) const override {
    if constexpr (kIsOfClient)
      return run_batch(&leader, shard, id, std::move(body), op_);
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

  Result<void> add(const std::vector<Step>& steps) {
    if (steps_.size() + steps.size() > kStepsMost)
      return fail(Errc::too_big, fmt::format("a batch has at most {} steps", kStepsMost));
    for (const Step& step : steps) {
      if (!can_be_step(step.kind))
        return fail(Errc::invalid_argument,
                    fmt::format("an operation of kind {:#x} cannot be a step", step.kind));
      if (step.made != InodeId{} && !makes_inode(step.kind))
        return fail(Errc::invalid_argument, fmt::format("a step of kind {:#x} makes no inode", step.kind));
      TRY_ASSIGN(auto decoded, namespace_operations().decode(step.kind, step.body));
      steps_.push_back(std::move(decoded));
    }
    return {};
  }

  Op op_;
  std::vector<std::shared_ptr<const DecodedRequest>> steps_;  // those of this shard come first
};

}  // namespace

Result<std::shared_ptr<const DecodedRequest>> decode_apply_steps(const Buffer& body) {
  return DecodedSteps<ApplySteps>::decode(body);
}

Result<std::shared_ptr<const DecodedRequest>> decode_prepare_steps(const Buffer& body) {
  return DecodedSteps<PrepareSteps>::decode(body);
}

}  // namespace claudefs::meta
