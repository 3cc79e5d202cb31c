#include "client/detail/leases/lease_session.h"

#include "base/mutant.h"
#include "client/detail/loans/lender.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kFirstAnswerWithin = 1s;
constexpr runtime::Duration kOthersAnswerWithin = 100ms;
constexpr std::size_t kReclaimAtOnce = 5000;
constexpr std::size_t kRangeLeasesAtOnce = 16;
constexpr std::size_t kReleaseAtOnce = 10'000;

// Nodes were added. Keep-alives to them, and reads of data that they hold, need the new map.
Task<void> learn_nodes(cluster::Router* router) { (void)co_await router->refresh().result(); }

// What the handler of a message without an answer returns.
Task<Result<net::Reply>> nothing() { co_return net::Reply{wire::encode(net::Empty{}), {}}; }

}  // namespace

LeaseSession::LeaseSession(Common common, net::Client* rpc, net::MethodTable* pushes, ClusterSession& session,
                           LeaseCache& leases, LeaseClock& clock, ShardLeaders& leaders,
                           const OpenFiles& files, InheritedLeases& inherited, LockWaiters& lock_waiters)
    : common_(common),
      rpc_(rpc),
      session_(session),
      leases_(leases),
      clock_(clock),
      leaders_(leaders),
      files_(files),
      inherited_(inherited),
      lock_waiters_(lock_waiters) {
  if (pushes == nullptr) return;
  pushes->add(meta::LeaderChanged::kMethod, [this](net::Request) {
    routes_.leader_changed(common_.env.now());
    leaders_.hurry();
    return nothing();
  });
}

Task<void> LeaseSession::keep_alive() {
  while (!common_.stopping.is_set()) {
    leaders_.begin_round();
    common_.recorder.commit();  // a successor must not rely on the leases that go back
    if (asking_.empty()) giving_back_ = leases_.take_released(kReleaseAtOnce);
    if (session_.router().shard_count() != 0) send_keep_alives();
    co_await leaders_.wait_for_next_round(common_.env.now() + meta::kKeepAliveEvery);
  }
}

void LeaseSession::send_keep_alives() {
  if (session_.level() < meta::kSessionRoutesLevel)
    routes_.forget_all();  // older nodes must hear every round
  std::vector<NodeId> nodes;
  for (const cluster::NodeView& node : session_.router().map().nodes) nodes.push_back(node.id);
  const std::set<NodeId> targets = routes_.choose(nodes, leaders_.used(), common_.env.now());
  for (const cluster::NodeView& node : session_.router().map().nodes)
    if (targets.contains(node.id) && asking_.insert(node.id).second)
      common_.scope.spawn(keep_alive_at(node.id, node.address));
}

Task<void> LeaseSession::first_answer() {
  const runtime::Instant end = common_.env.now() + kFirstAnswerWithin;
  while (!session_.server_clock().has_heard() && common_.env.now() < end)
    co_await clock_.changed.wait_until(end);
  // The others say whether there are servers of an older release, which the first write must know.
  const runtime::Instant rest = common_.env.now() + kOthersAnswerWithin;
  while (!asking_.empty() && common_.env.now() < rest) co_await clock_.changed.wait_until(rest);
}

Task<void> LeaseSession::keep_alive_at(NodeId node, std::string address) {
  meta::RoutedKeepAlive message;
  const SessionId session = message.session = session_.id();
  for (const meta::KeepAlive::Release& release : giving_back_)
    if (routes_.may_lead(node, release.inode.shard())) message.released.push_back(release);
  message.about = {common_.options.client_name, files_.handles().size(), files_.dirty_bytes()};
  message.silent_ms = static_cast<u32>(common_.options.silent_after / 1ms);
  const runtime::Instant sent = common_.env.now();
  routes_.sent(node, sent);
  auto reply = co_await net::call(*rpc_, std::move(address), message, 2s).result();
  asking_.erase(node);
  if (!reply) co_return routes_.failed(node);
  session_.server_clock().heard(node, reply->message.clock);
  session_.note_round_trip(common_.env.now() - sent);
  session_.note_level(reply->message.level);
  clock_.changed.notify_all();
  if (!session_.is_current(session)) co_return;
  if (routes_.answered(node, reply->message)) leaders_.hurry();
  if (reply->message.nodes_epoch > session_.router().map().nodes_epoch && common_.scope.accepting())
    common_.scope.spawn(learn_nodes(&session_.router()));
  if (reply->message.volume_deleted) session_.end_volume();
  if (reply->message.volume_version > session_.volume().version && common_.scope.accepting())
    common_.scope.spawn(session_.follow_volume());
  if (reply->message.fenced) {
    (void)co_await session_.renew(session).result();
    co_return;
  }
  for (const meta::KeepAliveReply::Shard& shard : reply->message.shards) {
    ShardLeaders::Leader& leader = leaders_.of(shard.shard);
    if (leader.detaching || sent < leader.detached_at) continue;
    leader.attached = true;
    leader.heard = common_.env.now();
    if (leader.term > shard.term) continue;
    if (std::exchange(leader.limited, shard.limited) != shard.limited)
      leases_.invalidate_quota_attribution(shard.shard);
    if (leader.term == shard.term && !shard.reclaim) {
      leader.trusted_until = std::max(leader.trusted_until, sent + trusted());
    } else if (!leader.reclaiming) {
      leader.reclaiming = true;
      common_.scope.spawn(reclaim(shard.shard, shard.term, sent, shard.reclaim));
    }
  }
  // The session attached while this keep-alive was under way. Its leases there count only after another one.
  for (const ShardId shard : reply->message.led) {
    const ShardLeaders::Leader* const leader = leaders_.find(shard);
    if (leader != nullptr && leader->attached && leader->heard == runtime::Instant{} &&
        !leaders_.is_idle_for(shard, common_.env.now() - sent))
      leaders_.hurry();
  }
}

// How long a lease is good for after a message that the leader has answered.
runtime::Duration LeaseSession::trusted() const {
  return CFS_MUTANT(client_trusts_beyond_its_end) ? meta::kLeaseTrusted
                                                  : meta::trusted_for(common_.options.silent_after);
}

Task<void> LeaseSession::reclaim(ShardId shard, Term term, runtime::Instant sent, bool is_awaited) {
  const SessionId session = session_.id();
  // The new leader will not recall what a dead process gave to the kernel.
  if (is_awaited && inherited_.exist) co_await inherited_.names_expired.wait();
  co_await lock_waiters_.restore_places(shard);  // the leader grants no lock until this reclaim has ended
  // An empty list would end an expired session's leases before its suspension, which a replay relies on.
  if (!session_.is_current(session)) co_return;
  // The list must have every lease that the old leader has granted.
  if (common_.lender != nullptr && !CFS_MUTANT(client_cold_lookup_escapes_reclaim))
    common_.lender->end_lookup_loans(shard);
  const Term old = leaders_.of(shard).term;
  std::vector<cluster::LeaseGrant> held = leases_.granted_in(shard, old);
  std::vector<meta::RangeLease> ranges = files_.range_leases_in(shard);
  const std::size_t own = held.size();
  for (const InodeId inode : inherited_.for_writing)
    if (inode.shard() == shard) held.push_back({inode, LeaseMode::write});
  for (const meta::RangeLease& lease : inherited_.ranges)
    if (lease.inode.shard() == shard) ranges.push_back(lease);
  Result<meta::Nothing> done;
  for (std::size_t at = 0;; at += kReclaimAtOnce) {
    meta::ReclaimLeases message;
    message.session = session;
    message.term = term;
    const std::size_t end = std::min(held.size(), at + kReclaimAtOnce);
    if (at < end)
      message.leases.assign(held.begin() + static_cast<long>(at), held.begin() + static_cast<long>(end));
    for (; !ranges.empty() && message.ranges.size() < kRangeLeasesAtOnce; ranges.pop_back())
      message.ranges.push_back(std::move(ranges.back()));
    const bool last = message.last = end == held.size() && ranges.empty();
    done = co_await session_.router()
               .call(shard, std::move(message), cluster::RequestId{session, 0, 0})
               .result();
    if (!done || last) break;
  }
  if (!session_.is_current(session)) co_return;
  ShardLeaders::Leader& leader = leaders_.of(shard);
  leader.reclaiming = false;
  if (!done) {
    if (done.error().code == Errc::fenced) (void)co_await session_.renew(session).result();
    co_return;  // otherwise the next keep-alive tries again
  }
  held.resize(own);
  leases_.reclaimed(held, old, term);
  leader.term = term;
  leader.trusted_until = std::max(leader.trusted_until, sent + trusted());
  clock_.changed.notify_all();
}

void LeaseSession::session_ended() {
  inherited_.for_writing.clear();
  inherited_.ranges.clear();
  routes_.forget_all();
  giving_back_.clear();
  lock_waiters_.wake_all();
}

Task<void> LeaseSession::leave(SessionId session, std::vector<ShardId> shards) {
  std::vector<Task<void>> goodbyes;
  for (const ShardId shard : shards)
    goodbyes.push_back([](LeaseSession* self, ShardId at, SessionId who) -> Task<void> {
      (void)co_await self->session_.router()
          .call(at, meta::FenceSession{who}, cluster::RequestId{who, 0, 0})
          .result();
    }(this, shard, session));
  co_await runtime::join_all(common_.env.executor(), std::move(goodbyes));
}

}  // namespace claudefs::client
