#include "base/mutant.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"
#include "client/detail/write/write_space.h"

namespace claudefs::client {

void FileSystem::abandon_writers() { state_->purge_guard.abandon_writers(); }

Task<Result<void>> FileSystem::release(HandleId handle) {
  State& state = *state_;
  if (holds_share(state, handle)) co_await release_share(state, handle);
  Handle* const found = co_await state.files.find_handle(handle);
  const FilePtr file = found->file;
  const bool is_writer = found->flags.write;
  state.purge_guard.begin_close(file->id());
  found->unlocking.insert(found->lock_owners.begin(), found->lock_owners.end());
  co_await release_locks(&state.session, file, take_lock_owners(handle, *found));
  // At the last use of an unlinked file: nobody will ever read the bytes that are not written yet.
  const bool last = file->handles == 1 && file->is_lost_at_close();
  const bool pointless = last || CFS_MUTANT(client_close_without_flush);
  if (!pointless && !flush_behind_if_reserved(state, file))
    (void)co_await state.write_back.flush(file).result();
  if (file->handles == 1 && file->quota.may_be_there) co_await state.write_back.release_quota(file);
  Result<void> failure = state.files.take_failure(handle);
  if (!failure && is_writer && !is_retryable(failure.error().code))
    state.files.keep_for_fsync(file->id(), failure.error());
  state.files.remove_handle(handle);
  state.purge_guard.end_close(file->id());
  state.slices.after_close(file->id());
  co_return failure;
}

}  // namespace claudefs::client
