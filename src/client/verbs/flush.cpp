#include "base/mutant.h"
#include "client/detail/state.h"
#include "client/detail/write_space.h"

namespace claudefs::client {
namespace {

Task<Result<void>> write_back(State& state, HandleId handle, FlushMode mode) {
  if (CFS_MUTANT(client_fsync_returns_early,
                 "client: fsync and flush return before the bytes are written back"))
    co_return Result<void>();
  const FilePtr file = co_await state.files.file_of(handle);
  const Result<void> flushed = co_await state.write_back.flush(file, mode).result();
  // This also reports an earlier write-back that failed in the background.
  Result<void> failure = state.files.take_failure(handle);
  if (!failure) co_return failure;
  co_return flushed;
}

}  // namespace

Task<Result<void>> FileSystem::flush(HandleId handle) {
  const FilePtr file = co_await state_->files.file_of(handle);
  // A temporary file is most likely gone after this close, and its bytes with it.
  if (file->is_lost_at_close() || flush_behind_if_reserved(*state_, file))
    co_return state_->files.take_failure(handle);
  co_return co_await write_back(*state_, handle, FlushMode::everything).result();
}

Task<Result<void>> FileSystem::fsync(HandleId handle) {
  co_await write_back(*state_, handle, FlushMode::awaited);
  const FilePtr file = co_await state_->files.file_of(handle);
  const Result<void> flushed = co_await state_->held.flush(file->id()).result();
  Result<void> failure = state_->files.take_failure(handle);
  if (!failure) co_return failure;
  co_return flushed;
}

Task<Result<void>> FileSystem::sync_all() {
  std::vector<FilePtr> dirty;
  for (const auto& [inode, file] : state_->files.all())
    if (file->is_dirty()) dirty.push_back(file);
  std::vector<Task<Result<void>>> flushes;
  for (const FilePtr& file : dirty) flushes.push_back(state_->write_back.flush(file));
  std::vector<Result<void>> results = co_await runtime::join_all(state_->env.executor(), std::move(flushes));
  for (const FilePtr& file : dirty) state_->files.drop_if_idle(file);
  results.push_back(co_await state_->held.sync().result());
  for (Result<void>& result : results)
    if (!result) co_return fail(std::move(result.error()));
  co_return Result<void>();
}

}  // namespace claudefs::client
