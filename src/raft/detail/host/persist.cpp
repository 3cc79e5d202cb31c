// All that the groups of a reactor must make durable goes into one write, and what comes meanwhile waits
// for the next. Messages that promise it are sent only afterwards.
#include <utility>

#include <fmt/format.h>

#include "base/mutant.h"
#include "base/probe.h"
#include "raft/detail/host/node_host.h"

namespace claudefs::raft {

void ReactorHost::want_write(Group& group) {
  if (!group.core.wants_persist() || group.wants_write) return;
  if (!group.core.must_write()) {
    Persist batch = group.core.take_persist();
    group.core.persisted();
    return route(group, std::move(batch.messages));
  }
  group.wants_write = true;
  to_write_.push_back(&group);
  write_work_.notify_one();
}

runtime::Task<void> ReactorHost::run_persist() {
  while (!stopping_ && !failed_) {
    if (to_write_.empty()) {
      co_await write_work_.wait();
      continue;
    }
    std::vector<ToWrite> writes = take_writes();
    std::vector<GroupRecord> records;
    for (ToWrite& one : writes) {
      if (one.batch.nothing_to_write()) continue;
      records.push_back(
          GroupRecord{one.group->id, one.batch.hard_state, one.batch.start, std::move(one.batch.entries)});
      if (CFS_MUTANT(raft_host_hard_state_not_written)) records.back().hard_state.reset();
    }
    const runtime::Instant began = env_.now();
    pace_.write_began(began);
    Result<void> written;
    if (!records.empty()) written = co_await node_.writer().write(&env_.executor(), std::move(records));
    if (!written) {
      node_.disk_failed(written.error());
      co_return leave_all(written.error());
    }
    pace_.write_ended(env_.now());
    for (ToWrite& one : writes) {
      for (const runtime::SpanLink& span : one.traced) span.add_child("disk write", began);
      one.group->core.persisted();
      route(*one.group, std::move(one.batch.messages));
      mark(*one.group);
    }
    flush_peers();
  }
}

std::vector<ReactorHost::ToWrite> ReactorHost::take_writes() {
  std::vector<Group*> groups;
  groups.swap(to_write_);
  std::vector<ToWrite> writes;
  for (Group* group : groups) {
    group->wants_write = false;
    writes.push_back(ToWrite{group, group->core.take_persist(), std::exchange(group->traced, {})});
  }
  return writes;
}

// The main reactor reads each record, and this one decrypts and decodes it.
runtime::Task<Result<std::vector<Entry>>> ReactorHost::read_entries(ShardId id, LogIndex from, LogIndex to,
                                                                    std::size_t bytes_max) {
  std::vector<Entry> out;
  std::size_t bytes = 0;
  while (from <= to && bytes < bytes_max) {
    Question<RaftLog::Stored> read = [id, from](ReactorHost& main) {
      return main.node_.writer().log().read(id, from);
    };
    const RaftLog::Stored stored = co_await ask(0, std::move(read));
    if (stored.last < from) break;
    const LogIndex before = from, last = std::min(to, stored.last);
    LogBatch batch = co_await node_.writer().decode(stored.record);
    for (GroupRecord& record : batch.groups) {
      if (record.group != id) continue;
      for (Entry& entry : record.entries) {
        if (entry.index != from || entry.index > last || (bytes > 0 && bytes >= bytes_max)) continue;
        bytes += entry.bytes();
        out.push_back(std::move(entry));
        ++from;
      }
    }
    if (before == from) break;
  }
  if (out.empty())
    co_return fail(Errc::not_found, fmt::format("raft log: group {} has no entry {}", id, from));
  co_return std::move(out);
}

void ReactorHost::leave_all(const Error& error) {
  if (stopping_ || failed_) return;
  CFS_PROBE(raft_host_log_failed, "the disk failed: the node leaves its groups");
  failed_ = true;
  for (auto& [id, group] : groups_) {
    if (std::exchange(group->announced, false)) group->machine.on_leadership(false, group->announced_term);
    fail_waiters(*group, Error{Errc::unavailable, "the disk of this node failed: " + error.text});
  }
}

// The end of what may be removed without making a follower's snapshot useless. Otherwise a large, busy group
// would need another snapshot after each one.
LogIndex ReactorHost::spare_for_catch_up(Group& group, LogIndex upto, bool may_grow) {
  const Core& core = group.core;
  std::erase_if(group.catching_up, [&](const auto& follower) {
    const auto& [peer, snapshot] = follower;
    if (!core.configuration().is_member(peer)) return true;
    // A broken transfer ends the entry by itself, so only a follower that has the snapshot is given up here.
    const bool is_installed = core.match_of(peer) >= snapshot;
    return !core.is_leader() || core.log().start() > std::max(snapshot, core.match_of(peer)) ||
           (is_installed && (core.match_of(peer) >= core.commit() || !core.is_active(peer, env_.now())));
  });
  if (!may_grow) return upto;
  for (const auto& [peer, snapshot] : group.catching_up)
    upto = std::min(upto, std::max(snapshot, core.match_of(peer)));
  return upto;
}

void ReactorHost::compact_groups(const std::map<ShardId, LogIndex>& limits, bool may_grow) {
  for (const auto& [id, limit] : limits) {
    Group* const group = find(id);
    if (group == nullptr || group->stopped || group->core.needs_snapshot() || !is_running()) continue;
    Core& core = group->core;
    const LogIndex durable = std::min(group->machine.durable(), core.applied_index());
    const LogIndex upto =
        spare_for_catch_up(*group, std::min({limit, durable, core.log().persisted()}), may_grow);
    if (upto <= core.log().start()) continue;
    core.compact(upto);
    mark(*group);
  }
}

}  // namespace claudefs::raft
