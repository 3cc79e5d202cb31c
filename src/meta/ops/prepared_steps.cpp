#include "meta/ops/prepared_steps.h"
#include "meta/level.h"
#include "meta/shared_directory.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/dry_run.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/ops/spanning_steps.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {
namespace {

// Its row has the stamp of the last commit that came after the promise of its chunks had ended.
std::string late_commit_key() { return counter_key("late"); }

// Steps that are promised must not be refused later. So they lose their time limits, and the promise gets the
// earliest.
Result<Hlc> take_time_limits(std::vector<Step>& steps) {
  Hlc earliest{~u64{0}};
  for (Step& step : steps) {
    if (step.kind != TimedWrite::kKind) continue;
    TRY_ASSIGN(TimedWrite write, wire::decode<TimedWrite>(step.body));
    if (write.valid_until == Hlc{}) continue;
    earliest = std::min(earliest, std::exchange(write.valid_until, {}));
    step.body = wire::encode(write);
  }
  return earliest;
}

// Only the leader knows whether there is a trash.
void follow_trash_policy(const NamespaceService& leader, const ReadContext& state, StepShare& share) {
  std::erase_if(share.parts, [&](const Part& part) {
    const auto* kept = std::get_if<KeepInTrash>(&part);
    if (kept == nullptr) return false;
    const Result<Inode> inode = load_inode(state, kept->inode);
    return inode && !leader.keeps_what_leaves(state.shard(), inode->id, inode->volume);
  });
}

// Only this session can change the inodes and names until they are locked. So one try by the leader is
// enough. Steps that span shards become this shard's shares on the way.
Result<StepEvents> try_out(const NamespaceService& leader, const ShardMachine& machine, PrepareSteps& op) {
  DryRun dry(machine.reader(), machine.last_hlc(), op.session);
  const bool limited = dry.get(limited_key()).has_value();
  StepEvents events;
  for (u32 index = 0; Step& step : op.steps) {
    if (machine.may_have_feed()) dry.note_events_in(events[index++]);
    if (step.kind == SpanningStep::kKind) {
      TRY_ASSIGN(StepShare share, share_of(dry, step, op.payers));
      follow_trash_policy(leader, dry, share);
      step = {StepShare::kKind, wire::encode(share), step.at};
    }
    const Result<void> done = run_promised(dry, step, limited);
    if (!done && !CFS_MUTANT(meta_promises_steps_untried))
      return fail(done.error().code, fmt::format("a step of kind {:#x} in shard {}: {}", step.kind,
                                                 dry.shard(), done.error().text));
    (void)dry.tick();
  }
  std::erase_if(events, [](const auto& step) { return step.second.empty(); });
  return events;
}

Buffer reply_for(const Prepare& prepare) {
  PrepareSteps::Reply reply;
  for (const Part& part : prepare.parts)
    if (const auto* record = std::get_if<RecordEvents>(&part)) reply.events = record->events;
  return wire::encode(reply);
}

// Who pays for a directory changes without a recall, but not under a lock. It must not change before that,
// either, because other shards charge moved files by what the try has seen.
void expect_payers(const ReadContext& state, const std::vector<InodeId>& inodes, std::vector<Part>& parts) {
  for (const InodeId inode : inodes)
    if (const std::optional<Inode> now = state.load<Inode>(inode_key(inode));
        now && now->type == FileType::directory)
      parts.emplace_back(ExpectCharged{inode, now->quota_directory});
}

// Other sessions change other names of a shared directory meanwhile. Removes such directories from `inodes`.
std::vector<Part> hold_entries(ShardService& service, const ReadContext& state, const Claims& claims,
                               std::set<InodeId>& inodes) {
  std::vector<Part> parts;
  if (level_of(state) < kSharedDirectoryLevel) return parts;
  std::set<InodeId> shared;
  for (const InodeId directory : claims.beside_shared)
    if (!service.is_held(state.shard(), directory)) shared.insert(directory);
  std::set<std::pair<InodeId, std::string_view>> held;
  for (const EntryClaim& entry : claims.entries) {
    if (!shared.contains(entry.directory) || !held.emplace(entry.directory, entry.name).second) continue;
    inodes.erase(entry.directory);
    if (!CFS_MUTANT(sharing_promises_without_lock))
      parts.emplace_back(HoldEntry{entry.directory, entry.name});
  }
  if (!parts.empty()) CFS_PROBE(meta_entries_promised, "steps in a shared directory are promised");
  return parts;
}

Result<std::vector<Part>> promise_of(NamespaceService& leader, const ShardMachine& machine, PrepareSteps& op,
                                     const Claims& claims) {
  const ReadContext& state = machine.reader();
  std::set<InodeId> inodes(claims.named.begin(), claims.named.end());
  inodes.insert(claims.changes.begin(), claims.changes.end());
  for (const Step& step : op.steps)
    if (step.made != InodeId{}) inodes.insert(step.made);
  TRY(check_unlocked(state, {inodes.begin(), inodes.end()}));
  TRY(check_volume(state, op.session, claims.named));
  std::vector<Part> parts = hold_entries(leader.service(), state, claims, inodes);
  PromiseSteps promise{.at = state.shard(), .session = op.session, .inodes = {inodes.begin(), inodes.end()}};
  if (std::ranges::find(op.steps, SpanningStep::kKind, &Step::kind) != op.steps.end())
    expect_payers(state, claims.changes, parts);
  TRY_ASSIGN(promise.valid_until, take_time_limits(op.steps));
  TRY_ASSIGN(StepEvents events, try_out(leader, machine, op));
  promise.commit = wire::encode(CommitSteps{op.session, std::move(op.steps)});
  parts.emplace_back(std::move(promise));
  if (!events.empty()) parts.emplace_back(RecordEvents{state.shard(), std::move(events)});
  return parts;
}

}  // namespace

Locks PromiseSteps::locks() const {
  Locks out;
  for (const InodeId inode : inodes) out.push_back({inode_lock(inode), true});
  return out;
}

Locks HoldEntry::locks() const {
  return {
      {dentry_lock(parent, name), true}, {inode_lock(parent), false}, {promised_entries_lock(parent), false}};
}

// As a command of its own, which is undone whole if its volume was deleted meanwhile.
void PromiseSteps::perform(ApplyContext& context) const {
  context.emit(at, CommitSteps::kKind, commit);
  const Hlc last_step{context.hlc().value + kStepsMost};
  if (last_step <= valid_until) return;
  CFS_PROBE(meta_steps_committed_late, "promised steps are run after the pins of their chunks have ended");
  context.store(late_commit_key(), NumberRecord{last_step.value});
}

Hlc promises_kept_until(const ReadContext& context, Hlc delivered) {
  if (CFS_MUTANT(meta_promised_chunks_go)) return delivered;
  // The messages of a late commit have stamps that are too new to protect its chunks.
  if (const auto late = context.load<NumberRecord>(late_commit_key()); late && delivered.value < late->value)
    return {};
  const std::string table = key_of_table(Table::prepared);
  context.scan(table, table, [&](std::string_view, std::string_view value) {
    const Result<Prepare> prepared = wire::decode<Prepare>(as_bytes(value));
    CFS_CHECK(prepared.has_value());
    for (const Part& part : prepared->parts)
      if (std::holds_alternative<PromiseSteps>(part))
        delivered = std::min(delivered, Hlc{prepared->at.value - 1});
    return true;
  });
  return delivered;
}

runtime::Task<Result<Buffer>> prepare_steps(NamespaceService* leader, ShardId shard, PrepareSteps op,
                                            Claims claims) {
  ShardService& service = leader->service();
  // A copy of this request would meet the locks of the first.
  if (const auto first = leader->state(shard).load<Prepare>(txn_key(Table::prepared, op.txn)))
    co_return reply_for(*first);
  Prepare prepare{op.txn, op.coordinator, {}, 1, {}, op.session};
  const std::ptrdiff_t known = std::ssize(op.payers);
  prepare.parts = co_await promise_of(*leader, *service.machine(shard), op, claims);
  if (std::ssize(op.payers) != known)
    co_return wire::encode(PrepareSteps::Reply{{op.payers.begin() + known, op.payers.end()}});
  Buffer promised = reply_for(prepare);
  PrepareReply reply = co_await service.propose_op(shard, std::move(prepare));
  if (reply.code != Errc::ok) co_return fail(reply.code, std::move(reply.text));
  co_return promised;
}

}  // namespace claudefs::meta
