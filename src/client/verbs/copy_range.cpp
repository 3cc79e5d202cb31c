#include "base/log.h"
#include "base/mutant.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"
#include "client/detail/write/chunk_pins.h"

namespace claudefs::client {

namespace {

constexpr u64 kPiece = 1_MiB;  // how much to copy at a time through this client's buffers
constexpr u64 kSmallSource = 64_KiB;
constexpr u32 kExtentsPerCopy = 128;  // at most 1 MiB of content if all are inline

// The part of `extent` in [begin, end), moved from `from` to `to`.
meta::Extent moved_part(const meta::Extent& extent, u64 begin, u64 end, u64 from, u64 to) {
  const u64 first = std::max(begin, extent.offset);
  const u64 last = std::min(end, extent.offset + extent.length);
  const u64 skip = first - extent.offset;
  meta::Extent part{first - from + to, last - first, extent.content};
  if (auto* data = std::get_if<meta::InlineData>(&part.content))
    data->bytes = data->bytes.slice(skip, part.length);
  else
    std::get<meta::ChunkRef>(part.content).offset_in_chunk += static_cast<u32>(skip);
  return part;
}

// For a commit that was answered here and has outlived its pins. If the chunks are gone, the session ends:
// then programs hear of the loss, and no later change becomes durable without this one.
Task<Result<Buffer>> pin_again(State* state, SessionId session, meta::TimedWrite commit) {
  const std::optional<meta::Hlc> until = co_await pin_chunks(&state->session, commit.extents);
  if (!until) {
    log::error("client", "a copy is lost: its source went away during an outage",
               {log::kv("inode", commit.inode)});
    co_await state->session.renew(session);
    co_return fail(lost_with_session());
  }
  if (!CFS_MUTANT(client_copy_keeps_old_pins)) commit.valid_until = *until;
  co_return wire::encode(commit);
}

// One commit that makes the target refer, from `to` on, to the content of [from, end) of the source. Returns
// how far it came in the source, or 0 if the chunks cannot be referred to now.
Task<Result<u64>> refer(State& state, FilePtr source, FilePtr target, u64 from, u64 end, u64 to,
                        HandleId handle) {
  meta::GetExtents get;
  get.inode = source->id();
  get.offset = from;
  get.length = end - from;
  get.extents_max = kExtentsPerCopy;
  const meta::GetExtentsReply got = co_await state.session.ask(source->id().shard(), std::move(get));
  if (got.truncated) end = got.extents.back().offset + got.extents.back().length;
  meta::TimedWrite commit;
  commit.inode = target->id();
  commit.writer = state.files.writer_of(handle);
  commit.is_awaited = true;
  for (const meta::Extent& extent : got.extents)
    commit.extents.push_back(moved_part(extent, from, end, from, to));
  const std::optional<meta::Hlc> until = co_await pin_chunks(&state.session, commit.extents);
  if (!until) co_return u64{0};
  if (*until != kPinnedForever) commit.valid_until = *until;
  meta::CommitWrite::Range range;
  range.offset = to;
  range.length = end - from;
  commit.punch.push_back(range);
  commit.size_at_least = to + range.length;
  commit.modified = commit.changed = state.session.stamp();
  StoreAgain again;
  if (*until != kPinnedForever)
    again = {.run = std::bind_front(pin_again, &state, state.session.id(), commit), .is_copy = true};
  again.precondition = state.files.may_change(handle);
  const u64 before = target->attributes.data_version;
  meta::InodeReply reply;
  {
    const LeaseCache::OwnChange change(state.leases, target->id());
    reply = co_await state.session.command(target->id().shard(), std::move(commit), false, std::move(again));
  }
  state.files.note_own_change(reply.inode, before);
  co_return end;
}

Task<Result<u64>> copy_references(State& state, FilePtr source, FilePtr target, CopyRequest request) {
  co_await state.write_back.flush(source);
  co_await state.reader.ensure_current(source);
  const LeaseCache::Use use = co_await state.write_leases.get(target->id());
  auto lock = co_await state.write_back.lock_for_change(target);
  co_await state.write_back.flush_locked(target);
  const u64 size = state.files.visible(*source).size;
  if (request.from_offset >= size) co_return u64{0};
  const u64 end = request.from_offset + std::min(request.length, size - request.from_offset);
  u64 at = request.from_offset;
  while (at < end) {
    const u64 reached = co_await refer(state, source, target, at, end,
                                       request.to_offset + (at - request.from_offset), request.to);
    if (reached == 0) break;
    at = reached;
  }
  co_return at - request.from_offset;
}

}  // namespace

Task<Result<u64>> FileSystem::copy_range(CopyRequest request) {
  State& state = *state_;
  Handle* const from = co_await state.files.find_handle(request.from);
  Handle* const to = co_await state.files.find_handle(request.to);
  if (!to->flags.write)
    co_return fail(Errc::not_permitted, "copy_file_range: the target is open for reading only");
  if (request.to_offset > meta::kFileSizeMax || request.length > meta::kFileSizeMax - request.to_offset)
    co_return fail(Errc::file_too_big, "copy_file_range: beyond the largest file");
  const FilePtr source = from->file;
  const FilePtr target = to->file;
  const bool keep_access_time = from->flags.keep_access_time;
  co_await check_write_share(state, target->id(), request.to);
  // References cost a commit for their pins, which the bytes of a small file do not where its close need not
  // wait.
  const bool by_bytes =
      state.session.names() == NameSync::fast && state.files.visible(*source).size <= kSmallSource;
  u64 copied = 0;
  if (!by_bytes) copied = co_await copy_references(state, source, target, request);
  if (!keep_access_time) state.read_times.note(source->attributes);
  // The index does not know chunks that are very new. Read and write their bytes instead.
  while (copied < request.length) {
    const u64 piece = std::min(kPiece, request.length - copied);
    const ReadResult got = co_await read(request.from, request.from_offset + copied, piece);
    if (got.pieces.empty()) break;
    for (const Buffer& part : got.pieces) {
      co_await write(request.to, request.to_offset + copied, part);
      copied += part.size();
    }
  }
  co_return copied;
}

}  // namespace claudefs::client
