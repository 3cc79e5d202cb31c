#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/allowance.h"
#include "meta/detail/expiry.h"
#include "meta/detail/file_locks.h"
#include "meta/detail/records.h"
#include "meta/detail/suspension.h"
#include "meta/detail/volumes.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/ops/ops.h"
#include "meta/replay.h"
#include "meta/service/namespace_service.h"
#include "meta/session_routes.h"
#include "meta/session_volume.h"

namespace claudefs::meta {
namespace {

constexpr u64 kFencedKept = 7 * 86'400'000;  // milliseconds

Result<OpenSessionReply> apply_admit_session(ApplyContext& context, const AdmitSession& op) {
  if (context.shard() != ShardId{0}) return fail(Errc::invalid_argument, "sessions are opened at shard 0");
  VolumeId own{};  // the volume that has a deduplication domain of its own; 0: the shared domain
  if (op.volume != VolumeId{}) {
    const std::optional<Volume> volume = load_volume(context, op.volume);
    if (!volume || volume->state != VolumeState::active) return fail(Errc::stale, "the volume was deleted");
    if (volume->policy.data.dedupe != Dedupe::cluster && !CFS_MUTANT(meta_domain_shared)) own = op.volume;
  }
  std::optional<DomainKeyRecord> record = context.load<DomainKeyRecord>(domain_key_key(own));
  if (!record) {
    record = DomainKeyRecord{op.proposed};
    context.store(domain_key_key(own), *record);
  }
  const u64 squashed = op.squash_root ? kSquashedSession : 0;
  const SessionId session{context.next("session") | squashed | session_bits_of(op.volume)};
  return OpenSessionReply{session, record->key};
}

Result<Nothing> apply_attach_session(ApplyContext& context, const AttachSession& op) {
  SessionRecord record = context.load<SessionRecord>(session_key(op.session)).value_or(SessionRecord{});
  if (record.fenced) return fail(Errc::fenced, fmt::format("session {} has expired", op.session));
  if (record.attached) return Nothing{};
  record.attached = true;
  record.leaves_locks = op.leaves_locks && level_of(context) >= 2;
  record.last_used = context.hlc();
  context.store(session_key(op.session), record);
  return Nothing{};
}

Result<Nothing> fence_session(ApplyContext& context, const FenceSession& op) {
  SessionRecord record = context.load<SessionRecord>(session_key(op.session)).value_or(SessionRecord{});
  if (record.fenced) return Nothing{};
  record.attached = false;
  record.fenced = true;
  record.last_used = context.hlc();
  context.store(session_key(op.session), record);
  // Keep the outcomes. A request that was executed before the fence and is asked for again must not be
  // refused.
  if (!record.leaves_locks || CFS_MUTANT(meta_left_locks_go)) drop_locks_of(context, op.session);
  drop_reserves_of(context, op.session);
  drop_allowances_of(context, op.session);
  return Nothing{};
}

Result<Nothing> apply_fence_session(ApplyContext& context, const FenceSession& op) {
  end_suspension(context, op.session);
  return fence_session(context, op);
}

Result<Nothing> apply_suspend_session(ApplyContext& context, const SuspendSession& op) {
  const std::optional<SessionRecord> record = context.load<SessionRecord>(session_key(op.session));
  if (record && record->attached && !record->leaves_locks) begin_suspension(context, op.session);
  return fence_session(context, FenceSession{op.session});
}

bool has_prepared_transaction(const ReadContext& context, SessionId session) {
  bool found = false;
  const std::string table = key_of_table(Table::prepared);
  context.scan(table, table, [&](std::string_view, std::string_view value) {
    const Result<Prepare> prepared = wire::decode<Prepare>(as_bytes(value));
    CFS_CHECK(prepared.has_value());
    found = prepared->session == session;
    return !found;
  });
  return found;
}

// Only a fence would release these if the client died.
bool has_locks_or_quota(const ReadContext& context, SessionId session) {
  const auto any_row = [&](const std::string& prefix, const auto& matches) {
    bool found = false;
    context.scan(prefix, prefix, [&](std::string_view key, std::string_view value) {
      found = matches(key, value);
      return !found;
    });
    return found;
  };
  const auto is_own_lock = [&](std::string_view, std::string_view value) {
    const Result<FileLocksRecord> record = wire::decode<FileLocksRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    return std::ranges::count(record->locks, session, &FileLock::session) != 0;
  };
  const auto is_own_reserve = [&](std::string_view key, std::string_view) {
    return SessionId{number_in(key, 9)} == session;
  };
  return any_row(allowances_key(session), [](std::string_view, std::string_view) { return true; }) ||
         any_row(key_of_table(Table::quota_reserve), is_own_reserve) ||
         any_row(key_of_table(Table::file_lock), is_own_lock);
}

Result<Nothing> apply_detach_session(ApplyContext& context, const DetachSession&) {
  const SessionId session = context.request().session;
  if (context.request().sequence == 0)
    return fail(Errc::invalid_argument, "a detach needs a sequence number");
  std::optional<SessionRecord> record = context.load<SessionRecord>(session_key(session));
  if (!record) return Nothing{};
  if (has_locks_or_quota(context, session) || has_prepared_transaction(context, session))
    return fail(Errc::not_empty, "the session still has locks, quota or a transaction in this shard");
  record->attached = false;
  context.store(session_key(session), *record);
  return Nothing{};
}

Result<ResumeSession::Reply> apply_resume_session(ApplyContext& context, const ResumeSession& op) {
  const SessionId successor = context.request().session;
  if (successor == SessionId{} || successor == op.expired || volume_of(successor) != volume_of(op.expired))
    return fail(Errc::invalid_argument, "only another session of the same volume can resume one");
  // It may still take or release locks.
  if (has_prepared_transaction(context, op.expired))
    return fail(Errc::busy, "a transaction of the expired session has not ended yet");
  TRY(apply_suspend_session(context, SuspendSession{op.expired}));
  ResumeSession::Reply reply;
  for (const u64 sequence : op.in_doubt) {
    const std::optional<Outcome> outcome = context.load<Outcome>(outcome_key(op.expired, sequence));
    if (outcome && outcome->code == Errc::ok) reply.applied.push_back(sequence);
  }
  reply.all_revoked = !load_suspension(context, op.expired);
  if (reply.all_revoked) return reply;
  restore_locks(context, op.expired);
  reply.revoked = load_suspension(context, op.expired)->revoked;
  return reply;
}

Result<Nothing> apply_free_left_locks(ApplyContext& context, const FreeLeftLocks& op) {
  std::optional<SessionRecord> record = context.load<SessionRecord>(session_key(op.session));
  if (!record || !record->has_left_locks()) return Nothing{};
  drop_locks_of(context, op.session);
  record->leaves_locks = false;
  context.store(session_key(op.session), *record);
  return Nothing{};
}

Result<PurgeReply> apply_expire(ApplyContext& context, const Expire& op) {
  std::vector<std::string> gone = find_expired(context, op);
  const std::string sessions = key_of_table(Table::session);
  const bool more = gone.size() >= op.records_max;
  for (std::string& key : gone) {
    if (key.starts_with(sessions)) end_suspension(context, SessionId{number_in(key, sessions.size())});
    context.remove(std::move(key));
  }
  return PurgeReply{more};
}

runtime::Task<Result<Buffer>> open_session(NamespaceService& leader, Asked<OpenSession> asked) {
  OpenSession& op = asked.op;
  AdmitSession admit{std::move(op.client_name), {}, op.squash_root, op.volume};
  leader.service().env().random().fill_secret(admit.proposed.bytes);
  co_return co_await leader.service()
      .propose(asked.shard, AdmitSession::kKind, asked.id, wire::encode(admit))
      .result();
}

runtime::Task<Result<Buffer>> hold_open(NamespaceService& leader, Asked<HoldOpen> asked) {
  leader.note_held_open(asked.shard, asked.op);
  co_return wire::encode(Nothing{});
}

}  // namespace

std::vector<std::string> find_expired(const ReadContext& context, const Expire& op) {
  std::vector<std::string> gone;
  const std::string sessions = key_of_table(Table::session);
  context.scan(sessions, sessions, [&](std::string_view key, std::string_view value) {
    const Result<SessionRecord> record = wire::decode<SessionRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    if (record->attached) return true;  // it lives, or will be fenced
    // Requests of a fenced session may come very late.
    const Hlc before = record->fenced ? hlc_before(op.sessions_before, kFencedKept) : op.sessions_before;
    if (record->last_used >= before) return true;
    const std::string outcomes = outcomes_key(SessionId{number_in(key, sessions.size())});
    context.scan(outcomes, outcomes, [&](std::string_view outcome, std::string_view) {
      gone.emplace_back(outcome);
      return gone.size() < op.records_max;
    });
    if (gone.size() < op.records_max) gone.emplace_back(key);
    return gone.size() < op.records_max;
  });
  const std::string tombstones = key_of_table(Table::tombstone);
  context.scan(tombstones, tombstones, [&](std::string_view key, std::string_view value) {
    if (gone.size() >= op.records_max) return false;
    const Result<DecisionRecord> record = wire::decode<DecisionRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    if (record->decided < op.tombstones_before) gone.emplace_back(key);
    return true;
  });
  return gone;
}

void register_sessions(OperationTable& table) {
  table.procedure<OpenSession>(open_session, claims_nothing);
  table.command<AdmitSession>(apply_admit_session, claims_nothing);
  table.command<AttachSession>(apply_attach_session, claims_nothing);
  table.command<FenceSession>(apply_fence_session, claims_nothing);
  table.command<SuspendSession>(apply_suspend_session, claims_nothing);
  table.command<ResumeSession>(apply_resume_session, claims_nothing);
  table.command<DetachSession>(apply_detach_session, claims_nothing);
  table.open_to_clients(ClientUse::read, {ResumeSession::kKind, DetachSession::kKind});
  table.command<FreeLeftLocks>(apply_free_left_locks, claims_nothing);
  table.command<Expire>(apply_expire, claims_nothing);
  table.procedure<HoldOpen>(hold_open, claims_nothing);
}

}  // namespace claudefs::meta
