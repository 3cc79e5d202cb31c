#include "client/detail/write/write_back.h"

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/write/chunk_store.h"
#include "client/detail/write/stream_sizes.h"
#include "runtime/trace.h"

namespace claudefs::client {
namespace {

// Bytes written since the last write-back; more than the longest tail of a stream.
constexpr u64 kFastStream = 512 << 10, kFastLargeStream = 2 * kLargeChunk;
constexpr std::size_t kRunsBehind = 31;  // they fit into one commit, also if appended bytes cut one in two
constexpr runtime::Duration kWaitAfterFailure{10'000'000'000};

// A fast stream keeps its tail, so that its chunks are cut by content and not by a timer. A tail alone is
// written out: if it stayed for ever, writers would wait for room for ever.
FlushMode mode_of(const OpenFile& file, ClusterSession& session) {
  if (!file.changes.empty()) return FlushMode::everything;
  const u64 end = file.dirty.end();
  const CutRules rules = cut_rules(session, end);
  const u64 fast = rules.has_groups || end > rules.large_from ? kFastLargeStream : kFastStream;
  return file.dirty.bytes() >= fast ? FlushMode::keep_stream : FlushMode::everything;
}

}  // namespace

Task<Result<bool>> WriteBack::make_room(FilePtr file, u64 bytes, LeaseCache::Use* use) {
  // These bytes are newer than the times that were set, so commit the times first.
  if (!file->changes.empty()) co_await flush(file);
  co_await wait_for_room(file, bytes);
  if (bytes == 0 || quota_.is_enough(*file, bytes)) co_return true;
  const auto held = use != nullptr ? std::make_shared<LeaseCache::Use>(std::move(*use)) : nullptr;
  if (held) common_.scope.spawn(release_when_recalled(file->id(), held));
  bool may_buffer = true;
  while (may_buffer && !quota_.is_enough(*file, bytes))
    may_buffer = co_await quota_.reserve(file, bytes, [this, file] { return flush(file); });
  if (!held) co_return may_buffer;
  *use = std::move(*held);
  if (use->is_held()) co_return may_buffer;
  if (!file->has_dirty_bytes()) file->quota.bytes = 0;  // the file may have another owner by now
  co_return false;
}

// A reservation may wait for a purge for longer than a recall may.
Task<void> WriteBack::release_when_recalled(InodeId inode, std::weak_ptr<LeaseCache::Use> use) {
  constexpr runtime::Duration kCheckEvery = std::chrono::milliseconds(200);
  while (!use.expired()) {
    if (co_await common_.stopping.wait_until(common_.env.now() + kCheckEvery)) break;
    if (const auto held = use.lock(); held && leases_.is_leaving(inode)) co_return held->release();
  }
}

Task<Result<void>> WriteBack::wait_for_room(FilePtr file, u64 bytes) {
  const u64 failures = file->failures.count;
  for (;;) {
    const u64 own = file->buffered_bytes();
    const u64 total = files_.dirty_bytes();
    const u64 window = std::min(window_.bytes(), common_.options.dirty_bytes_total / 2);
    // A write that is longer than the limit passes when nothing else waits.
    const bool own_fits = own == 0 || own + bytes <= std::max(stream_sizes(session_).per_file, window);
    const bool total_fits = total == 0 || total + bytes <= common_.options.dirty_bytes_total;
    if (own_fits && total_fits) co_return Result<void>();
    if (file->failures.count != failures) co_return fail(file->failures.last);
    if (!own_fits) {
      flush_now(file);
    } else {
      for (const auto& [inode, other] : files_.all())
        if (!other->dirty.empty()) flush_now(other);
    }
    co_await files_.room().wait();
  }
}

void WriteBack::buffer(const FilePtr& file, u64 offset, Buffer data, bool append) {
  add_to_buffer(*file, offset, std::move(data), append);
  schedule(file);
}

void WriteBack::add_to_buffer(OpenFile& file, u64 offset, Buffer data, bool append, Record lent) {
  file.write_back.behind = false;
  window_.note(data.size());
  common_.recorder.wrote(file.id(), offset, data, std::move(lent));
  file.dirty.write(offset, std::move(data), append);
  file.written_at = session_.stamp();
  files_.recount(file);
  file.write_back.moved.notify_all();
}

void WriteBack::schedule(const FilePtr& file) {
  if (file->dirty.bytes() >= stream_sizes(session_).run)
    flush_now(file);
  else
    flush_soon(file);
}

void WriteBack::flush_now(FilePtr file) {
  if (file->write_back.running || !common_.scope.accepting()) return;
  file->write_back.running = true;
  common_.scope.spawn(run_now(std::move(file)));
}

Task<void> WriteBack::run_now(FilePtr file) {
  const runtime::Span span("write back");
  (void)co_await flush(file, mode_of(*file, session_)).result();
  file->write_back.running = false;
  files_.room().notify_all();
  if (file->is_dirty()) flush_soon(file);
  files_.drop_if_idle(file);
}

// Content that goes into the metadata needs no place, because its commit waits for nothing. Where it takes
// several commits, or where the cluster may have no room for it, the caller waits and hears of errors.
bool WriteBack::flush_behind(const FilePtr& file) {
  if (file->write_back.behind) return true;
  const DirtySet& dirty = file->dirty;
  if (dirty.bytes() <= meta::kInlineMax || dirty.runs().size() > kRunsBehind) return false;
  const bool may_fail = common_.env.now() < behind_again_ || !is_roomy(session_.router().map());
  if (may_fail || !quota_.is_set_aside(*file) || file->write_back.running || !common_.scope.accepting())
    return false;
  std::optional<runtime::Mutex::Guard> lock = file->write_back.lock.try_lock();
  if (!lock || !held_.reserve_slot(file->id(), dirty.runs().front().offset, dirty.bytes())) return false;
  CFS_PROBE(client_close_ahead, "a close does not wait until the content is stored");
  file->write_back.running = file->write_back.behind = true;
  common_.scope.spawn(run_behind(file, std::move(*lock)));
  return true;
}

Task<void> WriteBack::run_behind(FilePtr file, runtime::Mutex::Guard lock) {
  const runtime::Span span("write back");
  const u64 failures = file->failures.count, inlined = committer_.inlined();
  (void)co_await flush_locked(file).result();
  // Without its place, the commit was the shard's answer, and steps that were made meanwhile come after it.
  if (held_.release_slot(file->id()) && held_.needs(file->id())) leases_.touched(file->id());
  const bool failed = file->failures.count != failures;
  if (failed || committer_.inlined() != inlined) behind_again_ = common_.env.now() + kWaitAfterFailure;
  if (failed && file->writers == 0) held_.note_failure(file->id(), file->failures.last);
  file->write_back.running = file->write_back.behind = false;
  lock.release();
  files_.room().notify_all();
  if (file->is_dirty()) flush_soon(file);
  files_.drop_if_idle(file);
}

void WriteBack::flush_soon(FilePtr file) {
  if (file->write_back.scheduled || !common_.scope.accepting()) return;
  file->write_back.scheduled = true;
  common_.scope.spawn(run_later(std::move(file)));
}

Task<void> WriteBack::run_later(FilePtr file) {
  const bool is_first = file->failures.count == 0;
  if (is_first)
    (void)co_await common_.stopping.wait_until(common_.env.now() + common_.options.write_back_after);
  else
    co_await common_.env.executor().sleep(common_.options.retry_after);
  file->write_back.scheduled = false;
  // A write-back that is under way takes along what a stream adds, so do not begin another.
  if (!file->write_back.running) (void)co_await flush(file, mode_of(*file, session_)).result();
  if (file->quota.may_be_there) co_await quota_.release(file);
  if (file->is_dirty()) flush_soon(file);
  files_.drop_if_idle(file);
}

Task<Result<void>> WriteBack::flush_attributes(InodeId inode) {
  const FilePtr file = files_.find(inode);
  if (file == nullptr || file->changes.empty()) co_return Result<void>();
  co_return co_await flush(file).result();
}

Task<bool> WriteBack::flush_owners(Errc refusal) {
  if (refusal != Errc::not_permitted) co_return false;
  std::vector<FilePtr> given;
  for (const auto& [inode, file] : files_.all())
    if (files_.visible(*file).uid != file->attributes.uid) given.push_back(file);
  for (const FilePtr& file : given) (void)co_await flush(file).result();
  co_return !given.empty();
}

Task<Result<void>> WriteBack::flush(FilePtr file, FlushMode mode) {
  auto lock = co_await turn_of(*file);
  co_return co_await flush_locked(file, mode).result();
}

Task<Result<WriteBack::ChangeLock>> WriteBack::lock_for_change(FilePtr file) {
  ChangeLock lock{RangeBlock(file), {}};
  lock.guard = co_await turn_of(*file);
  if (file->range_lease.held) co_await flush_locked(file);
  co_return std::move(lock);
}

Task<Result<void>> WriteBack::flush_locked(FilePtr file, FlushMode mode) {
  const runtime::Instant began = common_.env.now();
  const u64 failures = file->failures.count;
  for (;;) {
    Result<void> done = co_await flush_once(file, mode).result();
    if (session_.is_replaying()) co_await session_.replayed();
    const bool is_over = done || !file->is_dirty() || file->failures.count != failures;
    if (is_over) co_return done;
    const Error error = done.error();
    const bool again = co_await session_.may_try_again(began, error);
    if (file->failures.count != failures) co_return fail(file->failures.last);  // lost with the session
    if (again) continue;
    if (!file->dirty.empty()) files_.add_failure(*file, error, false);
    files_.room().notify_all();
    flush_soon(file);
    co_return done;
  }
}

Task<Result<void>> WriteBack::flush_once(FilePtr file, FlushMode mode) {
  if (file->dirty.empty() && file->changes.empty()) co_return Result<void>();
  file->write_back.session = session_.id();
  file->write_back.replayed = false;
  if (file->dirty.empty()) {
    const Result<void> changed = co_await committer_.commit_attributes(file).result();
    co_return file->write_back.replayed ? Result<void>() : changed;
  }
  CFS_CHECK(file->flushing.empty());
  file->flushing = std::exchange(file->dirty, {});
  Result<void> written = co_await committer_.commit_bytes(file, mode).result();
  // The data path may be the first to hear that the session has expired.
  if (!written && written.error().code == Errc::fenced && session_.replays())
    if (const Result<void> renewed = co_await session_.renew(file->write_back.session).result(); !renewed)
      written = renewed;
  if (written || file->write_back.replayed || file->is_purged(written.error())) {
    files_.drop_flushing(*file);
    co_return Result<void>();
  }
  if (CFS_MUTANT(client_forgets_failed_write_back)) {
    file->flushing.clear();
    files_.recount(*file);
    co_return Result<void>();
  }
  const Errc code = written.error().code;
  const bool keep = (is_retryable(code) || is_connection_refusal(code)) && files_.owns_flushing(*file);
  log::warn("client",
            keep ? "write-back failed, will be tried again" : "write-back failed, written data is lost",
            {log::kv("inode", file->id()), log::kv("bytes", file->flushing.bytes()),
             log::kv("error", written.error().to_string())});
  if (keep) {
    CFS_PROBE(client_write_back_again, "a write-back failed and is tried again");
    file->dirty.absorb_below(std::exchange(file->flushing, {}));
  } else {
    files_.add_failure(*file, written.error());
    files_.drop_flushing(*file);
  }
  files_.recount(*file);
  files_.room().notify_all();
  co_return written;
}

Task<Result<void>> WriteBack::write_through(Write write) {
  const HandleId handle = write.handle;
  const FilePtr file = co_await files_.file_of(handle);
  const ChangeLock lock = co_await lock_for_change(file);
  co_await flush_locked(file);
  CFS_PROBE(client_write_through, "a write waits for its commit: for a quota, or because others write too");
  const runtime::Instant began = common_.env.now();
  const u64 before = file->attributes.data_version;
  for (;;) {
    if (session_.is_replaying()) co_await session_.replayed();
    if (write.is_cached && file->dropping_pages != 0) {
      for (const DirtySet::Piece& piece : write.pieces)
        files_.divert_stale_pages(*file, piece.offset, piece.data);
      co_return Result<void>();
    }
    // After a wait the locks may be gone, and other clients may have written under theirs.
    (void)co_await files_.find_usable_handle(handle);
    co_await files_.check_may_change(handle);
    if (write.append) write.pieces.front().offset = files_.visible(*file).size;
    file->write_back.session = session_.id();
    file->write_back.is_one_write = true;
    file->write_back.is_of_pages = write.is_cached && !CFS_MUTANT(client_quota_drops_mapped_stores);
    file->write_back.call = write.call;
    for (const DirtySet::Piece& piece : write.pieces)
      file->flushing.write(piece.offset, piece.data, write.append);
    file->written_at = session_.stamp();
    files_.recount(*file);
    Result<void> done = co_await committer_.commit_bytes(file, FlushMode::everything).result();
    file->flushing.clear();
    file->write_back.is_one_write = false;
    files_.recount(*file);
    if (!done && done.error().code == Errc::fenced && session_.replays()) {
      co_await session_.renew(file->write_back.session);
      continue;
    }
    bool again = !done;
    if (again) again = co_await session_.may_try_again(began, done.error());
    if (again) continue;
    if (file->attributes.data_version > before + 1) write_leases_.written_elsewhere(file->id());
    co_return done;
  }
}

}  // namespace claudefs::client
