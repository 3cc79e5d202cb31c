// Transactions over shards, as each shard sees them: docs/architecture/transactions.md.
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/charging.h"
#include "meta/detail/fragments.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/quota.h"
#include "meta/detail/records.h"
#include "meta/detail/volumes.h"
#include "meta/ops/ops.h"

namespace claudefs::meta {
namespace {

// A transaction that this shard has prepared and whose end it has not heard. Stored.
using PreparedRecord = Prepare;

// Tells the coordinator which entries a directory or fragment loses, so that another one can get them. They
// are locked from now on.
void tell_content(const ReadContext& context, const Part& part, PrepareReply& reply) {
  if (const auto* cut = std::get_if<CutEntries>(&part))
    reply.cut.push_back(content_of(context, cut->from, cut->first, cut->end));
}

Result<void> check_session_lives(const ReadContext& context, SessionId session) {
  const std::optional<SessionRecord> record = context.load<SessionRecord>(session_key(session));
  if (!record || !record->fenced || CFS_MUTANT(meta_fenced_steps_span)) return {};
  return fail(Errc::fenced, fmt::format("session {} has expired", session));
}

Result<void> check_part(const ApplyContext& context, const Part& part, PrepareReply& reply) {
  if (shard_of(part) != context.shard()) return fail(Errc::invalid_argument, "a part of another shard");
  for (const LockNeed& need : locks_of(part)) TRY(check_free(context, need.object, need.exclusive));
  TRY_ASSIGN(const std::optional<Inode> inode, validate(context, part));
  // Check this only while preparing. A part that was prepared before the volume was deleted is still
  // performed, and its inode is purged later.
  if (const auto* made = std::get_if<MakeInode>(&part))
    TRY(check_volume_lives(context, made->born.inode.volume));
  if (const auto* made = std::get_if<MakeFragment>(&part))
    TRY(check_volume_lives(context, made->born.inode.volume));
  if (const auto* steps = std::get_if<PromiseSteps>(&part)) {
    TRY(check_session_lives(context, steps->session));
    if (context.hlc() > steps->valid_until)
      return fail(Errc::conflict, "the promise that its chunks stay has run out; write again");
  }
  if (inode) reply.inodes.push_back(*inode);
  tell_content(context, part, reply);
  return {};
}

// Fails at once if another transaction holds a lock: to wait while holding locks could be a deadlock.
Result<PrepareReply> apply_prepare(ApplyContext& context, const Prepare& op) {
  PrepareReply reply;
  const std::string key = txn_key(Table::prepared, op.txn);
  std::optional<PreparedRecord> record = context.load<PreparedRecord>(key);
  if (record && record->step >= op.step) {  // asked again: this transaction has the locks already
    CFS_PROBE(meta_transaction_prepared_again, "a participant is asked again for what it has prepared");
    for (const Part& part : op.parts) {
      TRY_ASSIGN(const std::optional<Inode> inode, validate(context, part));
      if (inode) reply.inodes.push_back(*inode);
      tell_content(context, part, reply);
    }
    return reply;
  }
  for (const Part& part : op.parts) {
    if (Result<void> good = check_part(context, part, reply); !good)
      return PrepareReply{good.error().code, std::move(good.error().text), {}, {}};
    if (const auto* made = std::get_if<MakeInode>(&part)) expect_inode(context, made->born.inode);
    // The directory in which the inode is now is charged to `directory` too, so this is right however the
    // transaction ends. Do it now: after the decision nobody else may know that the inode must still be
    // counted.
    if (const auto* moved = std::get_if<ChargeTo>(&part)) charge_to(context, moved->inode, moved->directory);
  }
  if (!record) record = PreparedRecord{op.txn, op.coordinator, context.hlc(), op.step, {}};
  record->step = op.step;
  record->parts.insert(record->parts.end(), op.parts.begin(), op.parts.end());
  context.store(key, *record);
  if (CFS_MUTANT(meta_prepares_without_locks)) return reply;
  for (const Part& part : op.parts)
    for (const LockNeed& need : locks_of(part)) take_lock(context, need.object, op.txn, need.exclusive);
  return reply;
}

std::optional<PreparedRecord> take_prepared(ApplyContext& context, TxnId txn) {
  const std::string key = txn_key(Table::prepared, txn);
  std::optional<PreparedRecord> record = context.load<PreparedRecord>(key);
  if (!record) return std::nullopt;
  context.remove(key);
  for (const Part& part : record->parts)
    for (const LockNeed& need : locks_of(part)) release_lock(context, need.object, txn);
  return record;
}

Result<Nothing> apply_commit(ApplyContext& context, const CommitTransaction& op) {
  const std::optional<PreparedRecord> record = take_prepared(context, op.txn);
  if (!record)
    return fail(Errc::corrupt, fmt::format("transaction {:#x} was decided but is not prepared", op.txn));
  for (const Part& part : record->parts) {
    perform(context, part);
    if (CFS_MUTANT(meta_transaction_half)) break;
  }
  return Nothing{};
}

Result<Nothing> apply_abort(ApplyContext& context, const AbortTransaction& op) {
  const std::optional<PreparedRecord> record = take_prepared(context, op.txn);
  if (CFS_MUTANT(meta_abort_performs) && record)
    for (const Part& part : record->parts) perform(context, part);
  return Nothing{};
}

Result<Buffer> apply_decide(ApplyContext& context, const Buffer& body) {
  TRY_ASSIGN(const Decide op, wire::decode<Decide>(body));
  if (context.get(txn_key(Table::tombstone, op.txn)) || context.hlc() > op.deadline) {
    CFS_PROBE(meta_transaction_too_late, "a decision comes after it was ruled out");
    return fail(Errc::busy, "the transaction took too long and was aborted");
  }
  // All parts fitted when this was planned. If one does not fit now, the caller must plan again, and this is
  // not an answer to record.
  if (const auto fits = run_parts(context, op.parts); !fits)
    return fail(Errc::busy, "an entry was changed by another request: " + fits.error().text);
  u32 unheard = 0;
  for (const ShardId participant : op.participants) {
    context.emit(participant, CommitTransaction{op.txn});
    if (participant != context.shard()) ++unheard;
  }
  if (unheard != 0) context.store(txn_key(Table::decision, op.txn), DecisionRecord{context.hlc(), unheard});
  return op.reply;
}

Result<ResolveReply> apply_resolve(ApplyContext& context, const Resolve& op) {
  if (context.get(txn_key(Table::decision, op.txn))) return ResolveReply{true};
  CFS_PROBE(meta_transaction_foreclosed, "a coordinator rules out a decision that it never made");
  context.store(txn_key(Table::tombstone, op.txn), DecisionRecord{context.hlc(), 0});
  return ResolveReply{false};
}

void claim_parts(ClaimCollector& out, const Prepare& op) {
  out.on_behalf_of(op.session);
  for (const Part& part : op.parts) {
    if (const auto* entry = std::get_if<ChangeDentry>(&part))
      out.change_entry(entry->parent, entry->name);
    else if (const InodeId inode = changed_by(part); inode != InodeId{})
      out.change(inode);
  }
}

}  // namespace

void register_transactions(OperationTable& table) {
  table.command<Prepare>(apply_prepare, claim_parts);
  // Prepare claimed the inodes, and its locks have hidden them from questions since.
  table.command<CommitTransaction>(apply_commit, claims_nothing);
  table.command<AbortTransaction>(apply_abort, claims_nothing);
  table.command<Resolve>(apply_resolve, claims_nothing);
  // A step of an operation that has made its claims. Its answer is that of the operation.
  table.add_command(Decide::kKind, apply_decide);
}

}  // namespace claudefs::meta
