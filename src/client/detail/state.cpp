#include "client/detail/state.h"

#include "base/log.h"
#include "client/detail/files/lock_callbacks.h"

namespace claudefs::client {

State::State(FileSystem::Parts parts, Options given)
    : env(parts.env),
      rpc(parts.rpc),
      options(std::move(given)),
      stopping(env.executor()),
      lender(env, *this, std::move(parts.links)),
      common{env, options, stopping, scope, &lender, recorder, cache},
      lease_clock(env.executor()),
      leaders(env),
      leases(common, lease_clock, leaders,
             [this](InodeId inode) { return files.find(inode) != nullptr || held.needs(inode); }),
      session(common, parts.router, std::move(parts.make_chunk_io), leases, leaders,
              {[this](SessionId expired) { session_ended(expired); }, [this] { volume_ended(); }}),
      allowances(common, session, leaders),
      held(common, session, leases, leaders, allowances, scans),
      names(common, session, leases, fragments),
      listings(leases),
      read_times(common, session, leases),
      files(common, session, leases, leaders, held, read_times),
      purge_guard(common, session, files, leases),
      promises(common, session, leases, leaders),
      write_leases(common, session, files, leases, lease_clock, leaders, promises),
      reader(common, session, files, leases, write_leases),
      gate(env, parts.router, nullptr),
      prefetch(common, scans, session, leases, files, held, reader, listings, names, gate),
      write_back(common, session, files, leases, leaders, write_leases, held, allowances),
      lock_waiters(common, parts.pushes, session),
      lease_session(common, parts.rpc, parts.pushes, session, leases, lease_clock, leaders, files, inherited,
                    lock_waiters),
      recalls(common, parts.pushes, session, leases, lease_clock, files, purge_guard, write_leases,
              write_back, held, promises, inherited, slices),
      replayer(
          common, session, names,
          {std::bind_front(&State::report_conflict, this), std::bind_front(&State::report_lost_locks, this),
           [this](InodeId inode) { caching.reject_changes(inode); },
           [this](SessionId ended, std::vector<ShardId> shards) {
             return lease_session.leave(ended, std::move(shards));
           }}),
      scope(env.executor()) {
  held.set_lock_listener([this](const meta::SetLock& done) {
    if (const FilePtr file = files.find(done.inode)) file->locks.local_waiters.changed.notify_all();
    slices.after_lock(done);
  });
  if (parts.pushes == nullptr) return;
  gate.listen(*parts.pushes);
  add_lock_callbacks(*this, *parts.pushes);
  parts.pushes->add(meta::WriteThrough::kMethod, std::bind_front(&State::on_write_through, this));
}

void State::start_replay(SessionId expired) {
  Replayer::Expired left{
      .session = expired, .shards = leaders.attached(), .records = recorder.take_pending()};
  left.pending = held.take_all(left.records);
  files.take_buffers(expired, left.pending);
  for (const auto& [number, handle] : files.handles()) {
    if (!handle.lock_owners.empty()) left.locked.push_back(handle.file->id());
    if (handle.file->unlinked || !handle.file->removal.expired()) left.unlinked.push_back(handle.file->id());
    if (handle.flags.write && cache->has_content(handle.file->id())) left.mapped.push_back(handle.file->id());
  }
  for (const auto& [inode, file] : files.all()) {
    // This process may not have heard yet where its predecessor had attached.
    if (recovery.is_under_way() && file->handles != 0 && std::ranges::count(left.shards, inode.shard()) == 0)
      left.shards.push_back(inode.shard());
    if (file->name) left.names[inode] = names.last_link_of(inode).value_or(*file->name);
    if (file->is_closed_and_unlinked() || (file->handles == 0 && !file->removal.expired()))
      left.removed.insert(inode);
  }
  files.seen().forget_all();
  drop_leases();
  replayer.start(std::move(left));
  purge_guard.tell_all();
}

void State::report_conflict(InodeId inode, const Error& error) {
  const FilePtr file = files.find(inode);
  if (file != nullptr) files.fail_file(*file, error);
  held.note_failure(inode, error);
  if (file != nullptr && file->handles != 0) held.loss_is_known(inode);
  files.seen().forget(inode);
  for (auto& [number, handle] : files.handles()) handle.conflicted |= handle.file == file;
  if (file != nullptr) recorder.all_handles_changed();
}

void State::report_lost_locks(InodeId file) {
  recorder.all_handles_changed();
  for (auto& [number, handle] : files.handles()) handle.locks_lost |= handle.file->id() == file;
  const FilePtr locked = files.find(file);
  if (locked == nullptr || locked->handles == 0 || !locked->name) return;
  held.block_companions(file, *locked->name);
  for (auto& [number, handle] : files.handles())
    handle.conflicted |= handle.file->name && is_companion(*handle.file->name, *locked->name);
}

FilePtr State::distrust_pages(FilePtr file) {
  ++file->dropping_pages;
  recorder.file_changed(file->id());
  return file;
}

// Only a replay makes recovery directories, so the dirty pages cost another session.
Task<void> State::drop_stale_pages(FilePtr file) {
  co_await cache->drop_content(file->id());
  --file->dropping_pages;
  recorder.file_changed(file->id());
  if (!file->stale_pages.empty()) (void)co_await session.wait_to_retry(session.id(), session.expired_error());
  files.drop_if_idle(file);
}

void State::session_ended(SessionId expired) {
  lender.end_all_loans();
  if (session.replays()) return start_replay(expired);
  const std::vector<InodeId> lost = held.drop_all();
  lose(lost);
  if (!lost.empty()) held.note_loss(lost_with_session());
  files.drop_what_is_not_committed();
  files.seen().forget_all();
  scope.spawn(lease_session.leave(expired));
  drop_leases();
  purge_guard.tell_all();
}

void State::volume_ended() {
  lender.end_all_loans();
  lose(held.drop_all());
  files.drop_what_is_not_committed();
  known_usage.reset();
  files.seen().forget_all();
  drop_leases();
}

// The next fsync of each of these files fails.
void State::lose(const std::vector<InodeId>& inodes) {
  if (inodes.empty()) return;
  log::warn("client", "the last changes of names and files are lost with their session",
            {log::kv("inodes", inodes.size())});
  for (const InodeId inode : inodes)
    if (const FilePtr file = files.find(inode)) files.fail_file(*file, lost_with_session());
}

void State::drop_leases() {
  leaders.forget_all();  // first, so that no lease is trusted any more
  leases.drop_all();
  lease_session.session_ended();
}

}  // namespace claudefs::client
