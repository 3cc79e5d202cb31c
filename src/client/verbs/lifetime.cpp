#include "client/detail/session/idle_shards.h"
#include "client/detail/state.h"

namespace claudefs::client {

FileSystem::FileSystem(std::unique_ptr<State> state) : state_(std::move(state)) {}
FileSystem::~FileSystem() = default;

std::unique_ptr<FileSystem> FileSystem::create(Parts parts, Options options) {
  return std::unique_ptr<FileSystem>(
      new FileSystem(std::make_unique<State>(std::move(parts), std::move(options))));
}

Task<Result<void>> FileSystem::start() {
  State& state = *state_;
  if (!state.lease_session.has_connection())
    co_return fail(Errc::invalid_argument, "FileSystem::Parts needs rpc and pushes; ClusterMount has both");
  state.scope.spawn(state.session.watch_outage());
  if (state.recorder &&
      (!state.recorder.store().found(RecordKind::session).empty() || state.recorder.store().is_damaged()))
    co_return co_await state.recovery.begin().result();
  co_await state.session.open();
  state.start_background_work();
  co_await state.lease_session.first_answer();
  co_return Result<void>();
}

void State::start_background_work() {
  scope.spawn(purge_guard.tell_all_now_and_then());
  scope.spawn(read_times.tell_now_and_then(&files));
  scope.spawn(lease_session.keep_alive());
  scope.spawn(detach_idle_shards(this));
}

Task<Result<void>> FileSystem::stop() {
  state_->lender.end();
  Result<void> synced = co_await sync_all().result();
  state_->stopping.set();
  state_->lender.end();  // wakes its task
  state_->scope.stop_accepting();
  state_->leaders.hurry();
  co_await state_->scope.join();
  // Leave last: any request after that would find that the session has expired.
  co_await state_->lease_session.leave(state_->session.id());
  co_return synced;
}

void FileSystem::set_patience(runtime::Duration patience) { state_->options.patience = patience; }
const Options& FileSystem::options() const { return state_->options; }
qos::Gate& FileSystem::gate() { return state_->gate; }
u64 FileSystem::dirty_bytes() const { return state_->files.dirty_bytes() + state_->replayer.pending_bytes(); }
std::size_t FileSystem::open_files() const { return state_->files.handles().size(); }

void FileSystem::forget(InodeId inode) {
  state_->lender.end_loan(inode);
  if (is_in_snapshot(inode)) state_->snapshot_ids.unpin(inode);
  state_->recorder.erase(RecordKind::snapshot_id, inode.value);
  state_->recorder.erase(RecordKind::removed_directory, inode.value);
  state_->files.seen().forget(inode);
  state_->directories.removed.erase(inode);
  state_->leases.forget(inode);
}

void FileSystem::allow_estimates() { state_->directories.may_estimate = true; }

std::optional<u32> FileSystem::flags_under_lease(InodeId inode) const {
  const Inode* known = state_->leases.own_attributes(inode);
  return known == nullptr ? std::nullopt : std::optional<u32>(known->flags);
}
void FileSystem::set_promises(TakeBack take_back) { state_->promises.set(std::move(take_back)); }
bool FileSystem::promise(InodeId inode) { return state_->promises.make(inode); }
void FileSystem::promise_ended(InodeId inode) { state_->promises.end(inode); }
ChangeCounts FileSystem::changes() const {
  ChangeCounts counts = state_->held.changes();
  counts.durable -= state_->replayer.pending_changes();
  return counts;
}
PrefetchStats FileSystem::prefetch_stats() const { return state_->scans.budget().stats(); }
LeaseStats FileSystem::lease_stats() const {
  const LeaseCounts& counts = state_->leases.counts();
  return {state_->leases.size(), counts.recalls,      counts.answered_here,   counts.sessions_lost,
          counts.last_recalled,  counts.range_writes, counts.returned_in_bulk};
}

}  // namespace claudefs::client
