// The chunks of later parts are stored while earlier parts are committed, and a fast stream adds what was
// written meanwhile. This keeps disks, network and cores busy at the same time.
#include "client/detail/write/committer.h"

#include <algorithm>
#include <limits>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/write/chunk_store.h"
#include "client/detail/write/stream_sizes.h"
#include "data/chunk_reactors.h"

namespace claudefs::client {

namespace {

constexpr int kStoreAttempts = 3;
constexpr u64 kCachePartOfFile = 8;

// True if the refusal concerns the attribute changes that ride on a write, not the write. A quota may refuse
// either.
bool is_refusal(Errc code) {
  return code == Errc::access_denied || code == Errc::not_permitted || code == Errc::quota_exceeded;
}

// A write without a lease is one part, because other clients could change the file between two.
u64 part_bytes(ClusterSession& session, const OpenFile& file) {
  const bool stays_whole = file.write_back.is_one_write && !CFS_MUTANT(client_write_in_parts);
  return stays_whole ? std::numeric_limits<u64>::max() : stream_sizes(session).part;
}

u64 size_of(const OpenFile& file) {
  return std::max({file.attributes.size, file.flushing.end(), file.dirty.end()});
}

data::FileChunks chunks_to_store(ClusterSession& session, const OpenFile& file, const CommitPart& part) {
  return {.plain = chunks_of(part),
          .source = source_for(session, size_of(file)),
          .groups = groups_of(part, session.common().options.large_chunks_from),
          .expects_duplicates = part.extents.front().offset < file.write_back.duplicates_until};
}

// Duplicates come in long runs, of which only samples are noticed. So chunks stay small for a while after
// each, as at the start of a file.
Task<Result<data::StoredChunks>> store_part(ClusterSession* session, FilePtr file, data::FileChunks chunks,
                                            u64 end) {
  data::StoredChunks stored = co_await store_chunks(session, std::move(chunks));
  u64& until = file->write_back.duplicates_until;
  if (stored.has_duplicates && !CFS_MUTANT(client_forgets_duplicates))
    until = std::max(until, end + session->common().options.large_chunks_from);
  co_return stored;
}

meta::TimedWrite commit_of(const OpenFile& file, const CommitPart& part, const data::StoredChunks& stored,
                           const std::vector<meta::SetAttributes>& then) {
  meta::TimedWrite commit = write_of(file.id(), part, stored, file.flushing.appended_from(), file.written_at);
  commit.then = then;
  if (!then.empty()) commit.changed = std::max(file.written_at, file.changes.made_at);
  commit.writer = file.writer;
  commit.shared = file.range_lease.held && !file.write_back.is_one_write;
  commit.set_aside = file.quota.taken && !file.write_back.is_one_write;
  commit.is_awaited = file.write_back.is_one_write && !file.write_back.is_of_pages;
  return commit;
}

// A program was told that these bytes are written, so no limit that has come since may refuse them. A new
// owner must have room, though.
bool is_accepted(const OpenFile& file, const std::vector<meta::SetAttributes>& then) {
  const auto changes_owner = [&now = file.attributes](const meta::SetAttributes& change) {
    return change.uid.value_or(now.uid) != now.uid || change.gid.value_or(now.gid) != now.gid;
  };
  return !file.write_back.is_one_write && std::ranges::none_of(then, changes_owner) &&
         !CFS_MUTANT(client_quota_drops_accepted_bytes);
}

// Programs often read what they have just written, and Linux drops the pages of a file when it changes. A
// large file would push out what was fetched ahead for readers.
void cache_if_small(data::ChunkIo& io, u64 file_size, const CommitPart& part,
                    const data::StoredChunks& stored) {
  if (file_size > io.cache_bytes() / kCachePartOfFile) return;
  std::vector<Buffer> chunks = chunks_of(part);
  if (CFS_MUTANT(client_caches_wrong_chunk)) std::ranges::reverse(chunks);
  data::PlainChunks kept;
  for (std::size_t i = 0; i < chunks.size(); ++i)
    if (stored.chunks[i].ref.chunk_length == chunks[i].size())  // with dedupe=off it has a suffix
      kept.emplace_back(stored.chunks[i].ref.hash, chunks[i]);
  data::keep_all(io, std::move(kept));
}

struct KeptCommit {
  meta::TimedWrite commit;
  std::vector<Buffer> chunks;
};
Task<Result<Buffer>> store_again(ClusterSession* session, std::shared_ptr<const KeptCommit> kept) {
  data::FileChunks chunks{kept->chunks, source_for(*session, kept->commit.size_at_least.value_or(0))};
  const Result<data::StoredChunks> stored = co_await store_chunks(session, std::move(chunks)).result();
  if (!stored && !is_verdict(stored.error().code)) co_return fail(stored.error());
  meta::TimedWrite commit = kept->commit;
  if (stored)
    set_chunks(commit, *stored);
  else
    inline_chunks(commit, kept->chunks);
  co_return wire::encode(commit);
}

// For a commit that may be answered long before its shard has it.
StoreAgain keep(ClusterSession* session, const CommitPart& part, const meta::TimedWrite& commit) {
  if (session->names() == NameSync::sync) return {};
  const auto kept = std::make_shared<const KeptCommit>(KeptCommit{commit, chunks_of(part)});
  if (kept->chunks.empty()) return {};
  return {.run = [session, kept] { return store_again(session, kept); },
          .bytes = part.bytes,
          .chunks = {kept, &kept->chunks}};
}

}  // namespace

Task<Result<void>> Committer::commit_bytes(FilePtr file, FlushMode mode) {
  file->write_back.riding = file->changes.list.size();
  if (!file->write_back.lock.has_waiters()) co_await held_.gather(file->id());
  const std::size_t riding = *std::exchange(file->write_back.riding, std::nullopt);
  // A change comes after all bytes written before it. So it must wait if a part of those bytes stays here, or
  // if it is made while we plan: it may follow bytes that are not in `flushing`.
  std::vector<meta::SetAttributes> changes = file->changes.list;
  if (changes.size() > riding) changes.resize(riding);
  CommitParts parts;
  const bool whole =
      co_await plan_parts(file, runs_of(file->flushing, mode, file->flushing.appended_from()), parts);
  if (CFS_MUTANT(client_times_overtake_bytes)) changes = file->changes.list;
  if (!whole || parts.empty()) changes.clear();
  for (bool streams = mode == FlushMode::keep_stream;;) {
    streams = streams && !file->write_back.lock.has_waiters();  // let waiting flushes have their turn soon
    if (streams && may_take_more(*file, parts)) streams = co_await take_more(file, parts);
    if (parts.empty()) break;
    if (streams || parts.size() > 1) begin_storing(file, parts, streams);
    if (streams && parts.front().stored && !*parts.front().stored) {
      co_await file->write_back.moved.wait();
      continue;
    }
    CommitPart part = take_for_commit(parts);
    part.is_awaited = mode == FlushMode::awaited && parts.empty();
    const bool rides = parts.empty() && !changes.empty();
    auto riding = rides ? changes : std::vector<meta::SetAttributes>();
    Result<void> done = co_await commit_part(file, part, std::move(riding)).result();
    if (!done && rides && is_refusal(done.error().code) && !session_.refusal()) {
      refuse_changes(*file, changes.size(), done.error());
      co_return co_await commit_part(file, part, {}).result();
    }
    if (!done) co_return done;
  }
  drop_changes(*file, changes.size());
  co_return Result<void>();
}

// Plans what is in `flushing`. Returns true if all of it will be written; the tail of a stream may go back to
// `dirty`.
Task<Result<bool>> Committer::plan_parts(FilePtr file, std::vector<FlushRun> runs, CommitParts& parts) {
  FlushPlan plan = co_await make_plan(&session_, std::move(runs), size_of(*file));
  if (!files_.owns_flushing(*file)) co_return fail(session_.expired_error());
  for (PlannedExtent& kept : plan.kept) {
    // If the tail was written again meanwhile, the newer bytes win.
    DirtySet tail;
    const bool appended = file->flushing.appended_from() && kept.offset >= *file->flushing.appended_from();
    tail.write(kept.offset, kept.bytes, appended);
    file->flushing.erase(kept.offset, kept.bytes.size());
    file->dirty.absorb_below(std::move(tail));
  }
  add_parts(std::move(plan.extents), part_bytes(session_, *file), parts);
  co_return plan.kept.empty();
}

// True if enough of a stream is there to go on with. Bytes that lie over ones still being committed must wait
// for the next write-back, and so must bytes written after a change of attributes.
bool Committer::may_take_more(const OpenFile& file, const CommitParts& parts) const {
  const u64 begun = !parts.empty() && parts.back().stored == nullptr ? parts.back().bytes : 0;
  const bool is_enough = file.dirty.bytes() >= common_.options.flush_run_bytes / 2 &&
                         begun + file.dirty.bytes() >= stream_sizes(session_).fill;
  if (!is_enough || !file.changes.empty() || !files_.owns_flushing(file)) return false;
  if (file.dirty.appended_from().has_value() != file.flushing.appended_from().has_value()) return false;
  return file.dirty.runs().front().offset >= file.flushing.end() ||
         CFS_MUTANT(client_stream_overtakes_itself);
}

// Returns false if no chunk can be cut off the stream yet.
Task<Result<bool>> Committer::take_more(FilePtr file, CommitParts& parts) {
  CFS_PROBE(client_stream_goes_on, "a write-back goes on with what was written since it began");
  DirtySet taken = std::exchange(file->dirty, {});
  // What was appended last goes right behind what is being committed, so one boundary counts for both.
  std::vector<FlushRun> runs = runs_of(taken, FlushMode::keep_stream, file->flushing.appended_from());
  taken.absorb_below(std::exchange(file->flushing, {}));
  file->flushing = std::move(taken);
  const std::size_t before = extents_in(parts);
  co_await plan_parts(file, std::move(runs), parts);
  co_return extents_in(parts) > before;
}

// While a stream goes on, its last part waits for more bytes, so that segments and commits are full.
void Committer::begin_storing(const FilePtr& file, CommitParts& parts, bool streams) {
  for (CommitPart& part : parts) {
    const bool waits = streams && parts.size() > 1 && &part == &parts.back();
    if (waits && part.bytes < part_bytes(session_, *file) / 8 * 7) break;
    if (part.stored != nullptr || !common_.scope.accepting()) continue;
    data::FileChunks chunks = chunks_to_store(session_, *file, part);
    if (chunks.plain.empty()) continue;
    part.stored = std::make_shared<CommitPart::Stored>();
    common_.scope.spawn(store_ahead(file, std::move(chunks), part.end(), part.stored));
  }
}

Task<void> Committer::store_ahead(FilePtr file, data::FileChunks chunks, u64 end,
                                  std::shared_ptr<std::optional<Result<data::StoredChunks>>> to) {
  *to = co_await store_part(&session_, file, std::move(chunks), end).result();
  file->write_back.moved.notify_all();
}

Task<Result<data::StoredChunks>> Committer::store(FilePtr file, CommitPart& part) {
  if (const auto ahead = std::exchange(part.stored, nullptr)) {
    while (!*ahead) co_await file->write_back.moved.wait();
    co_return std::move(**ahead);
  }
  data::FileChunks chunks = chunks_to_store(session_, *file, part);
  if (chunks.plain.empty()) co_return data::StoredChunks();
  co_return co_await store_part(&session_, file, std::move(chunks), part.end()).result();
}

// Stores the chunks, then commits. Repeats both if the chunks' pins had run out before the commit.
Task<Result<void>> Committer::commit_part(FilePtr file, CommitPart& part,
                                          std::vector<meta::SetAttributes> then) {
  bool exceeds_quota = false;
  for (int attempt = 1;; ++attempt) {
    Result<data::StoredChunks> tried = co_await store(file, part).result();
    // Its close has succeeded, so no program would hear of the error. The metadata has space of its own.
    if (!tried && is_verdict(tried.error().code) && held_.has_slot(file->id())) {
      CFS_PROBE(client_closed_file_inlined, "the chunks of a closed file are refused, and it goes inline");
      for (PlannedExtent& extent : part.extents) extent = {extent.offset, extent.bytes, true};
      tried = data::StoredChunks();
      ++inlined_;
    }
    data::StoredChunks stored = co_await std::move(tried);
    join_extents(part, stored);
    if (file->handles == 0 && file->is_lost_at_close()) {  // removed meanwhile, and nobody can read it
      forget_part(*file, part);
      co_return Result<void>();
    }
    meta::TimedWrite commit = commit_of(*file, part, stored, then);
    commit.set_aside |= exceeds_quota;
    if (!files_.owns_flushing(*file)) co_return fail(session_.expired_error());
    if (!stored.chunks.empty())
      cache_if_small(*session_.chunk_io(), files_.visible(*file).size, part, stored);
    if (CFS_MUTANT(client_part_forgotten_early)) forget_part(*file, part);
    const u64 before = file->attributes.data_version;
    StoreAgain again = keep(&session_, part, commit);
    again.is_awaited = part.is_awaited;
    if (file->write_back.is_one_write) again.call = file->write_back.call;
    BufferRequest& request = file->write_back.request;
    request = {.data_version = before + 1, .attribute_changes = then.size()};
    for (const PlannedExtent& extent : part.extents)
      request.committed.push_back({extent.offset, extent.bytes.size()});
    again.sequence = &request.sequence;
    // The shard may put appended bytes elsewhere.
    const std::vector<meta::Extent> written =
        commit.appended_from ? std::vector<meta::Extent>() : commit.extents;
    Result<meta::InodeReply> reply;
    {
      const LeaseCache::OwnChange change(leases_, file->id());
      reply =
          co_await session_
              .command(file->id().shard(), std::move(commit), file->write_back.is_one_write, std::move(again))
              .result();
    }
    if (reply) {
      u64 bytes = 0;
      for (const PlannedExtent& planned : part.extents) bytes += planned.bytes.size();
      quota_.use(*file, bytes, reply->inode);
      // If a session has ended meanwhile, this commit may be lost with it.
      if (!written.empty() && files_.owns_flushing(*file))
        file->extents.overwrite(reply->inode.data_version, written);
      files_.note_own_change(reply->inode, before);
      forget_part(*file, part);
      co_return Result<void>();
    }
    const bool is_late = reply.error().code == Errc::conflict && !stored.chunks.empty();
    if (reply.error().code == Errc::quota_exceeded && is_accepted(*file, then) &&
        !std::exchange(exceeds_quota, true)) {
      part.stored = std::make_shared<decltype(part.stored)::element_type>(stored);  // they are still pinned
      continue;
    }
    if (!is_late || attempt >= kStoreAttempts) co_return fail(std::move(reply.error()));
    CFS_PROBE(client_chunks_stored_again, "the pins of a commit's chunks had ended");
  }
}

// The commit of the part is done: from now on the servers show its bytes.
void Committer::forget_part(OpenFile& file, const CommitPart& part) {
  BufferRequest done;
  for (const PlannedExtent& extent : part.extents) {
    file.flushing.erase(extent.offset, extent.bytes.size());
    done.committed.push_back({extent.offset, extent.bytes.size()});
  }
  common_.recorder.committed(file, done);
  files_.recount(file);
}

// Commits the changes of attributes alone, since there are no bytes to carry them.
Task<Result<void>> Committer::commit_attributes(FilePtr file) {
  const std::vector<meta::SetAttributes> changes = file->changes.list;
  meta::TimedWrite commit;
  commit.inode = file->id();
  commit.keep_data_version = true;
  commit.changed = file->changes.made_at;
  commit.then = changes;
  Result<meta::InodeReply> reply;
  {
    const LeaseCache::OwnChange change(leases_, file->id());
    file->write_back.request = {.attribute_changes = changes.size()};
    const StoreAgain buffered{.sequence = &file->write_back.request.sequence};
    reply = co_await session_.command(file->id().shard(), std::move(commit), false, buffered).result();
  }
  const bool is_kept = session_.refusal() || file->write_back.replayed;
  if (!reply && (is_kept || is_retryable(reply.error().code))) co_return fail(std::move(reply.error()));
  if (!reply && file->is_purged(reply.error())) {
    drop_changes(*file, changes.size());
    co_return Result<void>();
  }
  if (!reply) {
    refuse_changes(*file, changes.size(), reply.error());
    co_return fail(std::move(reply.error()));
  }
  drop_changes(*file, changes.size());
  file->learn(reply->inode);
  leases_.now_is(reply->inode);
  co_return Result<void>();
}

// The caller was told that the changes were done, so the next close or fsync reports the failure.
void Committer::refuse_changes(OpenFile& file, std::size_t count, const Error& why) {
  files_.add_failure(file, why);
  log::warn("client", "a change of attributes was refused when it was committed",
            {log::kv("inode", file.id()), log::kv("error", why.to_string())});
  drop_changes(file, count);
}

// Drops the first `count` changes. If their session is over or the file was unlinked, they are gone already,
// and those in the list now are newer.
void Committer::drop_changes(OpenFile& file, std::size_t count) {
  if (!files_.owns_flushing(file)) return;
  common_.recorder.file_changed(file.id());
  const auto first = file.changes.list.begin();
  const std::size_t there = std::min(count, file.changes.list.size());
  if (there != 0) file.quota.bytes = 0;  // the file may have another owner now
  file.changes.list.erase(first, first + static_cast<std::ptrdiff_t>(there));
}

}  // namespace claudefs::client
