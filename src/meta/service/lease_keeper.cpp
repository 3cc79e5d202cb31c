#include "meta/service/lease_keeper.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/records.h"
#include "meta/history/commands.h"
#include "meta/lock_holder.h"
#include "meta/ops/recovery_directories.h"
#include "meta/replay.h"
#include "meta/session_routes.h"
#include "runtime/trace.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kAdmitWithin = 1500ms;  // less than a router's limit for one attempt
constexpr runtime::Duration kRecallAgain = 1s;
constexpr runtime::Duration kPollPromisesEvery = 1ms;
constexpr runtime::Duration kDirectoryContendedFor = 100ms;

runtime::Task<void> warm_inodes(ShardMachine& machine, std::vector<InodeId> inodes) {
  return machine.warm_if_cold([inodes = std::move(inodes)](const ReadContext& state) {
    for (const InodeId inode : inodes) (void)state.get(inode_key(inode));
  });
}

}  // namespace

LeaseKeeper::Guard::Guard(LedPtr led, SessionId session, std::vector<InodeId> changes)
    : led_(std::move(led)), session_(session), changes_(std::move(changes)) {
  for (const InodeId inode : changes_) led_->table.begin_change(inode, session_);
}
LeaseKeeper::Guard::Guard(LedPtr led, SessionId session, const Claims& claims)
    : Guard(std::move(led), session, claims.changes) {
  for (const EntryClaim& entry : claims.entries)
    if (entry.changes) directories_.push_back(entry.directory);
  led_->changing_entries.insert(directories_.begin(), directories_.end());
}

LeaseKeeper::Guard& LeaseKeeper::Guard::operator=(Guard&& other) noexcept {
  if (this != &other) {
    release();
    led_ = std::move(other.led_);
    session_ = other.session_;
    changes_ = std::move(other.changes_);
    directories_ = std::move(other.directories_);
  }
  return *this;
}
void LeaseKeeper::Guard::release() {
  if (led_ == nullptr) return;
  for (const InodeId inode : changes_) led_->table.end_change(inode, session_);
  for (const InodeId directory : directories_)
    led_->changing_entries.erase(led_->changing_entries.find(directory));
  led_.reset();
}

LeaseKeeper::LeaseKeeper(ShardService& service, raft::Host& raft, net::MethodTable& methods)
    : service_(service), raft_(raft), env_(service.env()), scope_(service.env().executor()) {
  methods.add(
      KeepAlive::kMethod, [this](net::Request request) { return keep_alive(std::move(request)); },
      net::Subject::Kind::client);
  methods.on<AskSessions>([this](AskSessions, const net::Request&) { return describe_sessions(); });
  service.add_alert_source([&service](auto& alerts) { add_recovery_alerts(service, alerts); });
}

void LeaseKeeper::start() {
  awake_since_ = env_.now();
  scope_.spawn(watch_sessions());
}

LedPtr LeaseKeeper::led(ShardId shard) const {
  const auto at = led_.find(shard);
  return at == led_.end() ? nullptr : at->second;
}

void LeaseKeeper::begin_leading(ShardId shard, Term term) {
  end_leading(shard);
  const auto led = std::make_shared<LedShard>(shard, term, env_.now(), env_.executor());
  const ReadContext& state = service_.machine(shard)->reader();
  const std::string sessions = key_of_table(Table::session);
  state.scan(sessions, sessions, [&](std::string_view key, std::string_view value) {
    const Result<SessionRecord> record = wire::decode<SessionRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    const SessionId session{number_in(key, sessions.size())};
    if (record->attached) led->attached.insert(session);
    if (record->has_left_locks()) led->left_locks[session] = led->since;
    return true;
  });
  if (!CFS_MUTANT(new_leader_does_not_wait)) led->unreclaimed = led->attached;
  led_[shard] = led;
  if (is_on_board()) {
    led->sign = raft::leader_sign(raft_, shard);
    board_->begin_leading(shard, term, led->sign);
  }
  for (const SessionId session : led->unreclaimed)
    scope_.spawn(push(session, LeaderChanged::kMethod, wire::encode(LeaderChanged{})));
}

void LeaseKeeper::end_leading(ShardId shard) {
  const auto at = led_.find(shard);
  if (at == led_.end()) return;
  if (is_on_board()) board_->end_leading(shard);
  at->second->over = true;
  at->second->changed.notify_all();
  at->second->lock_turns_changed.notify_all();
  led_.erase(at);
}

runtime::Task<void> LeaseKeeper::push(SessionId session, u16 method, Buffer body) {
  const auto heard = heard_.find(session);
  if (heard == heard_.end()) co_return;
  if (const std::shared_ptr<net::Channel> channel = heard->second.channel.lock())
    (void)co_await channel->call(method, std::move(body), {}, 2s);
}

// Admission ------------------------------------------------------------------------------------------------

bool LeaseKeeper::free_for(const LedShard& led, SessionId session, const Claims& claims) const {
  for (const InodeId inode : claims.changes) {
    // A session whose own write lease is being recalled must be able to flush.
    if (led.table.mode_of(inode, session) == LeaseMode::write) continue;
    if (!led.table.in_the_way(inode, session, true).empty()) return false;
  }
  for (const InodeId inode : claims.reads)
    if (!led.table.in_the_way(inode, session, false).empty()) return false;
  return !conflicts_with_shared(led, session, claims);
}

// While clients change a directory concurrently, the next change would have to recall each read lease.
void LeaseKeeper::note_contention(LedShard& led, InodeId inode) {
  const runtime::Instant now = env_.now();
  if (!led.contended.contains(inode)) {
    const std::optional<Inode> row = service_.machine(led.shard)->reader().load<Inode>(inode_key(inode));
    if (!row || row->type != FileType::directory) return;
    std::erase_if(led.contended, [now](const auto& other) { return other.second <= now; });
  }
  led.contended[inode] = now + kDirectoryContendedFor;
}

void LeaseKeeper::note_changes(LedShard& led, SessionId session, const Claims& claims) {
  if (session == SessionId{}) return;
  for (const EntryClaim& entry : claims.entries)
    led.contested.note_change(entry.directory, session, env_.now());
}

bool LeaseKeeper::is_contended(const LedShard& led, InodeId inode) const {
  const auto until = led.contended.find(inode);
  return until != led.contended.end() && env_.now() < until->second;
}

runtime::Task<Result<LeaseKeeper::Guard>> LeaseKeeper::admit(ShardId shard, SessionId session, Claims claims,
                                                             Buffer commit) {
  const LedPtr led = this->led(shard);
  if (led == nullptr)
    co_return fail(Errc::not_leader, fmt::format("this node does not lead shard {}", shard));
  const runtime::Instant deadline = env_.now() + kAdmitWithin;
  Guard guard(led, session, claims);
  for (const InodeId inode : claims.changes)
    if (led->table.changed_by_others(inode, session) && !led->table.has_writer(inode))
      note_contention(*led, inode);
  const auto holds_what_it_changes = [&] {
    if (claims.changes.empty()) return false;
    for (const InodeId inode : claims.changes)
      if (led->table.mode_of(inode, session) != LeaseMode::write) return false;
    return true;
  };
  while (!led->over && !led->unreclaimed.empty() && !holds_what_it_changes()) {
    CFS_PROBE(meta_leases_awaited, "a new leader waits for the leases that its forerunner gave");
    if (!co_await led->changed.wait_until(deadline))
      co_return fail(Errc::unavailable,
                     fmt::format("shard {} waits for the leases of its former leader", shard));
  }
  for (;;) {
    if (led->over) co_return fail(Errc::not_leader, fmt::format("shard {} has another leader", shard));
    const bool is_free = free_for(*led, session, claims);
    if (is_free && !awaits_promised_steps(*led, claims)) co_return std::move(guard);
    // It is not marked as a change: the lease keeps readers away, and other writers may get more ranges.
    if (!commit.empty() && !claims.changes.empty() &&
        is_under_range_lease(*led, session, claims.changes.front(), commit))
      co_return Guard(led, session, std::vector<InodeId>());
    if (is_fenced(shard, session)) {
      // Do not wait here: the lease may belong to the same client under its new session, and that client may
      // wait for this request. A change that the session asks for itself is refused when it is applied, or
      // gets its old answer if it was executed before. A part of a transaction would be applied.
      const bool is_refused_later =
          claims.session == SessionId{} || CFS_MUTANT(fenced_transaction_skips_recalls);
      if (!claims.changes.empty() && is_refused_later) co_return std::move(guard);
      co_return fail(Errc::fenced, fmt::format("session {} has expired", session));
    }
    for (const InodeId inode : claims.changes) {
      if (led->table.mode_of(inode, session) == LeaseMode::write) continue;
      for (const SessionId other : led->table.in_the_way(inode, session, true))
        recall_for(led, session, inode, other, false);
    }
    for (const InodeId inode : claims.reads)
      for (const SessionId other : led->table.in_the_way(inode, session, false))
        recall_for(led, session, inode, other, true);
    if (CFS_MUTANT(recall_not_awaited) && !claims.changes.empty()) co_return std::move(guard);
    const runtime::Instant again = is_free ? env_.now() + kPollPromisesEvery : deadline;
    if (!co_await led->changed.wait_until(again) && again >= deadline)
      co_return fail(Errc::unavailable, "another client has not given its lease back yet");
  }
}

bool LeaseKeeper::is_fenced(ShardId shard, SessionId session) const {
  if (session == SessionId{} || CFS_MUTANT(fenced_waits_for_leases)) return false;
  const auto record = service_.machine(shard)->reader().load<SessionRecord>(session_key(session));
  return record && record->fenced;
}

Result<void> LeaseKeeper::check_not_fenced(const LedShard& led, SessionId session) const {
  if (led.attached.contains(session) || !is_fenced(led.shard, session) || CFS_MUTANT(fenced_session_reads))
    return {};
  CFS_PROBE(meta_fenced_query_refused, "a query of a fenced session is refused");
  return fail(Errc::fenced, fmt::format("session {} has expired", session));
}

bool LeaseKeeper::is_held(ShardId shard, InodeId inode) const {
  const LedPtr at = led(shard);
  return at != nullptr && at->table.has_writer(inode);
}

bool LeaseKeeper::may_show(const LedShard& led, SessionId session, InodeId inode) const {
  return led.table.in_the_way(inode, session, false).empty() && !led.table.shared().has_any(inode);
}

void LeaseKeeper::grant(LedShard& led, SessionId session, const std::vector<InodeId>& inodes,
                        std::size_t writable, cluster::LeaseGrants* out) {
  if (led.over || out == nullptr || !led.attached.contains(session) || led.unreclaimed.contains(session) ||
      led.fencing.contains(session))
    return;
  if (led.growth.is_full(env_.now()) && !CFS_MUTANT(meta_full_device_grants_write_leases)) writable = 0;
  out->term = led.term;
  out->sequence = ++led.sequence;
  for (std::size_t i = 0; i < inodes.size(); ++i) {
    if (inodes[i].shard() != led.shard) continue;
    const LeaseMode wanted = i + writable >= inodes.size() ? LeaseMode::write : LeaseMode::read;
    if (wanted == LeaseMode::read && is_contended(led, inodes[i]) &&
        led.table.mode_of(inodes[i], session) == LeaseMode::none)
      continue;
    const LeaseMode got = led.table.grant(inodes[i], session, wanted, out->sequence);
    if (got != LeaseMode::none) out->leases.push_back({inodes[i], got});
  }
}

// The client knows no number of this grant, and gives it back with 0.
void LeaseKeeper::grant_made(LedShard& led, SessionId session, const std::vector<InodeId>& inodes) {
  if (led.over || !led.attached.contains(session) || CFS_MUTANT(meta_made_elsewhere_without_lease)) return;
  for (const InodeId inode : inodes)
    if (led.table.mode_of(inode, session) == LeaseMode::none)
      (void)led.table.grant(inode, session, LeaseMode::write, 0);
}

// Recalling ------------------------------------------------------------------------------------------------

void LeaseKeeper::start_recall(const LedPtr& led, InodeId inode, SessionId holder, bool keep_read,
                               bool by_servers) {
  if (led->table.is_recalled(inode, holder)) return;  // if that one is weaker, admit() starts this one later
  led->table.begin_recall(inode, holder);
  scope_.spawn(holder == kPurgeSession ? recall_watch(&env_.executor(), led, inode)
                                       : recall(led, inode, holder, keep_read, by_servers));
}

void LeaseKeeper::end_buffering(const LedPtr& led, SessionId session, const std::vector<InodeId>& inodes) {
  for (const InodeId inode : inodes)
    if (led->table.holds_more(inode, session, LeaseMode::read)) start_recall(led, inode, session, true, true);
}

runtime::Task<void> LeaseKeeper::recall(LedPtr led, InodeId inode, SessionId holder, bool keep_read,
                                        bool by_servers) {
  const runtime::Span span("lease recall");
  const runtime::Instant begun = env_.now();
  const LeaseMode to = keep_read ? LeaseMode::read : LeaseMode::none;
  const Recall message{holder, inode, ++led->sequence, led->term, keep_read, by_servers};
  const Buffer body =
      wire::encode(RecallWithMode{message, led->table.mode_of(inode, holder) == LeaseMode::write});
  bool is_first = true;
  std::optional<Withheld> overdue;
  while (!led->over && led->table.holds_more(inode, holder, to)) {
    const runtime::Duration waited = awake_for(begun);
    if (is_silent(*led, holder)) {
      CFS_PROBE(meta_fenced_by_recall, "the holder of a recalled lease is silent and is fenced");
      co_await fence(led, holder, "it did not answer a recall and is silent");
    } else if (waited > kRecallAnswered) {
      CFS_PROBE(meta_fenced_too_slow, "a living client does not give a lease back in time and is fenced");
      co_await fence(led, holder, "it did not answer a recall in time");
    }
    if (led->over || !led->table.holds_more(inode, holder, to)) break;
    // A client must not trust any lease by the time it is fenced, so stop prolonging them now.
    if (!overdue && waited > kRecallAnswered - kSessionSilent && !CFS_MUTANT(overdue_leases_prolonged))
      overdue.emplace(*this, led, holder);
    const auto heard = heard_.find(holder);
    std::shared_ptr<net::Channel> channel;
    if (heard != heard_.end() && std::exchange(is_first, false)) channel = heard->second.granted_over.lock();
    const bool is_direct = channel != nullptr;
    if (heard != heard_.end() && !is_direct) channel = heard->second.channel.lock();
    Result<net::Reply> answer = fail(Errc::unavailable);
    if (channel != nullptr) answer = co_await channel->call(Recall::kMethod, body, {}, kRecallAgain);
    if (answer) {
      led->table.reduce(inode, holder, to);
      break;
    }
    if (answer.error().code != Errc::timed_out && !is_direct) co_await env_.executor().sleep(100ms);
  }
  led->table.end_recall(inode, holder);
  led->changed.notify_all();
}

// What it answers itself -----------------------------------------------------------------------------------

bool LeaseKeeper::serves(u16 kind) {
  return kind == AttachSession::kKind || kind == FenceSession::kKind || kind == AcquireLease::kKind ||
         kind == AcquireFree::kKind || kind == ReclaimLeases::kKind || kind == SetLock::kKind ||
         kind == WaitForLock::kKind || kind == ResumeSession::kKind || kind == DetachSession::kKind ||
         kind == FlushClients::kKind || kind == ResumeClients::kKind || kind == AcquireRanges::kKind ||
         kind == CommitShownTime::kKind || kind == KeepLockPlaces::kKind || kind == ListLocks::kKind ||
         kind == NameLockHolder::kKind;
}

runtime::Task<Result<Buffer>> LeaseKeeper::serve(cluster::ShardRequest request,
                                                 cluster::LeaseGrants* grants) {
  switch (request.kind) {
    case AttachSession::kKind:
      return attach(std::move(request));
    case FenceSession::kKind:
      return detach(std::move(request));
    case DetachSession::kKind:
      return detach_idle(std::move(request));
    case ResumeSession::kKind:
      return resume(std::move(request));
    case AcquireLease::kKind:
      return acquire(std::move(request), grants);
    case AcquireFree::kKind:
      return acquire_free(std::move(request), grants);
    case AcquireRanges::kKind:
      return acquire_ranges(std::move(request));
    case CommitShownTime::kKind:
      return commit_shown_time(std::move(request));
    case NameLockHolder::kKind:
      return name_lock_holder(std::move(request));
    case ReclaimLeases::kKind:
      return reclaim(std::move(request));
    case FlushClients::kKind:
      return flush_clients(std::move(request));
    case ResumeClients::kKind:
      return resume_clients(std::move(request));
    case SetLock::kKind:
      return set_lock(std::move(request));
    case KeepLockPlaces::kKind:
      return keep_lock_places(std::move(request));
    case ListLocks::kKind:
      return list_locks(std::move(request));
    default:
      return wait_for_lock(std::move(request));
  }
}

runtime::Task<Result<Buffer>> LeaseKeeper::acquire(cluster::ShardRequest request,
                                                   cluster::LeaseGrants* grants) {
  const AcquireLockLease op = co_await wire::decode<AcquireLockLease>(request.body);
  const SessionId session = request.id.session;
  co_await raft_.read_barrier(request.shard);
  const std::vector<InodeId> named(1, op.inode);
  co_await warm_inodes(*service_.machine(request.shard), named);
  co_await check_volume(service_.machine(request.shard)->reader(), session, named);
  const bool is_exclusive = op.write && !op.only_if_free;
  if (const LedPtr now = this->led(request.shard);
      is_exclusive && now != nullptr && now->table.mode_of(op.inode, session) != LeaseMode::write &&
      now->contested.contains(op.inode, env_.now()) && !CFS_MUTANT(sharing_delegates_contested))
    co_return fail(Errc::conflict, "several clients are changing the directory");
  if (is_exclusive && op.is_slice)
    co_return co_await acquire_slice(request.shard, session, op, grants).result();
  Claims claims;
  if (is_exclusive)
    claims.changes.push_back(op.inode);
  else
    claims.reads.push_back(op.inode);
  const Guard guard = co_await admit(request.shard, session, claims);
  co_return answer_acquire(*guard.led(), session, op, grants);
}

Result<Buffer> LeaseKeeper::answer_acquire(LedShard& led, SessionId session, const AcquireLockLease& op,
                                           cluster::LeaseGrants* grants) {
  ShardMachine& machine = *service_.machine(led.shard);
  TRY(check_not_fenced(led, session));
  TRY(check_volume(machine.reader(), session, {op.inode}));  // it may be new
  TRY_ASSIGN(Buffer attributes, machine.query(GetAttributes::kKind,
                                              wire::encode(GetAttributes{op.inode, op.access, op.caller})));
  grant(led, session, {op.inode}, op.write ? 1 : 0, grants);
  if (!op.with_locks) return attributes;
  TRY_ASSIGN(InodeReply found, wire::decode<InodeReply>(attributes));
  return wire::encode(
      LockLeaseReply{std::move(found), locks_to_delegate(led, session, op.inode), led.term, led.sequence});
}

runtime::Task<Result<Buffer>> LeaseKeeper::acquire_free(cluster::ShardRequest request,
                                                        cluster::LeaseGrants* grants) {
  AcquireFree op = co_await wire::decode<AcquireFree>(request.body);
  if (op.files.size() > kAcquireMost)
    co_return fail(Errc::too_big, fmt::format("at most {} files at once", kAcquireMost));
  const SessionId session = request.id.session;
  co_await raft_.read_barrier(request.shard);
  co_await warm_inodes(*service_.machine(request.shard), op.files);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr)
    co_return fail(Errc::not_leader, fmt::format("this node does not lead shard {}", request.shard));
  const ReadContext& state = service_.machine(request.shard)->reader();
  std::erase_if(op.files, [&](InodeId file) {
    return file.shard() != request.shard || !check_volume(state, session, {file});
  });
  if (op.recall && led->unreclaimed.empty()) co_await recall_idle(led, session, op.files, false);
  AcquireFreeReply reply;
  std::vector<InodeId> granted;
  for (const InodeId file : op.files) {
    // A new leader does not know yet who holds what.
    if (!led->unreclaimed.empty()) break;
    const std::vector<SessionId> others = led->table.in_the_way(file, session, true);
    if (op.recall)
      for (const SessionId other : others) start_recall(led, file, other, false);
    // A transaction that was answered may still have to change the file.
    if (!others.empty() || !check_free(state, inode_lock(file), true)) continue;
    if (!check_volume(state, session, {file})) continue;  // it may be new
    const std::optional<Inode> inode = state.load<Inode>(inode_key(file));
    if (!inode || inode->type == FileType::directory) continue;
    reply.inodes.push_back(*inode);
    granted.push_back(file);
  }
  grant(*led, session, granted, granted.size(), grants);
  co_return wire::encode(reply);
}

}  // namespace claudefs::meta
