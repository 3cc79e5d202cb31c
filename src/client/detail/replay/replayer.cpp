#include "client/detail/replay/replayer.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/replay/replay_requests.h"
#include "client/detail/replay/request_kinds.h"
#include "client/detail/replay/reroute.h"
#include "meta/replay.h"

namespace claudefs::client {
namespace {

constexpr std::size_t kReplayBatchMax = 128;  // each change brings up to three preconditions
static_assert(4 * kReplayBatchMax <= meta::kStepsMost);
// Stored at once while other clients wait for the leases. No batch is then repeated to find a conflict.
constexpr u64 kLeasedBatchBytes = 32 << 20;

std::vector<u64> requests_in_doubt(const Pending& pending, ShardId shard) {
  std::set<u64> out;
  for (const PendingChange& change : pending.changes)
    if (change.in_doubt.shard == shard) out.insert(change.in_doubt.sequence);
  for (const auto& [file, buffer] : pending.buffers)
    if (file.shard() == shard) out.insert(buffer.request.sequence);
  out.erase(0);
  return {out.begin(), out.end()};
}

// Nothing is lost if another client has removed the same name, or the file whose lock is released.
bool is_obsolete(const PendingChange& change, Errc verdict) {
  const bool removes = change.kind() == meta::Unlink::kKind || change.kind() == meta::RemoveDirectory::kKind;
  return (removes && verdict == Errc::not_found) || is_unlock(change.kind(), change.body());
}

// Without the number of the step, which a shard puts first.
std::string conflict_reason(const Error& error) {
  const std::size_t end = error.text.starts_with("step ") ? error.text.find("): ") : std::string::npos;
  const std::string text = end == std::string::npos ? error.text : error.text.substr(end + 3);
  if (!text.empty()) return text;
  if (error.code == Errc::not_empty) return "another client put something into the directory";
  if (error.code == Errc::not_found) return "another client removed or moved it";
  if (error.code == Errc::would_loop) return "another client moved the destination into this directory";
  return std::string(name_of(error.code));
}

}  // namespace

void Replayer::start(Expired expired) {
  const bool is_first = run_ == nullptr;
  if (is_first) {
    record();  // erases what the last replay has left
    run_.reset(new Run{.paths = ReplayPaths(session_, names_)});
  }
  // This process may not have heard yet where its predecessor had attached.
  if (run_->is_inherited) {
    std::set<ShardId> shards = run_->shards;
    shards.insert(expired.shards.begin(), expired.shards.end());
    expired.shards.assign(shards.begin(), shards.end());
  }
  add(std::move(expired));
  if (is_first) common_.scope.spawn(run());
}

void Replayer::start(Inherited inherited) {
  CFS_CHECK(run_ == nullptr);
  run_.reset(new Run{.paths = ReplayPaths(session_, names_), .is_inherited = true});
  run_->log.restore(inherited.files, std::move(inherited.changes));
  run_->changes = run_->log.changes().size();
  for (const PendingChange& change : run_->log.changes()) run_->shards.insert(change.shard);
  add(std::move(inherited.left));
  for (const SavedReplay::Session& saved : inherited.replay.sessions) {
    Expired& each = saved.id == SessionId{} ? run_->expired.front() : run_->expired.emplace_back();
    each.session = saved.id;
    each.shards = saved.shards;
    each.locked = saved.locked;
    each.unlinked = saved.unlinked;
    each.mapped = saved.mapped;
    each.removed.insert(saved.removed.begin(), saved.removed.end());
    for (const auto& [inode, name] : saved.names) each.names.try_emplace(inode, name.directory, name.name);
  }
  common_.scope.spawn(run());
}

Task<void> Replayer::hurry(InodeId inode) {
  while (run_ != nullptr && (!has_leases() || !run_->has_log || run_->log.has_change_of(inode))) {
    run_->recalled.insert(inode);
    co_await advanced_.wait();
  }
  if (run_ != nullptr) run_->recalled.erase(inode);
}

void Replayer::record() {
  Recorder& recorder = common_.recorder;
  if (!recorder) return;
  if (run_ == nullptr) {
    recorder.erase(RecordKind::replay, 0);
    recorder.erase_below(RecordKind::replay_file, UINT64_MAX);
    return recorder.erase_below(RecordKind::replay_step, UINT64_MAX);
  }
  if (std::exchange(run_->recorded, run_->expired.size()) != run_->expired.size()) record_sessions();
  run_->log.record(recorder, run_->keeping);
}

void Replayer::record_sessions() {
  SavedReplay saved;
  for (const Expired& each : run_->expired) {
    saved.sessions.push_back({each.session,
                              each.shards,
                              each.locked,
                              each.unlinked,
                              each.mapped,
                              {each.removed.begin(), each.removed.end()}});
    for (const auto& [inode, name] : each.names)
      saved.sessions.back().names[inode] = {name.first, name.second};
  }
  common_.recorder.set(RecordKind::replay, 0, wire::encode(saved));
}

// True while no session has expired: the changes are those of a dead process, whose leases last.
bool Replayer::has_leases() const { return run_->is_inherited && run_->expired.size() == 1; }

// A range lease covers only plain commits: for a batch, the leader would recall it and wait for this replay.
// The first release knows no batches.
bool Replayer::goes_alone(const PendingChange& change) const {
  if (CFS_MUTANT(recovery_batches_range_writes)) return false;
  return has_leases() && (session_.level() < 2 || run_->log.writes_records(change));
}

std::vector<std::vector<ReplayLog::Precondition>> Replayer::preconditions(std::size_t count) const {
  if (has_leases()) return std::vector<std::vector<ReplayLog::Precondition>>(count);
  return run_->log.preconditions(count);
}

void Replayer::add(Expired expired) {
  for (const PendingChange& change : expired.pending.changes)
    for (const InodeId inode : change.inodes) run_->shards.insert(inode.shard());
  for (const auto& [file, buffer] : expired.pending.buffers) {
    run_->shards.insert(file.shard());
    run_->bytes += buffer.dirty.bytes() + buffer.flushing.bytes();
  }
  for (const InodeId file : expired.locked) run_->shards.insert(file.shard());
  for (const InodeId file : expired.unlinked) run_->shards.insert(file.shard());
  for (const InodeId file : expired.mapped) run_->shards.insert(file.shard());
  run_->changes += expired.pending.changes.size();
  std::vector<ShardId> others;
  for (const ShardId shard : std::exchange(expired.shards, {}))
    (run_->shards.contains(shard) ? expired.shards : others).push_back(shard);
  common_.scope.spawn(events_.end_session(expired.session, std::move(others)));
  run_->expired.push_back(std::move(expired));
}

Task<void> Replayer::run() {
  session_.begin_replay();
  const Result<void> done = co_await replay_all();
  const std::unique_ptr<Run> over = std::move(run_);
  if (!done)
    log::error("client", "the replay was cut short; the remaining changes are lost",
               {log::kv("replayed", over->replayed), log::kv("error", done.error().to_string())});
  else if (over->replayed + over->conflicts != 0)
    log::info("client", "the pending changes were replayed",
              {log::kv("replayed", over->replayed), log::kv("conflicts", over->conflicts)});
  if (!done) {
    for (Expired& each : over->expired) {
      over->log.add(std::exchange(each.pending, {}), {});
      each.records.clear();
      for (const InodeId file : each.locked) events_.locks_lost(file);
    }
    for (const PendingChange& change : over->log.changes())
      for (const InodeId inode : change.inodes) events_.conflict(inode, lost_with_session());
  }
  session_.end_replay(done);
  advanced_.notify_all();
  // The suspension keeps unlinked files until the new session has said that they are open.
  (void)co_await common_.stopping.wait_until(common_.env.now() + 2 * common_.options.hold_interval);
  for (const Expired& each : over->expired) co_await events_.end_session(each.session, each.shards);
}

Task<Result<void>> Replayer::replay_all() {
  ReplayLog& log = run_->log;
  const SessionId first_session = session_.id();
  for (std::size_t max = kReplayBatchMax;;) {
    if (run_->is_inherited && !session_.replays() && !session_.is_current(first_session))
      co_return fail(lost_with_session());
    while (run_->resumed < run_->expired.size()) co_await resume(&run_->expired[run_->resumed++]);
    run_->has_log = true;
    advanced_.notify_all();
    if (log.changes().empty()) {
      co_await check_pages();
      if (run_->resumed == run_->expired.size()) co_return Result<void>();
      continue;
    }
    const std::size_t urgent = has_leases() ? log.bring_forward(run_->recalled, common_.recorder) : 0;
    std::size_t count = log.batch_size(urgent == 0 ? max : std::min(max, urgent),
                                       has_leases() ? kLeasedBatchBytes : kReplayBatchBytes);
    for (std::size_t i = 0; i < count; ++i)
      if (goes_alone(log.changes()[i])) count = std::max<std::size_t>(i, 1);
    const std::size_t planned = count;
    Result<void> done = fail(Errc::stale, "another client changed or locked what it depends on");
    if (count != 0) {
      auto step = log.changes().front().basis.request_kind != 0 ? send_request() : send_batch(&count);
      done = co_await std::move(step).result();
    }
    const Errc code = done ? Errc::ok : done.error().code;
    if (code == Errc::cancelled) co_return done;
    if (code == Errc::fenced || code == Errc::conflict) {  // a further session, or pins that have ended
      co_await session_.wait_to_retry(SessionId{}, done.error());
    } else if (done || (count == 1 && is_obsolete(log.changes().front(), code))) {
      CFS_PROBE(client_changes_replayed, "changes of an expired session are applied under the next one");
      log.pop_applied(count);
      run_->replayed += count;
      max = count < planned ? count : std::min(2 * max, kReplayBatchMax);  // the rest was stored in vain
    } else if (count > 1) {
      max = count / 2;  // to find the change that conflicts
    } else if (count == 1 && code == Errc::stale && co_await is_front_purged()) {
      log.pop_applied(1);
    } else if (needs_reroute(log.changes().front(), code)) {
      const auto rerouted = co_await reroute(&session_, log.changes().front()).result();
      if (rerouted) log.replace_front(*rerouted);
      if (!rerouted && rerouted.error().code != Errc::moved) co_await keep_conflict(rerouted.error());
    } else if (code != Errc::stale || !log.split_front()) {
      co_await keep_conflict(done.error());
    }
  }
}

Task<Result<void>> Replayer::resume(Expired* expired) {
  std::vector<Task<Result<meta::ResumeSession::Reply>>> requests;
  for (const ShardId shard : expired->shards)
    requests.push_back(replay_request(
        &session_, shard, meta::ResumeSession{expired->session, requests_in_doubt(expired->pending, shard)}));
  auto replies = co_await runtime::join_all(common_.env.executor(), std::move(requests));
  std::set<InDoubt> applied;
  if (expired->resolve) {
    Resolved resolved = co_await expired->resolve(&expired->pending);
    applied = std::move(resolved.applied);
    run_->log.pop_applied(std::min(resolved.replayed, run_->log.changes().size()));
  }
  std::vector<InodeId> revoked;
  for (std::size_t i = 0; i < replies.size(); ++i) {
    const ShardId shard = expired->shards[i];
    const meta::ResumeSession::Reply reply = co_await std::move(replies[i]);
    for (const u64 sequence : reply.applied) applied.insert({shard, sequence});
    revoked.insert(revoked.end(), reply.revoked.begin(), reply.revoked.end());
    for (const InodeId file : expired->locked)
      if (reply.all_revoked && file.shard() == shard) revoked.push_back(file);
  }
  run_->log.add(std::exchange(expired->pending, {}), applied);
  expired->records.clear();
  run_->paths.learn(expired->names, run_->log.changes());
  for (const InodeId file : revoked) co_await lose_locks(file);
  co_return Result<void>();
}

// Stores to a memory map reach the client only after the replay, as writes of whole pages.
Task<void> Replayer::check_pages() {
  std::set<InodeId> files;
  for (const Expired& each : run_->expired) files.insert(each.mapped.begin(), each.mapped.end());
  std::vector<Task<Result<meta::InodeReply>>> requests;
  for (const InodeId file : files)
    requests.push_back(replay_request(&session_, file.shard(), meta::GetAttributes(file)));
  auto file = files.begin();
  for (const auto& reply : co_await runtime::join_all(common_.env.executor(), std::move(requests))) {
    if (!reply || !run_->log.is_as_expected(reply->inode)) events_.pages_stale(*file);
    ++file;
  }
}

Task<void> Replayer::lose_locks(InodeId file) {
  if (CFS_MUTANT(replay_hides_lost_lock)) co_return;
  if (!run_->lost_locks.insert(file).second) co_return;
  CFS_PROBE(client_lock_revoked, "a returning client finds that another one took its lock");
  run_->log.mark_conflict(file);
  events_.locks_lost(file);
  const std::vector<std::string> path = co_await run_->paths.components_of(file);
  for (const InodeId companion : run_->paths.companions_of(file)) run_->log.mark_conflict(companion);
  log::warn("client", "another client took a lock during the outage; close the file and open it again",
            {log::kv("path", fmt::format("/{}", fmt::join(path, "/")))});
}

Task<Result<void>> Replayer::send_batch(std::size_t* count) {
  const SessionId resumed = session_.id();
  std::vector<Task<Result<meta::Step>>> storing;
  for (std::size_t i = 0; i < *count; ++i)
    storing.push_back(with_stored_content(&session_, run_->log.changes()[i]));
  auto steps = co_await runtime::join_all(common_.env.executor(), std::move(storing));
  if (!session_.is_current(resumed)) co_return fail(Errc::fenced);
  if (const PendingChange& front = run_->log.changes().front(); goes_alone(front)) {
    meta::Step step = co_await std::move(steps.front());
    if (run_->log.writes_records(front)) {
      meta::TimedWrite write = co_await wire::decode<meta::TimedWrite>(step.body);
      write.shared = write.set_aside = true;  // its program was told that the quota has room
      step.body = wire::encode(write);
    }
    co_await session_.send_for_replay(front.shard, step.kind, std::move(step.body), 1);
    co_return Result<void>();
  }
  const auto preconditions = this->preconditions(*count);
  meta::ApplySteps batch;
  for (std::size_t i = 0, bytes = 0; i < *count; ++i) {
    if (bytes >= kReplayBatchBytes) {  // on a full cluster, the content has gone inline
      *count = i;
      break;
    }
    for (const ReplayLog::Precondition& each : preconditions[i]) batch.steps.push_back(each.step);
    meta::Step step = co_await std::move(steps[i]);
    if (step.kind == meta::SetLock::kKind) {
      meta::SetLock lock = co_await wire::decode<meta::SetLock>(step.body);
      lock.lock.session = resumed;
      step.body = wire::encode(lock);
    }
    bytes += step.body.size();
    batch.steps.push_back(std::move(step));
  }
  co_await session_.send_for_replay(run_->log.changes().front().shard, batch.kKind, wire::encode(batch),
                                    *count);
  co_return Result<void>();
}

// The servers plan it anew. Its preconditions are in several shards, so they are checked just before.
Task<Result<void>> Replayer::send_request() {
  const PendingChange& change = run_->log.changes().front();
  const auto preconditions = this->preconditions(1);
  for (const ReplayLog::Precondition& each : preconditions.front()) {
    const meta::ApplySteps check{{each.step}};
    co_await session_.send_for_replay(each.shard, check.kKind, wire::encode(check));
  }
  co_await session_.send_for_replay(change.shard, change.kind(), change.body(), 1);
  co_return Result<void>();
}

// As OpenFile::is_purged(). Here `stale` can also mean that another client wrote, so this asks for the inode.
Task<bool> Replayer::is_front_purged() {
  const PendingChange& change = run_->log.changes().front();
  const InodeId file = change.inodes.front();
  const auto has_removed = [file](const Expired& each) { return each.removed.contains(file); };
  if (change.kind() != meta::CommitWrite::kKind || std::ranges::none_of(run_->expired, has_removed))
    co_return false;
  const auto found = co_await replay_request(&session_, file.shard(), meta::GetAttributes(file)).result();
  co_return !found && found.error().code == Errc::stale;
}

Task<Result<void>> Replayer::keep_conflict(Error why) {
  const PendingChange change = run_->log.changes().front();
  Caller owner = run_->log.owner_of(change);
  // The log knows only the owners of files. For a directory that was to be moved or removed, ask the servers.
  if (const InodeId target = change.basis.targets[0]; owner.uid == 0 && target != InodeId{})
    if (const auto found =
            co_await replay_request(&session_, target.shard(), meta::GetAttributes(target)).result())
      owner = FileBasis::of(found->inode).owner;
  owner = session_.known_as(owner);
  record();
  run_->keeping = run_->log.changes().front().record;
  run_->log.pop_conflict();
  if (change.kind() == meta::SetLock::kKind) {
    run_->keeping = 0;
    co_await lose_locks(change.inodes.front());
    co_return Result<void>();
  }
  if (CFS_MUTANT(replay_drops_conflicts)) co_return Result<void>();
  CFS_PROBE(client_conflict_kept, "a change that cannot be replayed goes to a recovery directory");
  ++run_->conflicts;
  const std::string line = co_await run_->paths.describe(change) + ": " + conflict_reason(why);
  Result<void> kept;
  std::string place;
  for (int attempt = 0; attempt < 2; ++attempt) {
    RecoveryDirectory& recovery =
        run_->recovery.try_emplace(owner.uid, session_, run_->paths, owner).first->second;
    kept = co_await recovery.keep(change, line).result();
    place = "/" + recovery.name();
    if (kept || !recovery.is_broken()) break;
    run_->recovery.erase(owner.uid);
  }
  if (kept)
    log::error("client", "a change conflicts with another client's, and is kept for recovery",
               {log::kv("change", line), log::kv("directory", place)});
  else
    log::error("client", "a change can neither be replayed nor kept for recovery",
               {log::kv("change", line), log::kv("error", kept.error().to_string())});
  run_->keeping = 0;
  if (!kept) run_->lost_change = line;
  const Error error = run_->lost_change.empty()
                          ? kept_for_recovery(place)
                          : Error{Errc::io_error, "a change is lost: " + run_->lost_change};
  for (const InodeId inode : change.inodes) events_.conflict(inode, error);
  const InodeId parent = run_->paths.parent_of(change.inodes.front());
  if (!changes_names(change.kind()) && parent != InodeId{}) events_.conflict(parent, error);
  co_return kept || kept.error().code != Errc::cancelled ? Result<void>() : kept;
}

}  // namespace claudefs::client
