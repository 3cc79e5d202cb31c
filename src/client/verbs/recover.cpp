// The verbs of crash recovery: docs/architecture/crash-recovery.md.
#include "client/detail/state.h"

namespace claudefs::client {

bool FileSystem::is_recovering() const { return state_->recovery.is_under_way(); }

bool FileSystem::is_refused() const { return state_->session.refusal().has_value(); }

// On the file system's scope, because its caller may end first.
Task<void> FileSystem::recover() {
  const auto done = std::make_shared<runtime::Event>(state_->env.executor());
  state_->scope.spawn(runtime::set_after(state_->recovery.run(), done));
  co_await done->wait();
}

void FileSystem::commit_records() { state_->recorder.commit(); }

std::optional<EarlierCall> FileSystem::earlier_call(CallId call) {
  const SavedResult* const result = state_->recovery.result_of(call);
  if (result == nullptr) return std::nullopt;
  EarlierCall out{.error = result->code};
  if (meta::makes_inode(result->kind))
    if (const auto made = wire::decode<meta::InodeReply>(result->reply)) out.created_as = made->inode.uid;
  return out;
}

void FileSystem::fail_call(CallId call, Errc error) {
  if (state_->recorder && !CFS_MUTANT(recovery_hides_error))
    state_->recorder.set(RecordKind::result, call.value, wire::encode(SavedResult{call, 0, error}));
}

void FileSystem::end_call(CallId call) {
  const HandleId unused = state_->recovery.end_call(call);
  if (unused == HandleId{} || !state_->scope.accepting()) return;
  if (state_->directories.handles.contains(unused)) return release_directory(unused);
  state_->scope.spawn([](FileSystem* files, HandleId handle) -> Task<void> {
    (void)co_await files->release(handle);
  }(this, unused));
}

HandleId State::open_handle(const Inode& inode, OpenFlags flags) {
  const HandleId earlier = recovery.take_handle(flags.call, inode.id);
  if (earlier == HandleId{}) return files.add_handle(inode, std::move(flags));
  (void)files.present(inode);
  return earlier;
}

void State::pin_snapshot_id(InodeId id) {
  snapshot_ids.pin(id);
  if (!recorder || recorder.has(RecordKind::snapshot_id, id.value)) return;
  if (const std::optional<SnapshotInode> inode = snapshot_ids.find(id))
    recorder.set(RecordKind::snapshot_id, id.value, wire::encode(SavedSnapshotId{id, *inode}));
}

void State::note_removed(const Inode& directory) {
  if (directory.type != FileType::directory) return;
  recorder.erase(RecordKind::removed_directory, directories.note_removed(directory).value);
  if (recorder) recorder.set(RecordKind::removed_directory, directory.id.value, wire::encode(directory));
}

}  // namespace claudefs::client
