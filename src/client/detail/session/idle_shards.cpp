#include "client/detail/session/idle_shards.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/session_routes.h"

namespace claudefs::client {
namespace {

constexpr runtime::Duration kDetachAfter = std::chrono::seconds(30);
constexpr runtime::Duration kDetachRetry = std::chrono::milliseconds(100);

std::set<ShardId> find_idle_shards(State& state) {
  std::set<ShardId> idle;
  if (state.held.changes().durable < state.held.changes().made) return idle;
  for (const ShardId shard : state.leaders.attached())
    if (state.leaders.is_idle_for(shard, kDetachAfter)) idle.insert(shard);
  if (idle.empty()) return idle;
  if (!CFS_MUTANT(client_detaches_with_leases))
    for (const InodeId inode : state.leases.all_granted()) idle.erase(inode.shard());
  for (const auto& [inode, file] : state.files.all()) idle.erase(inode.shard());
  return idle;
}

}  // namespace

Task<void> detach_idle_shards(State* state) {
  while (!co_await state->stopping.wait_until(state->env.now() + kDetachAfter))
    for (const ShardId shard : find_idle_shards(*state)) state->scope.spawn(state->session.detach(shard));
}

Task<void> ClusterSession::detach(ShardId shard) {
  if (level_ < meta::kSessionRoutesLevel || replaying_ || !leaders_.is_attached(shard) ||
      leaders_.of(shard).reclaiming || !leaders_.is_idle_for(shard, kDetachAfter))
    co_return;
  leaders_.of(shard).detaching = true;
  const RequestSequence::Number number = sequence_.next();
  const cluster::RequestId id = number.id(id_);
  // Until the shard has decided, a copy of the request could still undo the next attach.
  Errc verdict = Errc::unavailable;
  for (;;) {
    const auto reply =
        co_await call(shard, meta::DetachSession::kKind, id, wire::encode(meta::DetachSession())).result();
    if (!is_current(id.session)) co_return;
    if (reply) verdict = reply->code;
    if (verdict == Errc::ok || verdict == Errc::not_empty || verdict == Errc::fenced) break;
    if (co_await common_.stopping.wait_until(common_.env.now() + kDetachRetry)) co_return;
  }
  ShardLeaders::Leader& leader = leaders_.of(shard);
  leader.detaching = false;
  gone_on_.notify_all();
  if (verdict == Errc::fenced) (void)co_await renew(id.session).result();
  if (verdict != Errc::ok) co_return;
  CFS_PROBE(client_shard_detached, "a session leaves a shard in which it has nothing");
  leader.attached = false;
  leader.trusted_until = {};
  leader.detached_at = common_.env.now();
}

Task<Result<void>> ClusterSession::until_detached(ShardId shard) {
  const runtime::Instant began = common_.env.now();
  while (leaders_.find(shard) != nullptr && leaders_.find(shard)->detaching) {
    if (refusal_) co_return fail(*refusal_);
    if (common_.stopping.is_set() || common_.env.now() - began >= common_.options.patience)
      co_return fail(Errc::unavailable, fmt::format("shard {} does not answer", shard));
    (void)co_await gone_on_.wait_until(common_.env.now() + kDetachRetry);
  }
  co_return Result<void>();
}

}  // namespace claudefs::client
