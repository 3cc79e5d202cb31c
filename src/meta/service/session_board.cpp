#include "meta/service/session_board.h"

#include "base/mutant.h"

namespace claudefs::meta {

// Returns false if only the shard's reactor can answer.
bool SessionBoard::add_shard(RoutedKeepAliveReply& reply, ShardId id, const Shard& shard, Standing standing,
                             runtime::Instant now) {
  if (standing == Standing::unknown) return false;
  if (!shard.sign->is_quiescent(now)) {
    if (standing == Standing::idle_absent || standing == Standing::idle_attached) return false;
    if (!shard.sign->holds_lease(now) && !CFS_MUTANT(meta_board_ignores_raft_lease)) return false;
    if (standing == Standing::renewable) reply.shards.push_back({id, shard.term, false, shard.limited});
    reply.level = std::max(reply.level, shard.level);
  }
  reply.led.push_back(id);
  reply.monitors_session |= standing == Standing::idle_attached || standing == Standing::renewable;
  return true;
}

SessionBoard::Answer SessionBoard::answer(const KeepAlive& message, bool is_news, runtime::Instant now) {
  Reactors further;
  for (unsigned index = 1; index < reactors_ && net::runs_partitions(index, reactors_); ++index)
    further.set(index);
  Answer out;
  const std::lock_guard lock(lock_);
  Session& session = sessions_[message.session];
  session.standings.resize(shards_);
  session.heard = now;
  out.to_ask = is_news ? further : further & ~session.introduced;
  session.introduced = further;
  for (const KeepAlive::Release& release : message.released)
    if (const auto shard = led_.find(release.inode.shard()); shard != led_.end())
      out.to_ask.set(shard->second.reactor);
  for (const auto& [id, shard] : led_)
    if (!add_shard(out.reply, id, shard, session.standings[id.value], now)) out.to_ask.set(shard.reactor);
  if (out.to_ask.none()) return out;
  const auto is_asked = [&](ShardId id) { return out.to_ask.test(led_.at(id).reactor); };
  std::erase_if(out.reply.led, is_asked);
  std::erase_if(out.reply.shards, [&](const KeepAliveReply::Shard& each) { return is_asked(each.shard); });
  return out;
}

void SessionBoard::erase(SessionId session) {
  const std::lock_guard lock(lock_);
  sessions_.erase(session);
}

void SessionBoard::begin_leading(ShardId shard, Term term, std::shared_ptr<const raft::LeaderSign> sign) {
  const std::lock_guard lock(lock_);
  led_[shard] = {term, net::reactor_of(net::partition_of(shard), reactors_), std::move(sign)};
  for (auto& [id, session] : sessions_) session.standings[shard.value] = Standing::unknown;
}

void SessionBoard::end_leading(ShardId shard) {
  const std::lock_guard lock(lock_);
  led_.erase(shard);
}

void SessionBoard::describe(ShardId shard, Hlc limited, u32 level) {
  const std::lock_guard lock(lock_);
  Shard& led = led_.at(shard);
  led.limited = limited;
  led.level = level;
}

void SessionBoard::vouch(ShardId shard, SessionId session, Standing standing) {
  const std::lock_guard lock(lock_);
  const auto known = sessions_.find(session);
  if (known == sessions_.end()) return;
  Standing& now = known->second.standings[shard.value];
  // What was read from the record holds until it is withdrawn, also across quiescence.
  if (now == Standing::unknown || standing == Standing::absent || standing == Standing::renewable)
    now = standing;
}

void SessionBoard::withdraw(ShardId shard, SessionId session) {
  const std::lock_guard lock(lock_);
  if (const auto known = sessions_.find(session); known != sessions_.end())
    known->second.standings[shard.value] = Standing::unknown;
}

std::optional<runtime::Instant> SessionBoard::heard_or_withdraw(ShardId shard, SessionId session,
                                                                runtime::Instant since) {
  const std::lock_guard lock(lock_);
  const auto known = sessions_.find(session);
  if (known == sessions_.end()) return std::nullopt;
  if (known->second.heard >= since) return known->second.heard;
  known->second.standings[shard.value] = Standing::unknown;
  return std::nullopt;
}

std::optional<runtime::Instant> SessionBoard::heard(SessionId session) const {
  const std::lock_guard lock(lock_);
  const auto known = sessions_.find(session);
  return known == sessions_.end() ? std::nullopt : std::optional(known->second.heard);
}

void SessionBoard::introduce_again(unsigned reactor, SessionId session) {
  const std::lock_guard lock(lock_);
  if (const auto known = sessions_.find(session); known != sessions_.end())
    known->second.introduced.reset(reactor);
}

void SessionBoard::introduce_again(unsigned reactor) {
  const std::lock_guard lock(lock_);
  for (auto& [id, session] : sessions_) session.introduced.reset(reactor);
}

}  // namespace claudefs::meta
