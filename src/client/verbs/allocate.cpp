#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

// A smaller request is not worth a question to the cluster: its writes will meet the limits.
constexpr u64 kAskForRoomFrom = 64_MiB;

// Changes the file in one commit: frees `punch`, then extends the size to `size_at_least`. Bytes that are
// written meanwhile are committed after it.
Task<Result<void>> change_range(State& state, HandleId handle, FilePtr file,
                                std::optional<meta::CommitWrite::Range> punch,
                                std::optional<u64> size_at_least, CallId call) {
  if (state.recovery.effect_of(call, meta::CommitWrite::kKind) != nullptr) co_return Result<void>();
  const LeaseCache::Use use = co_await state.write_leases.get(file->id());
  auto lock = co_await state.write_back.lock_for_change(file);
  // Appended bytes belong before the new end. Other bytes may stay here, so that a stream remains one.
  if (punch || file->dirty.appended_from() || !file->changes.empty())
    co_await state.write_back.flush_locked(file);
  meta::TimedWrite commit;
  commit.inode = file->id();
  commit.writer = state.files.writer_of(handle);
  if (punch) commit.punch.push_back(*punch);
  commit.size_at_least = size_at_least;
  commit.modified = commit.changed = state.session.stamp();
  const u64 before = file->attributes.data_version;
  meta::InodeReply reply;
  {
    const LeaseCache::OwnChange change(state.leases, file->id());
    const StoreAgain checked{.precondition = state.files.may_change(handle), .call = call};
    reply = co_await state.session.command(file->id().shard(), std::move(commit), false, checked);
  }
  if (punch && CFS_MUTANT(client_hole_swallows_writes)) file->dirty.erase(punch->offset, punch->length);
  // A later write-back must not set the time back.
  file->written_at = std::max(file->written_at, reply.inode.modified);
  state.files.note_own_change(reply.inode, before);
  co_return Result<void>();
}

// Reserves nothing, but refuses what cannot fit even now: programs call fallocate before they write much.
Task<Result<void>> check_room(FileSystem& files, const Inode& inode, u64 bytes) {
  const u64 missing = bytes - std::min(bytes, inode.allocated_bytes);
  if (missing < kAskForRoomFrom) co_return Result<void>();
  const FileSystemUsage usage = co_await files.usage(inode.id);
  if (missing > usage.free_bytes)
    co_return fail(Errc::no_space, fmt::format("fallocate: {} more bytes are asked for, {} are free", missing,
                                               usage.free_bytes));
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> FileSystem::allocate(HandleId handle, AllocateRequest request) {
  State& state = *state_;
  Handle* const found = co_await state.files.find_handle(handle);
  if (!found->flags.write)
    co_return fail(Errc::not_permitted, "fallocate: the handle is open for reading only");
  const FilePtr file = found->file;
  if (request.length == 0) co_return fail(Errc::invalid_argument, "fallocate: nothing to do");
  if (request.offset > meta::kFileSizeMax || request.length > meta::kFileSizeMax - request.offset)
    co_return fail(Errc::file_too_big, "fallocate: beyond the largest file");
  co_await check_write_share(state, file->id(), handle);
  const u64 end = request.offset + request.length;
  std::optional<u64> size;
  if (!request.keep_size) size = end;
  if (request.mode == AllocateMode::punch_hole && !request.keep_size)
    co_return fail(Errc::unsupported, "fallocate: punching a hole keeps the size");
  if (request.mode == AllocateMode::allocate) co_await state.reader.ensure_current(file);
  const Inode before = state.files.visible(*file);
  // Space is not reserved, so a later write can still meet a full cluster. If the size stays, nothing
  // changes.
  if (request.mode == AllocateMode::allocate) co_await check_room(*this, before, request.length);
  if (request.mode != AllocateMode::allocate)
    co_await change_range(state, handle, file, meta::CommitWrite::Range{request.offset, request.length}, size,
                          request.call);
  else if (!request.keep_size && before.size < end)
    co_await change_range(state, handle, file, std::nullopt, size, request.call);
  co_return Result<void>();
}

}  // namespace claudefs::client
