#include "base/mutant.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"
#include "client/detail/write/write_space.h"
#include "meta/acl.h"
#include "meta/retention.h"

namespace claudefs::client {
namespace {

struct Turn {
  LeaseCache::Use use;
  // No other client writes these bytes now, and the quota, if there is one, has set aside room for them.
  bool may_buffer = true;
  bool by_range = false;
};
struct WriteNeeds {
  meta::ByteRange range;
  bool past_cache = false;
  std::optional<WritePattern> pattern;  // none: the write cannot use a range lease
  bool may_use_lease = true;
};

Task<Result<bool>> take_range(State* state, FilePtr file, WriteNeeds needs) {
  constexpr int kAttempts = 4;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    if (!co_await state->range_leases.acquire(file, needs.range, *needs.pattern)) break;
    const u64 recalls = file->range_lease.recalls;
    if (!co_await state->write_back.make_room(file, needs.range.length)) break;
    if (recalls == file->range_lease.recalls && state->range_leases.covers(*file, needs.range))
      co_return true;
  }
  co_return false;
}

Task<Result<Turn>> take_turn(State* state, FilePtr file, WriteNeeds needs) {
  Turn turn;
  if (needs.may_use_lease && (!needs.pattern || !state->range_leases.should_use(*file)))
    turn.use = co_await state->write_leases.get(file->id());
  if (!turn.use.is_held() && needs.pattern) turn.by_range = co_await take_range(state, file, needs);
  KernelFiles& kernel = state->kernel.files();
  if (!needs.past_cache && !kernel.may_have_pages(file->id())) state->lender.end_write_loan(file->id());
  if (!needs.past_cache) kernel.give_pages(file->id());
  turn.may_buffer = turn.by_range;
  if (turn.use.is_held())
    turn.may_buffer = co_await state->write_back.make_room(file, needs.range.length, &turn.use);
  co_return std::move(turn);
}

// Linux removes a file's capability before a write into its pages, but not before one that goes past them.
Task<Result<void>> drop_capability(FileSystem& fs, InodeId file, Caller caller) {
  if (CFS_MUTANT(write_keeps_capability)) co_return Result<void>();
  const std::string name(meta::kCapability);
  const Result<Buffer> found = co_await fs.get_xattr(file, name, caller).result();
  Result<void> done;
  if (found)
    done = co_await fs.remove_xattr(file, name, caller).result();
  else
    done = fail(found.error());
  co_return done || done.error().code == Errc::no_data ? Result<void>() : done;
}

}  // namespace

void FileSystem::set_writer(HandleId handle, u32 uid) {
  if (const Result<Handle*> found = state_->files.find_usable_handle(handle)) (*found)->writer = uid;
}

Task<Result<void>> FileSystem::write(HandleId handle, u64 offset, Buffer data, bool append, bool mapped,
                                     CallId call) {
  State& state = *state_;
  if (state.recovery.effect_of(call, meta::CommitWrite::kKind) != nullptr) co_return Result<void>();
  const FilePtr file = co_await state.files.file_of(handle);
  const PendingWrites::Write pending(file->pending_writes, offset, data.size());
  const auto timer = co_await state.gate.admit(qos::Resource::write, data.size());
  if (mapped && state.session.is_replaying()) co_await state.session.replayed();
  if (mapped && state.files.divert_stale_pages(*file, offset, data)) co_return Result<void>();
  Handle* const found = co_await state.files.find_usable_handle(handle);
  if (!found->flags.write) co_return fail(Errc::not_permitted, "write: the handle is open for reading only");
  const bool past_cache = found->flags.past_cache;
  if (append) state.lender.end_write_loan(file->id());
  file->writer = found->writer;
  KernelFiles& kernel = state.kernel.files();
  const auto mark_pages_stale = [&] {
    if (past_cache) return;
    kernel.give_pages(file->id());
    kernel.mark_stale(file->id());
  };
  // The kernel has put an append into its pages at the end that it knows, which may hold others' bytes.
  if (append &&
      (state.leases.granted(file->id()) == LeaseMode::none || offset != state.files.visible(*file).size))
    mark_pages_stale();
  std::optional<KernelFiles::DirectWrite> direct;
  if (past_cache) direct.emplace(kernel, file->id());
  // An append leaves no gap, but its end hides the gap of a killed writer from later requests.
  if (!mapped && ((!past_cache && !append) || kernel.may_zero_pages(file->id())))
    kernel.note_gap(file->id(), offset, state.files.visible(*file).size);
  WriteNeeds needs{{offset, data.size()}, past_cache, {}};
  // A recall may be waiting for the pages of a mapping, so these must not wait for a lease.
  needs.may_use_lease = !mapped || !state.kernel.is_inherited(file->id()) ||
                        state.leases.granted(file->id()) != LeaseMode::none;
  file->has_mapped_writes |= mapped;
  file->range_lease.useful = !append && !mapped && meta::is_within_a_file(needs.range);
  if (file->range_lease.useful) {
    found->pattern.note(needs.range);
    needs.pattern = found->pattern;
  }
  if (past_cache && !state.leases.knows_no_capability(file->id()))
    co_await drop_capability(*this, file->id(), found->flags.caller);
  // Before the lease is taken, because this may wait for the trash for longer than a recall may.
  WriteSpace space(state, data.size());
  if (!space.try_reserve()) co_await space.reserve(file->id());
  Turn turn = co_await take_turn(&state, file, needs);
  if (needs_share_check(state, file->attributes, meta::kShareWrite) && !holds_share(state, handle)) {
    turn.use.release();  // the check may wait for a recall
    co_await check_share(state, file->id(), meta::kShareWrite);
    turn = co_await take_turn(&state, file, needs);
  }
  // After all that waiting the session may be another, which holds no lease yet.
  while (turn.use.has_ended() && !CFS_MUTANT(write_outlives_its_lease))
    turn = co_await take_turn(&state, file, needs);
  if (mapped && state.files.divert_stale_pages(*file, offset, data)) co_return Result<void>();
  // The handle may have lost its locks with that session, or may be closed because its program was killed.
  (void)co_await state.files.find_usable_handle(handle);
  co_await state.files.check_may_change(handle);
  const u64 kernels_offset = offset;
  // Append right behind the bytes that were appended and are not committed yet, even if others have moved the
  // end meanwhile: the shard moves them all as one piece.
  if (append) offset = file->dirty.appended_from() ? file->dirty.end() : state.files.visible(*file).size;
  if (offset > meta::kFileSizeMax || data.size() > meta::kFileSizeMax - offset)
    co_return fail(Errc::file_too_big, "write: beyond the largest file");
  // The shard would refuse these bytes too, but only after this write has returned.
  if (meta::is_protected(file->attributes) &&
      (meta::is_immutable(file->attributes) || (!append && offset < state.files.visible(*file).size)))
    co_return meta::write_protected(file->attributes);
  if (data.empty()) co_return Result<void>();
  const u64 recalls = file->range_lease.recalls;
  // At a quota, the commit may wait for a purge for longer than a recall may.
  const bool is_at_quota = turn.use.is_held() && !turn.may_buffer;
  if (is_at_quota) turn.use.release();
  const bool covers_reads =
      !turn.by_range && !is_at_quota && state.leases.granted(file->id()) != LeaseMode::none;
  if (turn.may_buffer && state.session.may_buffer()) {
    state.recorder.took_effect(call, meta::CommitWrite::kKind);
    state.write_back.buffer(file, offset, std::move(data), append);
  } else {
    co_await state.write_back.write_through(handle, offset, std::move(data), append, mapped, call);
  }
  turn.use.release();
  if (turn.by_range) ++state.leases.counts().range_writes;
  const u64 kernels_end = kernels_offset + needs.range.length;
  const bool is_misplaced = append && state.files.visible(*file).size != kernels_end;
  if (is_misplaced && !CFS_MUTANT(client_trusts_append_offset)) kernel.doubt_size(file->id());
  if (!covers_reads || recalls != file->range_lease.recalls || is_misplaced || pending.overlaps_older_read())
    mark_pages_stale();
  if (mapped) co_return Result<void>();
  kernel.note_write(file->id(), kernels_end);
  // Other programs on this machine may have read the file, and their pages lack these bytes. If other mounts
  // have appended, the kernel's last page may lie before them.
  if (past_cache && !CFS_MUTANT(append_leaves_old_pages))
    co_await kernel.invalidate_range(file->id(), std::min(offset, kernels_offset), 0);
  if (const auto missed = pending.missed(); missed && !past_cache && !CFS_MUTANT(client_keeps_missed_pages))
    co_await kernel.invalidate_range(file->id(), missed->offset, missed->end - missed->offset);
  co_return Result<void>();
}

}  // namespace claudefs::client
