// Once per turn this drains every group that has changed, then sends one call per link and lane. One tick
// serves all groups of the reactor.
#include <algorithm>

#include "base/mutant.h"
#include "raft/detail/host/node_host.h"

namespace claudefs::raft {
namespace {
constexpr runtime::Duration kTickMin = std::chrono::milliseconds(1);
}

void ReactorHost::mark(Group& group) {
  if (group.dirty || group.stopped || failed_) return;
  group.dirty = true;
  dirty_.push_back(&group);
  work_.notify_one();
}

runtime::Task<void> ReactorHost::run_turns() {
  while (!stopping_) {
    if (dirty_.empty()) {
      co_await work_.wait();
      // Let other messages that have arrived join this turn.
      co_await env_.executor().yield();
    }
    std::vector<Group*> turn;
    turn.swap(dirty_);
    for (Group* group : turn) {
      group->dirty = false;
      drain(*group);
    }
    flush_peers();
  }
}

runtime::Task<void> ReactorHost::run_ticks() {
  while (!stopping_ && !failed_) {
    tick();
    const runtime::Instant due = next_tick(env_.now());
    co_await env_.executor().sleep_until(due);
    pace_.turn_came(env_.now() - due);
  }
  slot_.last_tick = runtime::Instant::never();
  if (index_ == 0) node_.watchdog().stop();
}

runtime::Instant ReactorHost::next_tick(runtime::Instant now) const {
  // Ticks are aligned to multiples of the interval, as heartbeats are, so that these leave at once.
  // Only the main reactor, which watches the peers, also ticks between them.
  const i64 step = std::max<i64>(1, options_.heartbeat.count() / (index_ != 0 || all_silent() ? 1 : 2));
  runtime::Instant due{(now.ns / step + 1) * step};
  if (takes_part_)
    for (const auto& [id, group] : groups_)
      if (!group->stopped) due = std::min(due, group->core.stands_at());
  return std::max(due, now + kTickMin);
}

void ReactorHost::tick() {
  const runtime::Instant now = env_.now();
  watch_siblings(now);
  if (!takes_part_) return;
  if (index_ == 0) watch_peers(now);
  for (auto& [id, group] : groups_) {
    if (group->stopped) continue;
    group->core.tick(now);
    write_sign(*group);
    if (group->core.has_output(now)) mark(*group);
  }
  if (now >= next_upkeep_) {
    next_upkeep_ = now + options_.election_timeout;
    prepare_hangs_ = std::ranges::any_of(groups_, [&](const auto& entry) {
      return now - entry.second->preparing_since.value_or(now) >= options_.election_timeout;
    });
    (void)must_pause_writes();  // notices the end of a stall while nothing is applied
    if (index_ == 0) node_.compact_log();
    leave_groups();
    leave_if_slow();
  }
  if (options_.balance_every.count() != 0 && now >= next_balance_) {
    next_balance_ = now + options_.balance_every;
    balance();
  }
}

bool ReactorHost::all_silent() const {
  return std::ranges::all_of(groups_, [](const auto& g) { return g.second->core.is_quiescent(); });
}

void ReactorHost::write_sign(Group& group) {
  constexpr runtime::Instant kPast{INT64_MIN};
  const Core& core = group.core;
  if (!group.announced || !core.is_leader() || core.term() != group.announced_term)
    return group.sign->write(kPast, kPast);
  if (core.is_transferring() && CFS_MUTANT(raft_sign_outlasts_transfer)) return;
  const runtime::Instant now = env_.now();
  const runtime::Instant end = core.lease_end(now);
  group.sign->write(end > now ? end : kPast, core.is_quiescent() ? now + options_.election_timeout : kPast);
}

std::shared_ptr<const LeaderSign> leader_sign(Host& host, ShardId group) {
  return dynamic_cast<NodeHost&>(host).sign_of(group);
}

void ReactorHost::drain(Group& group) {
  if (group.stopped || failed_ || stopping_) return;
  Ready ready = group.core.take(env_.now());
  route(group, std::move(ready.messages));
  if (ready.leadership) leadership_changed(group, *ready.leadership);
  reads_ready(group, ready.reads);
  for (const Ready::Fetch& what : ready.fetches) scope_.spawn(fetch(&group, what));
  for (NodeId peer : ready.snapshots) scope_.spawn(stream_snapshot(&group, peer));
  doubt_if_it_does(group);
  follow_members(group);
  apply_if_needed(group);
  want_write(group);
}

}  // namespace claudefs::raft
