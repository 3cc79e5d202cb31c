// Sessions of clients at the leaders of this node: who lives, who is fenced, who reclaims leases.
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/suspension.h"
#include "meta/level.h"
#include "meta/replay.h"
#include "meta/service/lease_keeper.h"
#include "meta/session_routes.h"
#include "runtime/rounds.h"

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kWatchEvery = 500ms;
// A longer gap between two rounds of the watch means that this process stood still.
constexpr runtime::Duration kStoodStill = 2s;
// A node that leads none of a session's shards hears it rarely, but needs its owner and its connection.
constexpr runtime::Duration kConnectedKept = 10min;

}  // namespace

// How long this process has been awake since `since`. Messages that came while it stood still are not read
// yet, so no client is late because of that time.
runtime::Duration LeaseKeeper::awake_for(runtime::Instant since) const {
  if (keep_alives_passed_ && env_.now() - *keep_alives_passed_ > kStoodStill) return {};
  return env_.now() - (CFS_MUTANT(standstill_counts) ? since : std::max(since, awake_since_));
}

void LeaseKeeper::note_keep_alives_pass() {
  if (CFS_MUTANT(meta_partition_ignores_blocked_main)) return;
  if (keep_alives_passed_ && env_.now() - *keep_alives_passed_ > kStoodStill) awake_since_ = env_.now();
  keep_alives_passed_ = env_.now();
}

void LeaseKeeper::note_granted_over(SessionId session, const std::weak_ptr<net::Channel>& channel) {
  if (!keep_alives_passed_) return;
  if (const auto heard = heard_.find(session); heard != heard_.end()) heard->second.granted_over = channel;
}

runtime::Instant LeaseKeeper::last_heard(SessionId session, const Heard& heard) const {
  return is_on_board() ? std::max(heard.at, board_->heard(session).value_or(heard.at)) : heard.at;
}

// After true, only this reactor renews the session's leases in the shard.
bool LeaseKeeper::is_silent(const LedShard& led, SessionId session) {
  const auto heard = heard_.find(session);
  const bool is_known = heard != heard_.end();
  const runtime::Duration limit = is_known ? heard->second.silent_after : kSessionSilent;
  if (awake_for(is_known ? std::max(led.since, heard->second.at) : led.since) <= limit) return false;
  if (!is_on_board() || CFS_MUTANT(meta_partition_forgets_keep_alive)) return true;
  const auto later = board_->heard_or_withdraw(led.shard, session, env_.now() - limit);
  if (later && is_known) heard->second.at = *later;
  return !later;
}

// A session that was heard so long ago is silent, and so is one without an entry.
void LeaseKeeper::forget_unheard(runtime::Instant now) {
  for (auto entry = heard_.begin(); entry != heard_.end();) {
    auto& [session, heard] = *entry;
    const runtime::Duration kept = heard.channel.expired() ? kSessionSilent : kConnectedKept;
    if (now - heard.at > kept) heard.at = last_heard(session, heard);
    if (now - heard.at <= kept) {
      ++entry;
      continue;
    }
    if (ask_) board_->erase(session);
    if (is_on_board()) board_->introduce_again(reactor_, session);
    entry = heard_.erase(entry);
  }
}

void LeaseKeeper::forget_session(LedShard& led, SessionId session) {
  withdraw(led, session);
  led.attached.erase(session);
  led.unreclaimed.erase(session);
  led.table.drop_session(session);
  if (const ShardMachine* machine = service_.machine(led.shard)) {
    const auto record = machine->reader().load<SessionRecord>(session_key(session));
    if (record && record->has_left_locks()) led.left_locks.try_emplace(session, env_.now());
  }
  for (auto& [inode, queue] : led.lock_queues) queue.drop_session(session);
  lock_released_all(led);
  led.changed.notify_all();
}

runtime::Task<void> LeaseKeeper::fence(LedPtr led, SessionId session, std::string_view why) {
  if (led->over || !led->fencing.insert(session).second) {
    co_await env_.executor().sleep(50ms);
    co_return;
  }
  withdraw(*led, session);
  const bool may_return = level_of(service_.machine(led->shard)->reader()) >= kReplayLevel;
  auto proposal = may_return ? service_.propose_op(led->shard, SuspendSession{session})
                             : service_.propose_op(led->shard, FenceSession{session});
  const Result<Nothing> done = co_await std::move(proposal).result();
  led->fencing.erase(session);
  if (!done) {
    co_await env_.executor().sleep(100ms);
    co_return;
  }
  forget_session(*led, session);
  log::warn("meta",
            led->left_locks.contains(session)
                ? "a session is fenced: its leases go to others, its locks wait for who had them"
                : "a session is fenced: its locks and leases go to others",
            {log::kv("session", session), log::kv("shard", led->shard), log::kv("why", why)});
  CFS_PROBE(meta_session_fenced, "a session is fenced");
}

runtime::Task<void> LeaseKeeper::watch_sessions() {
  runtime::Instant last = env_.now();
  for (;;) {
    co_await runtime::sleep_until_round(env_.executor(), kWatchEvery);
    const runtime::Instant now = env_.now();
    if (now - last > kStoodStill) awake_since_ = now;
    last = now;
    for (const auto& [shard, led] : led_) {
      recall_idle_ranges(led);
      end_abandoned_watches(*led, now);
      lock_released_all(*led);  // places, turns and patience run out
      led->contested.forget_idle(now);
      if (led->described && !led->sign->is_quiescent(now)) note_applied(shard);  // its proposer may be gone
      std::erase_if(led->sweeps, [now](const auto& sweep) { return sweep.second.until < now; });
    }
    std::vector<std::pair<LedPtr, SessionId>> silent;
    for (const auto& [shard, led] : led_)
      for (const auto& [session, since] : led->left_locks)
        if (now - since >= kLocksLeft) scope_.spawn(free_left_locks(led, session));
    for (const auto& [shard, led] : led_)
      for (const SessionId session : led->attached) {
        const bool too_late = led->unreclaimed.contains(session) && awake_for(led->since) > kSessionSilent;
        if (is_silent(*led, session) || too_late) silent.emplace_back(led, session);
      }
    forget_unheard(now);
    for (const auto& [led, session] : silent)
      if (!led->fencing.contains(session)) scope_.spawn(fence(led, session, "it is silent"));
  }
}

std::vector<SessionId> LeaseKeeper::recalled_sessions() const {
  std::set<SessionId> sessions;
  for (const auto& [shard, led] : led_)
    for (const auto& [inode, session] : led->table.recalls()) sessions.insert(session);
  return {sessions.begin(), sessions.end()};
}

Result<void> LeaseKeeper::check_owner(const net::Subject& from, SessionId session) const {
  if (from.knows_secret()) return {};
  const auto heard = heard_.find(session);
  if (heard == heard_.end() || heard->second.from == nullptr ||
      (heard->second.from->kind == from.kind && heard->second.from->client == from.client) ||
      CFS_MUTANT(meta_session_of_another))
    return {};
  return fail(Errc::access_denied, fmt::format("session {} is not of {}", session, net::name_of(from)));
}

runtime::Task<Result<net::TypedReply<AskSessions::Reply>>> LeaseKeeper::describe_sessions() {
  std::map<SessionId, LeaseTable::Count> held;
  for (const auto& [shard, led] : led_) led->table.add_counts(held);
  net::TypedReply<AskSessions::Reply> out;
  for (const auto& [session, heard] : heard_) {
    const std::shared_ptr<net::Channel> channel = heard.channel.lock();
    const runtime::Instant at = last_heard(session, heard);
    if (channel == nullptr || env_.now() - at > kSessionSilent) continue;
    AskSessions::Session each{.id = session, .address = channel->peer_address(), .about = heard.about};
    if (heard.from) each.client = heard.from->client;
    if (heard.from) each.rights = heard.from->rights;
    each.silent_ms = static_cast<u64>((env_.now() - at) / 1ms);
    each.read_leases = held[session].read;
    each.write_leases = held[session].write;
    out.message.sessions.push_back(std::move(each));
  }
  co_return out;
}

runtime::Task<Result<Buffer>> LeaseKeeper::attach(cluster::ShardRequest request) {
  const AttachSession op = co_await wire::decode<AttachSession>(request.body);
  heard_[op.session].at = env_.now();  // its last keep-alive to this node may be old
  Buffer reply = co_await service_.propose(request.shard, request.kind, {}, request.body);
  const LedPtr led = this->led(request.shard);
  if (led == nullptr) co_return reply;
  led->attached.insert(op.session);
  withdraw(*led, op.session);
  co_return wire::encode(snapshots_under_way(*led, op.session));
}

runtime::Task<Result<Buffer>> LeaseKeeper::detach(cluster::ShardRequest request) {
  const FenceSession op = co_await wire::decode<FenceSession>(request.body);
  const Withheld withheld(*this, led(request.shard), op.session);
  Buffer reply = co_await service_.propose(request.shard, request.kind, {}, request.body);
  if (const LedPtr led = this->led(request.shard)) forget_session(*led, op.session);
  co_return reply;
}

runtime::Task<Result<Buffer>> LeaseKeeper::detach_idle(cluster::ShardRequest request) {
  if (level_of(service_.machine(request.shard)->reader()) < kSessionRoutesLevel)
    co_return fail(Errc::unsupported, kNeedsLevel);
  const Withheld withheld(*this, led(request.shard), request.id.session);
  Buffer reply = co_await service_.propose(request.shard, request.kind, request.id, request.body);
  // The reply may be the recorded one of an earlier copy, and the session may have attached again since.
  const auto record =
      service_.machine(request.shard)->reader().load<SessionRecord>(session_key(request.id.session));
  if (const LedPtr led = this->led(request.shard); led != nullptr && record && !record->attached)
    forget_session(*led, request.id.session);
  co_return reply;
}

runtime::Task<Result<Buffer>> LeaseKeeper::resume(cluster::ShardRequest request) {
  const ResumeSession op = co_await wire::decode<ResumeSession>(request.body);
  const SessionId successor = request.id.session;
  const ReadContext& state = service_.machine(request.shard)->reader();
  if (level_of(state) < kReplayLevel) co_return fail(Errc::unavailable, kNeedsLevel);
  if (heard_.contains(op.expired) && !is_fenced(request.shard, successor)) {
    const auto sender = heard_.find(successor);
    if (sender == heard_.end() || sender->second.from == nullptr)
      co_return fail(Errc::unavailable, "the new session has sent no keep-alive yet");
    co_await check_owner(*sender->second.from, op.expired);
  }
  if (const LedPtr led = this->led(request.shard); led != nullptr && led->fencing.contains(op.expired))
    co_return fail(Errc::busy, "the session is being suspended");
  // Holders of write leases have been told that these files are not locked, and may grant locks themselves.
  Claims claims;
  claims.changes = load_suspension(state, op.expired).value_or(SuspensionRecord{}).locked;
  Guard guard;
  if (!claims.changes.empty()) guard = co_await admit(request.shard, successor, std::move(claims));
  const Withheld withheld(*this, led(request.shard), op.expired);
  Buffer reply = co_await service_.propose(request.shard, request.kind, request.id, request.body);
  if (const LedPtr led = this->led(request.shard)) forget_session(*led, op.expired);
  co_return reply;
}

runtime::Task<Result<Buffer>> LeaseKeeper::reclaim(cluster::ShardRequest request) {
  const ReclaimSharedLeases op = co_await wire::decode<ReclaimSharedLeases>(request.body);
  co_await raft_.read_barrier(request.shard);
  const LedPtr led = this->led(request.shard);
  // Do not return not_leader: the client would go on looking for a leader of a term that is over.
  if (led != nullptr && led->term > op.term && !CFS_MUTANT(reclaims_for_ever))
    co_return fail(Errc::conflict, fmt::format("shard {} is in a later term", request.shard));
  if (led == nullptr || led->term != op.term)
    co_return fail(Errc::not_leader,
                   fmt::format("this node does not lead shard {} in that term", request.shard));
  if (!led->attached.contains(op.session))
    co_return fail(Errc::fenced, fmt::format("session {} has expired", op.session));
  if (led->unreclaimed.contains(op.session)) {
    ++led->sequence;
    for (const cluster::LeaseGrant& lease : op.leases)
      led->table.restore(lease.inode, op.session, lease.mode, led->sequence);
    for (const RangeLease& lease : op.ranges) restore_ranges(*led, op.session, lease);
    for (const SharedLease& lease : op.shared) restore_shared(led, op.session, lease);
    if (op.last) led->unreclaimed.erase(op.session);
    if (led->unreclaimed.empty()) lock_released_all(*led);
    led->changed.notify_all();
  }
  co_return wire::encode(Nothing{});
}

}  // namespace claudefs::meta
