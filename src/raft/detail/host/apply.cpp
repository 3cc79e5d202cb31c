// Applies committed entries to the state machine, in batches, and answers the requests that waited for them.
#include <fmt/format.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "raft/detail/host/reactor_host.h"

namespace claudefs::raft {

namespace {
constexpr std::size_t kApplyBytes = 1_MiB;
constexpr u64 kFollowerWaitsLeast = 5'000, kFollowerWaitsMost = 15'000;  // microseconds
constexpr runtime::Duration kStallPoll = std::chrono::milliseconds(10);
// The log grows during a pause. After this time, the store's own limits block the node instead.
constexpr runtime::Duration kMaxStallPause = std::chrono::seconds(30);
}  // namespace

bool ReactorHost::must_pause_writes() {
  const bool stalled = parts_.is_store_stalled && parts_.is_store_stalled();
  pace_.store_checked(stalled || prepare_hangs_, env_.now());
  if (stalled) slot_.store_stalled_for = pace_.stalled_for(env_.now());
  return stalled && !CFS_MUTANT(raft_host_ignores_stall) && pace_.stalled_for(env_.now()) < kMaxStallPause;
}

void ReactorHost::apply_if_needed(Group& group) {
  if (group.stopped) return;
  if (!group.applying && group.core.applied_index() < group.core.apply_limit()) {
    group.applying = true;
    scope_.spawn(apply(&group));
  }
  announce_if_ready(group);
}

runtime::Task<void> ReactorHost::apply(Group* group) {
  Core& core = group->core;
  // A follower learns of a commit together with the next entry. The leader waits until that entry is written,
  // and nobody waits for the follower's state. Also, many entries cost less together than one by one. The
  // wait varies, so that the followers are not busy at the same moment.
  if (!core.is_leader())
    co_await env_.executor().sleep(
        std::chrono::microseconds(env_.random().between(kFollowerWaitsLeast, kFollowerWaitsMost)));
  while (!stopping_ && !group->stopped && core.applied_index() < core.apply_limit()) {
    if (must_pause_writes()) {
      co_await env_.executor().sleep(kStallPoll);
      continue;
    }
    const LogIndex from{core.applied_index().value + 1};
    const auto is_next = [&](LogIndex last) {
      return core.applied_index().value + 1 == from.value && last <= core.apply_limit();
    };
    std::vector<Entry> entries = core.log().slice(from, core.apply_limit(), kApplyBytes);
    if (entries.empty()) {
      Result<std::vector<Entry>> read =
          co_await read_entries(group->id, from, core.apply_limit(), kApplyBytes).result();
      if (!read) {
        log::error("raft", "a committed entry cannot be read back; the leader sends what it did",
                   {log::kv("group", group->id), log::kv("error", read.error().to_string())});
        CFS_PROBE(raft_host_cannot_apply,
                  "a committed entry cannot be read back: the leader sends what it did");
        core.cannot_apply(env_.now());
        mark(*group);
        break;
      }
      if (!is_next(read->back().index)) continue;  // a snapshot was installed meanwhile
      entries = std::move(*read);
    }
    const std::vector<Committed> batch = known_entries(*group, std::move(entries));
    if (batch.empty()) break;
    group->preparing_since = env_.now();
    co_await group->machine.prepare(batch);
    group->preparing_since.reset();
    if (is_next(batch.back().index)) apply_batch(*group, batch);
    co_await env_.executor().yield();
  }
  group->applying = false;
}

// Stops the replica if it must leave some out.
std::vector<Committed> ReactorHost::known_entries(Group& group, std::vector<Entry> entries) {
  std::vector<Committed> batch;
  batch.reserve(entries.size());
  for (Entry& entry : entries) {
    Buffer command = entry.kind == EntryKind::command ? std::move(entry.data) : Buffer{};
    batch.push_back(Committed{entry.index, entry.term, std::move(command)});
  }
  if (const std::optional<UnknownEntry> unknown = group.machine.first_unknown(batch)) {
    std::erase_if(batch, [&](const Committed& entry) { return entry.index >= unknown->index; });
    stop_replica(group, *unknown);
  }
  return batch;
}

void ReactorHost::apply_batch(Group& group, const std::vector<Committed>& batch) {
  if (CFS_MUTANT(raft_host_applies_twice) && batch.front().index.value % 16 == 0)
    (void)group.machine.apply(batch);
  std::vector<Buffer> replies = group.machine.apply(batch);
  CFS_CHECK(replies.size() == batch.size());
  group.core.applied(batch.back().index);
  for (std::size_t i = 0; i < batch.size(); ++i) {
    auto waiting = group.proposals.find(batch[i].index);
    if (waiting == group.proposals.end()) continue;
    if (waiting->second.term == batch[i].term || CFS_MUTANT(raft_host_answers_lost_proposal)) {
      answer(group, waiting, std::move(replies[i]));
    } else {
      CFS_PROBE(raft_host_proposal_replaced, "another entry is committed where a proposal was");
      answer(group, waiting, fail(Errc::unavailable, "leadership was lost"));
    }
  }
  wake_applied(group);
  announce_if_ready(group);
}

void ReactorHost::stop_replica(Group& group, const UnknownEntry& at) {
  CFS_PROBE(raft_host_replica_stopped, "a replica stops at a command that its release does not know");
  log::error("raft",
             fmt::format("node {} stops its replica of shard {}: it does not know {}; install the release of "
                         "the other nodes here",
                         options_.self, group.id, at.name));
  group.stopped = true;
  if (std::exchange(group.announced, false)) group.machine.on_leadership(false, group.announced_term);
  fail_waiters(group, Error{Errc::unavailable, fmt::format("node {} does not know {} of shard {}",
                                                           options_.self, at.name, group.id)});
}

void ReactorHost::answer(Group& group, std::map<LogIndex, Group::Proposal>::iterator proposal,
                         Result<Buffer> reply) {
  group.proposed_bytes -= proposal->second.bytes;
  proposed_bytes_ -= proposal->second.bytes;
  slot_.proposed_bytes.store(proposed_bytes_, std::memory_order_relaxed);
  proposal->second.reply->set(std::move(reply));
  group.proposals.erase(proposal);
}

void ReactorHost::wake_applied(Group& group) {
  while (!group.to_apply.empty() && group.to_apply.begin()->first <= group.core.applied_index()) {
    auto first = group.to_apply.begin();
    first->second->set(first->first);
    group.to_apply.erase(first);
  }
}

void ReactorHost::leadership_changed(Group& group, const Leadership& now) {
  const bool same_reign = now.leader && group.announced && group.announced_term == now.term;
  if (!same_reign) {
    if (group.announced) group.machine.on_leadership(false, group.announced_term);
    group.announced = false;
    if (!CFS_MUTANT(raft_host_answers_lost_proposal))
      fail_waiters(group, Error{Errc::unavailable, fmt::format("group {}: leadership was lost", group.id)});
  }
  if (now.leader) group.led_since = env_.now();
}

// A leader serves only when everything before its term is applied.
void ReactorHost::announce_if_ready(Group& group) {
  if (group.announced || group.stopped || !group.core.is_leader()) return;
  if (group.core.applied_index() < group.core.term_start()) return;
  group.announced = true;
  group.announced_term = group.core.term();
  group.machine.on_leadership(true, group.announced_term);
}

void ReactorHost::reads_ready(Group& group, const std::vector<Ready::Read>& reads) {
  for (const Ready::Read& read : reads) {
    auto it = group.reads.find(read.id);
    if (it == group.reads.end()) continue;
    Group::Waiter waiter = std::move(it->second);
    group.reads.erase(it);
    if (!read.ok) {
      waiter->set(fail(not_leader(group)));
    } else if (read.index <= group.core.applied_index()) {
      waiter->set(read.index);
    } else {
      group.to_apply.emplace(read.index, std::move(waiter));
    }
  }
}

void ReactorHost::fail_waiters(Group& group, const Error& error) {
  while (!group.proposals.empty()) answer(group, group.proposals.begin(), fail(error));
  for (auto& [id, waiter] : group.reads) waiter->set(fail(error));
  for (auto& [index, waiter] : group.to_apply) waiter->set(fail(error));
  group.reads.clear();
  group.to_apply.clear();
}

// Reads entries from disk for a follower that lags behind those in memory.
runtime::Task<void> ReactorHost::fetch(Group* group, Ready::Fetch what) {
  Result<std::vector<Entry>> entries =
      co_await read_entries(group->id, what.from, group->core.log().persisted(), 1_MiB).result();
  if (!entries) {
    CFS_PROBE(raft_host_cannot_fetch, "an entry for a follower cannot be read back: it gets a snapshot");
    // An entry that cannot be read cannot be sent. But the state machine has its effect, so followers get a
    // snapshot.
    log::error("raft", "an entry cannot be read back; who needs it gets a snapshot",
               {log::kv("group", group->id), log::kv("error", entries.error().to_string())});
    Core& core = group->core;
    const LogIndex upto = std::min({group->machine.durable(), core.applied_index(), core.log().persisted()});
    if (upto >= what.from) core.compact(upto);
    entries = std::vector<Entry>{};
  }
  group->core.fetched(what.peer, std::move(*entries), env_.now());
  mark(*group);
}

}  // namespace claudefs::raft
