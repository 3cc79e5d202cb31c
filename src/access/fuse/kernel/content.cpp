// Reads and changes of a file's content, and what they do to the kernel's size and pages.
#include "access/fuse/kernel/cache.h"
#include "base/mutant.h"
#include "client/snapshot_inode.h"

namespace claudefs::access::fuse {

using runtime::Task;

namespace {

constexpr u64 kMaxCopiedBytes = u64{32} << 20;  // of one file's pages; further origins refer to chunks

bool overlap(meta::ByteRange a, meta::ByteRange b) {
  return a.offset < b.offset + b.length && b.offset < a.offset + a.length;
}

meta::ByteRange from(u64 offset) { return {offset, PageOrigins::kAll.length - offset}; }

// Linux has copied the bytes into its pages before the request. Returns true if a later read has overtaken
// that: then it has dropped those pages since, and they have what the read returned.
bool note_copied_write(WrittenFile& file, client::CallId call, const meta::Extent& written) {
  std::erase_if(file.fills, [call](const auto& fill) { return call.value == 0 || fill.first < call.value; });
  bool is_overtaken = false;
  std::vector<PageOrigins::Piece> refilled;
  for (const auto& [number, range] : file.fills) {
    is_overtaken |= overlap(range, {written.offset, written.length});
    const u64 begin = std::max(range.offset, written.offset);
    const u64 end = std::min(range.offset + range.length, written.offset + written.length);
    if (begin < end) std::ranges::move(file.origins.in({begin, end - begin}), std::back_inserter(refilled));
  }
  file.origins.set_copy(written);
  for (PageOrigins::Piece& piece : refilled) file.origins.add(std::move(piece));
  return is_overtaken;
}

// The bytes that a read has returned, as chunks and holes wherever the file still has them.
Task<std::vector<meta::Extent>> extents_with(client::CacheAccess* client, InodeId inode, u64 offset,
                                             Buffer served) {
  Result<std::vector<meta::Extent>> extents =
      co_await client->extents(inode, {offset, served.size()}).result();
  if (!extents) co_return std::vector<meta::Extent>();
  for (meta::Extent& extent : *extents) {
    const Buffer bytes = served.slice(extent.offset - offset, extent.length);
    const auto* const in_metadata = std::get_if<meta::InlineData>(&extent.content);
    if (in_metadata == nullptr || in_metadata->bytes.empty()) {
      const Result<Buffer> content = co_await client->read(extent).result();
      if (content && std::ranges::equal(content->span(), bytes.span())) continue;
    }
    extent.content = meta::InlineData{Buffer::copy_of(bytes.span())};
  }
  co_return std::move(*extents);
}

}  // namespace

// A read that overlaps a change may fill pages with or without it.
class [[nodiscard]] KernelCache::Accessing {
 public:
  Accessing(KernelCache& cache, InodeId inode, ContentAccess access) : row(cache, inode), access_(access) {
    for (ContentAccess* const other : row->accesses)
      if (other->is_change != access_.is_change && overlap(other->range, access_.range))
        other->is_overlapped = access_.is_overlapped = true;
    row->accesses.push_back(&access_);
  }
  Accessing(const Accessing&) = delete;
  Accessing& operator=(const Accessing&) = delete;
  ~Accessing() {
    std::erase(row->accesses, &access_);
    if (row->accesses.empty()) row->accesses.shrink_to_fit();
  }
  bool is_overlapped() const { return access_.is_overlapped; }

  const Pinned row;

 private:
  ContentAccess access_;
};

// Asynchronous transfers share the kernel's background queue with the readahead and writeback for which an
// invalidation waits. If they all waited for it, the queue would be full for good.
class [[nodiscard]] KernelCache::Waiting {
 public:
  explicit Waiting(KernelCache& cache) : cache_(cache), is_allowed_(++cache.waiting_transfers_ <= kMax) {}
  Waiting(const Waiting&) = delete;
  Waiting& operator=(const Waiting&) = delete;
  ~Waiting() { --cache_.waiting_transfers_; }
  explicit operator bool() const { return is_allowed_; }

 private:
  static constexpr u32 kMax = kMaxBackgroundRequests / 2;
  KernelCache& cache_;
  bool is_allowed_;
};

meta::ByteRange KernelCache::pages_of(meta::ByteRange range) const {
  const u64 page = options_.page_bytes, begin = range.offset / page * page;
  const u64 end = std::min(range.offset + range.length, PageOrigins::kAll.length);
  return {begin, (end + page - 1) / page * page - begin};
}

Task<Result<client::ReadResult>> KernelCache::read_pages(Transfer at, u64 length) {
  if (client::is_in_snapshot(at.inode)) co_return co_await fs_.read(at.handle, at.offset, length).result();
  fs_.lending().end_write_loan(at.inode);
  const Accessing access(*this, at.inode, {{at.offset, length}});
  KernelInode& known = *access.row;
  if (known.written) {
    auto& fills = known.written->fills;
    if (fills.size() == kMaxBackgroundRequests) fills.erase(fills.begin());
    fills.emplace_back(at.call.value, meta::ByteRange{at.offset, length});
  }
  client::ReadResult got = co_await fs_.read(at.handle, at.offset, length);
  const u64 end = at.offset + got.size();
  const auto may_exceed_size = [&] { return !known.size.is_current() && end > known.size.certain_end(); };
  // During one long invalidation a mapping may read all of a file. A short read must not wait, because the
  // kernel may hear of a larger size.
  std::vector<meta::Extent> extents;
  if ((!got.is_leased || may_exceed_size()) && got.size() == length && known.written &&
      known.written->origins.cached_copy_bytes() > kMaxCopiedBytes)
    extents = co_await extents_with(&client_, at.inode, at.offset, Buffer::join(got.pieces));
  known.pages.on_fill();
  if (got.size() < length) {
    known.size.lower_to(end);
    ++known.voidings;
  }
  if (access.is_overlapped())
    mark_stale(at.inode);
  else if (!got.is_leased)
    mark_stale(at.inode, got.data_version);
  if (!known.written || !options_.merges_mappings) co_return got;
  u64 copy_from = at.offset + length;
  if (access.is_overlapped() || !got.is_leased) {
    copy_from = at.offset;
  } else if (may_exceed_size()) {
    copy_from = std::max(at.offset, known.size.certain_end());
    mark_stale(at.inode);
  }
  note_origin(known, {at.offset, length}, got, copy_from);
  for (const meta::Extent& extent : extents)
    for (PageOrigins::Piece& piece : known.written->origins.in({extent.offset, extent.length})) {
      if (piece.kind != PageOrigins::Kind::copy) continue;
      piece.extent = client::clip_extent(extent, piece.extent.offset, piece.end());
      known.written->origins.add(std::move(piece));
    }
  if (!extents.empty() && !std::exchange(known.written->is_pinning, true))
    scope_.spawn(keep_chunks(known.written));
  record(at.inode, RecordFloor::always);
  co_return got;
}

Task<Result<client::ReadResult>> KernelCache::read_direct(Transfer at, u64 length) {
  client::ReadResult got = co_await fs_.read(at.handle, at.offset, length);
  const std::optional<client::OpenFileState> file = client_.open_file(at.inode);
  if (!file || !lags(file->attributes)) co_return got;
  if (const Waiting waiting(*this); waiting) co_await update(at.inode);
  co_return got;
}

// For a change whose caller holds no page. The pages of its range keep their origins, and then go.
template <class T>
Task<Result<T>> KernelCache::change(InodeId inode, meta::ByteRange range, Task<Result<T>> verb) {
  const meta::ByteRange pages = pages_of(range);
  const Accessing access(*this, inode, {pages, true});
  const auto is_cached = [&] {
    const KernelInode& known = *access.row;
    if (!known.written || !options_.merges_mappings) return known.pages.may_exist();
    return known.written->origins.any_cached(pages);
  };
  if (!orders_writes_ && is_cached())
    if (const Waiting waiting(*this); waiting) co_await invalidate_range(inode, pages);
  // Even a page that is gone may still be on its way back.
  if (access.row->written && !CFS_MUTANT(write_forgets_page_origins)) co_await freeze(inode, pages);
  Result<T> done = co_await std::move(verb).result();
  if ((!is_cached() && !access.is_overlapped()) || CFS_MUTANT(append_leaves_old_pages)) co_return done;
  if (const Waiting waiting(*this); waiting)
    co_await invalidate_range(inode, pages);
  else
    mark_stale(inode);
  co_return done;
}

// The kernel puts an append at the end that it knows.
void KernelCache::note_write(InodeId inode, u64 end, bool append) {
  KernelInode& known = row(inode);
  known.size.on_write(end);
  ++known.voidings;
  if (!append || CFS_MUTANT(client_trusts_append_offset)) return;
  if (const auto file = client_.open_file(inode); file && file->attributes.size != end)
    note_hidden_change(inode);
}

Task<Result<void>> KernelCache::write_direct(Transfer at, Buffer data, bool append) {
  meta::ByteRange range{at.offset, data.size()};
  const u64 end = at.offset + data.size();
  if (const auto file = append ? client_.open_file(at.inode) : std::nullopt)
    range = from(std::min(at.offset, file->attributes.size));
  Result<void> done =
      co_await change(at.inode, range, fs_.write(at.handle, at.offset, std::move(data), append, at.call))
          .result();
  if (done) {
    note_write(at.inode, end, append);
    co_return done;
  }
  // Then a rollback cannot name a size below the earlier writes, and a truncation to one is the program's.
  row(at.inode).size.doubt();
  if (const Waiting waiting(*this); waiting) co_await update(at.inode);
  co_return done;
}

void KernelCache::note_failed_write(InodeId inode) {
  KernelInode* const known = find(inode);
  if (known == nullptr) return;
  known->size.on_failed_write();
  record(inode);
}

// The caller may hold a page, so this waits for no invalidation. The next read does.
Task<Result<void>> KernelCache::write_cached(Transfer at, Buffer data, bool append) {
  const meta::ByteRange range{at.offset, data.size()};
  const meta::Extent written{at.offset, data.size(), meta::InlineData{data}};
  fs_.lending().end_write_loan(at.inode);
  const Accessing access(*this, at.inode, {pages_of(range), true});
  KernelInode& known = *access.row;
  const std::shared_ptr<WrittenFile> file = options_.merges_mappings ? known.written : nullptr;
  // Linux 7.3 zeroes its pages from the size that it knows, where the file may have content.
  const bool may_be_misplaced = !known.size.is_current() && (append || at.offset > known.size.certain_end());
  const bool is_overtaken = file && note_copied_write(*file, at.call, written);
  known.pages.on_fill();
  if (is_overtaken) co_await freeze(at.inode, pages_of(range));
  Result<void> done = co_await fs_.write(at.handle, at.offset, std::move(data), append, at.call).result();
  known.pages.on_fill();
  if (done) note_write(at.inode, range.offset + range.length, append);
  const std::optional<client::OpenFileState> now = client_.open_file(at.inode);
  const bool is_valid = done && now && client_.is_version_leased(at.inode, now->attributes.data_version) &&
                        !is_overtaken && !(may_be_misplaced && !CFS_MUTANT(client_trusts_zeroed_gap)) &&
                        !(access.is_overlapped() && !CFS_MUTANT(client_keeps_missed_pages));
  if (!is_valid) mark_stale(at.inode);
  if (file && is_valid) file->origins.set(range, PageOrigins::Kind::file);
  record(at.inode);
  co_return done;
}

Task<Result<void>> KernelCache::allocate(InodeId inode, client::HandleId handle,
                                         client::AllocateRequest request) {
  const meta::ByteRange range{request.offset, request.length};
  auto step = request.mode == client::AllocateMode::allocate
                  ? fs_.allocate(handle, request)
                  : change(inode, range, fs_.allocate(handle, request));
  co_await std::move(step);
  if (request.keep_size) co_return Result<void>();
  // When its caller runs again, Linux 7.3 zeroes the pages from its size to the range's end. By then they may
  // have other mounts' bytes, and a mapping would write those zeros back.
  const u64 end = range.offset + range.length;
  if (KernelSize& size = row(inode).size; end > size.certain_end()) {
    size.doubt();
    co_await update(inode);
  }
  note_write(inode, end, false);
  record(inode, RecordFloor::always);
  co_return Result<void>();
}

Task<Result<u64>> KernelCache::copy_range(InodeId target, client::CopyRequest request) {
  const u64 copied = co_await change(target, {request.to_offset, request.length}, fs_.copy_range(request));
  if (copied != 0) note_write(target, request.to_offset + copied, false);
  record(target, RecordFloor::always);
  co_return copied;
}

// Linux writes no dirty page back during a truncation, so this must not wait for an invalidation of any.
Task<Result<client::Inode>> KernelCache::truncate(InodeId inode, client::AttributeChange change,
                                                  bool may_be_rollback) {
  const u64 size = std::min(change.size.value_or(0), meta::kFileSizeMax);
  const Accessing access(*this, inode, {pages_of(from(size)), true});
  if (may_be_rollback && size >= access.row->size.floor() && !CFS_MUTANT(client_obeys_rollback))
    co_return co_await resize_without_loss(inode, std::move(change)).result();
  co_return co_await fs_.set_attributes(inode, std::move(change)).result();
}

// The size may be the kernel's own, which may lack other mounts' bytes:
// docs/architecture/kernel.md#failed-writes.
Task<Result<client::Inode>> KernelCache::resize_without_loss(InodeId inode, client::AttributeChange change) {
  const u64 size = *std::exchange(change.size, std::nullopt);
  client::Inode now = co_await fs_.get_attributes(inode);
  if (now.size < size) {
    co_await fs_.allocate(change.handle, {.offset = size - 1, .length = 1});
    auto step = change.clear_set_id && (now.mode & (meta::kSetUser | meta::kSetGroup)) != 0
                    ? fs_.set_attributes(inode, std::move(change))
                    : fs_.get_attributes(inode);
    now = co_await std::move(step);
    co_return now;
  }
  if (now.size == size) co_return now;
  KernelInode& known = row(inode);
  known.size.doubt();
  if (known.pages.may_exist() || known.is_updating)
    scope_.spawn(update(inode));
  else
    co_await update(inode);
  known.size.set_floor(known.size.minimum());  // so the same call cannot be a rollback again
  record(inode, RecordFloor::always);
  co_return fail(Errc::busy, "Linux may be undoing a failed write, which would remove another mount's bytes");
}

}  // namespace claudefs::access::fuse
