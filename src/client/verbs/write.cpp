#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/files/shares.h"
#include "client/detail/state.h"
#include "client/detail/write/merge.h"
#include "client/detail/write/write_space.h"
#include "meta/acl.h"
#include "meta/retention.h"

namespace claudefs::client {
namespace {

// A write-back with more runs than this would fragment the file, so it waits for the write lease.
constexpr std::size_t kMaxUnmergedRuns = 8;
constexpr runtime::Duration kMaxWaitForMerge = std::chrono::seconds(1);

struct Turn {
  LeaseCache::Use use;
  // No other client writes these bytes now, and the quota, if there is one, has set aside room for them.
  bool may_buffer = true;
  bool by_range = false;
};
struct WriteNeeds {
  HandleId handle;
  meta::ByteRange range;
  std::optional<WritePattern> pattern = {};  // none: the write cannot use a range lease
  WriteLeases::IfShared if_shared = WriteLeases::IfShared::do_without;
};

class [[nodiscard]] WriteUnderWay {
 public:
  explicit WriteUnderWay(FilePtr file) : file_(std::move(file)) { ++file_->writes_under_way; }
  WriteUnderWay(const WriteUnderWay&) = delete;
  WriteUnderWay& operator=(const WriteUnderWay&) = delete;
  ~WriteUnderWay() { --file_->writes_under_way; }

 private:
  FilePtr file_;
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
  for (bool has_checked_share = false;;) {
    Turn turn;
    if (!needs.pattern || !state->range_leases.should_use(*file))
      turn.use = co_await state->write_leases.get(file->id(), needs.if_shared);
    if (!turn.use.is_held() && needs.pattern) turn.by_range = co_await take_range(state, file, needs);
    turn.may_buffer = turn.by_range;
    if (turn.use.is_held())
      turn.may_buffer = co_await state->write_back.make_room(file, needs.range.length, &turn.use);
    if (!std::exchange(has_checked_share, true) &&
        needs_share_check(*state, file->attributes, meta::kShareWrite) &&
        !holds_share(*state, needs.handle)) {
      turn.use.release();  // the check may wait for a recall
      co_await check_share(*state, file->id(), meta::kShareWrite);
      continue;
    }
    // After all that waiting the session may be another, which holds no lease yet.
    if (!turn.use.has_ended() || CFS_MUTANT(write_outlives_its_lease)) co_return std::move(turn);
  }
}

// For a write that must not grow the file. A size without a lease may precede a truncation that has already
// recalled this client; a request for the write lease comes after that.
Task<Result<Turn>> take_turn_with_size(State* state, FilePtr file, WriteNeeds needs) {
  Turn turn = co_await take_turn(state, file, needs);
  if (turn.use.is_held() || needs.if_shared == WriteLeases::IfShared::acquire) co_return std::move(turn);
  co_await state->reader.ensure_current(file);
  const Inode* const leased = state->leases.attributes(file->id());
  if (leased != nullptr && !state->leases.is_leaving(file->id())) {
    file->learn(*leased);
    co_return std::move(turn);
  }
  needs.if_shared = WriteLeases::IfShared::acquire;
  co_return co_await take_turn(state, file, needs).result();
}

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

Result<Handle*> find_writer(State& state, HandleId handle) {
  TRY_ASSIGN(Handle* const found, state.files.find_usable_handle(handle));
  if (!found->flags.write) return fail(Errc::not_permitted, "write: the handle is open for reading only");
  found->file->writer = found->writer;
  return found;
}

// Call it after the last wait: the handle may have lost its locks, or its program may have been killed.
Result<void> check_write(State& state, HandleId handle, meta::ByteRange range, bool append) {
  TRY_ASSIGN(Handle* const found, state.files.find_usable_handle(handle));
  TRY(state.files.check_may_change(handle));
  if (range.offset > meta::kFileSizeMax || range.length > meta::kFileSizeMax - range.offset)
    return fail(Errc::file_too_big, "write: beyond the largest file");
  // The shard would refuse these bytes too, but only after this write has returned.
  const OpenFile& file = *found->file;
  if (meta::is_protected(file.attributes) &&
      (meta::is_immutable(file.attributes) || (!append && range.offset < state.files.visible(file).size)))
    return meta::write_protected(file.attributes);
  return {};
}

// The shard moves all bytes of a commit from its first appended one on to the end of the file. So a write
// with an offset must not join them. A mapping's stores may, since they change only those very bytes.
bool would_move_with_appends(const OpenFile& file, const WriteBack::Write& write) {
  const std::optional<u64> from = lower(file.dirty.appended_from(), file.flushing.appended_from());
  if (!from || write.append || write.is_cached || CFS_MUTANT(client_write_moves_with_append)) return false;
  return std::ranges::any_of(write.pieces,
                             [&](const auto& piece) { return piece.offset + piece.data.size() > *from; });
}

Task<Result<void>> write_pieces(State& state, FilePtr file, Turn turn, WriteBack::Write write) {
  if (would_move_with_appends(*file, write)) turn.may_buffer = false;
  if (turn.by_range) ++state.leases.counts().range_writes;
  if (turn.may_buffer && state.session.may_buffer()) {
    state.recorder.took_effect(write.call, meta::CommitWrite::kKind);
    for (DirtySet::Piece& piece : write.pieces)
      state.write_back.buffer(file, piece.offset, std::move(piece.data), write.append);
    co_return Result<void>();
  }
  // At a quota, the commit may wait for a purge for longer than a recall may.
  if (!turn.may_buffer) turn.use.release();
  co_return co_await state.write_back.write_through(std::move(write)).result();
}

// Stores beyond the end of a file are lost, as they are on a local disk.
void crop_to_file(CachedWrite& write, u64 size) {
  const u64 length = std::min<u64>(write.data.size(), size - std::min(size, write.offset));
  write.data = write.data.slice(0, length);
  if (write.base) write.base = write.base->slice(0, length);
}

// The file's bytes with the changes of `write`, as of the return. Requires a use of the write lease.
Task<Result<Buffer>> merge_into_file(State& state, FilePtr file, const CachedWrite* write) {
  const WriteBack::ChangeLock lock = co_await state.write_back.lock_for_change(file);
  const ReadResult got = co_await read_known(state, file, write->offset, write->data.size());
  Buffer merged = Buffer::zeros(write->data.size());
  std::byte* next = merged.data();
  for (const Buffer& piece : got.pieces) next = copy_bytes(piece, next);
  for (const DirtySet::Piece& newer : file->dirty.in(write->offset, merged.size()))
    copy_bytes(newer.data, merged.data() + (newer.offset - write->offset));
  merge_changes(*write->base, write->data, merged.mutable_span());
  CFS_PROBE(client_pages_merged, "the changes of a mapping are merged into newer content");
  co_return merged;
}

}  // namespace

void FileSystem::set_writer(HandleId handle, u32 uid) {
  if (const Result<Handle*> found = state_->files.find_usable_handle(handle)) (*found)->writer = uid;
}

Task<Result<void>> FileSystem::write(HandleId handle, u64 offset, Buffer data, bool append, CallId call) {
  State& state = *state_;
  if (state.recovery.effect_of(call, meta::CommitWrite::kKind) != nullptr) co_return Result<void>();
  const FilePtr file = co_await state.files.file_of(handle);
  const auto timer = co_await state.gate.admit(qos::Resource::write, data.size());
  const WriteUnderWay under_way(file);
  Handle* const found = co_await find_writer(state, handle);
  if (append) state.lender.end_write_loan(file->id());
  WriteNeeds needs{handle, {offset, data.size()}};
  file->range_lease.useful = !append && meta::is_within_a_file(needs.range);
  if (file->range_lease.useful) {
    found->pattern.note(needs.range);
    needs.pattern = found->pattern;
  }
  if (found->flags.past_cache && !state.leases.knows_no_capability(file->id()))
    co_await drop_capability(*this, file->id(), found->flags.caller);
  // Before the lease is taken, because this may wait for the trash for longer than a recall may.
  WriteSpace space(state, data.size());
  if (!space.try_reserve()) co_await space.reserve();
  Turn turn = co_await take_turn(&state, file, needs);
  if (append) state.lender.end_write_loan(file->id());  // one may have begun meanwhile
  // Append right behind the bytes that were appended and are not committed yet, even if others have moved the
  // end meanwhile: the shard moves them all as one piece.
  if (append) offset = file->dirty.appended_from() ? file->dirty.end() : state.files.visible(*file).size;
  co_await check_write(state, handle, {offset, data.size()}, append);
  if (data.empty()) co_return Result<void>();
  WriteBack::Write write{.handle = handle, .append = append, .call = call};
  write.pieces.push_back({offset, std::move(data)});
  co_return co_await write_pieces(state, file, std::move(turn), std::move(write)).result();
}

Task<Result<bool>> CacheAccess::write_back(CachedWrite write) {
  State& state = state_;
  const FilePtr file = co_await state.files.file_of(write.handle);
  const auto timer = co_await state.gate.admit(qos::Resource::write, write.data.size());
  const WriteUnderWay under_way(file);
  if (state.session.is_replaying()) co_await state.session.replayed();
  if (state.files.divert_stale_pages(*file, write.offset, write.data)) co_return true;
  (void)co_await find_writer(state, write.handle);
  file->range_lease.useful = false;
  const bool is_mapped = write.base || write.is_current;
  if (is_mapped && state.files.visible(*file).size < write.offset + write.data.size()) {
    co_await state.reader.ensure_current(file);
    crop_to_file(write, state.files.visible(*file).size);
  }
  std::vector<DirtySet::Piece> runs;
  if (write.base) runs = changed_runs(write.offset, *write.base, write.data, kMaxUnmergedRuns + 1);
  if (write.data.empty() || (write.base && runs.empty())) co_return true;
  WriteNeeds needs{write.handle, {write.offset, write.data.size()}};
  if (write.is_current || runs.size() > kMaxUnmergedRuns) needs.if_shared = WriteLeases::IfShared::acquire;
  WriteSpace space(state, write.data.size());
  if (!space.try_reserve()) co_await space.reserve();

  Turn turn;
  std::optional<Buffer> merged;
  const bool needs_merge = runs.size() > kMaxUnmergedRuns && !CFS_MUTANT(client_fragments_contended_pages);
  const runtime::Instant give_up = state.common.env.now() + kMaxWaitForMerge;
  // A shard grants no lease while other writers wait for the file, and only a read lease if its device is
  // full.
  const auto has_lost_race = [&] {
    return needs_merge && !turn.use.is_held() && state.leases.granted(file->id()) == LeaseMode::none &&
           state.common.env.now() < give_up;
  };
  do {
    turn = co_await (write.base ? take_turn_with_size : take_turn)(&state, file, needs);
    merged.reset();
    const bool is_all_changed = runs.size() == 1 && runs.front().data.size() == write.data.size();
    // If the file cannot be read, the runs will do.
    if (write.base && !is_all_changed && turn.may_buffer && state.session.may_buffer())
      if (Result<Buffer> done = co_await merge_into_file(state, file, &write).result()) merged = *done;
  } while (turn.use.has_ended() || has_lost_race());
  if (state.files.divert_stale_pages(*file, write.offset, write.data)) co_return true;
  if (write.is_current && (!turn.may_buffer || !write.is_current())) co_return false;
  if (is_mapped) crop_to_file(write, state.files.visible(*file).size);
  if (write.data.empty()) co_return true;
  co_await check_write(state, write.handle, {write.offset, write.data.size()}, false);

  WriteBack::Write pieces{.handle = write.handle, .is_cached = true};
  if (merged && state.session.may_buffer())
    pieces.pieces.push_back({write.offset, merged->slice(0, write.data.size())});
  else if (write.base)
    pieces.pieces = changed_runs(write.offset, *write.base, write.data);
  else
    pieces.pieces.push_back({write.offset, write.data});
  if (!pieces.pieces.empty()) co_await write_pieces(state, file, std::move(turn), std::move(pieces));
  co_return true;
}

}  // namespace claudefs::client
