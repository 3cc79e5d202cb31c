// The writeback of mapped pages: docs/architecture/kernel.md#mappings.
#include "access/fuse/kernel/cache.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::access::fuse {

using runtime::Task;

namespace {

constexpr u64 kMaxFrozenBytes = u64{256} << 20;  // of memory, for one file: about 170 GB of chunks
constexpr u64 kMaxWrittenBackBytes = u64{16} << 20;
// A chunk outlives its last reference by 5 s, and a pin by five minutes.
constexpr runtime::Duration kPinAfter = std::chrono::seconds(1), kPinEvery = std::chrono::minutes(2);
constexpr std::size_t kChunksPerPin = 1024;

}  // namespace

// Before `copy_from`, the file keeps the bytes. The kernel fills the rest of a short read with zeros.
void KernelCache::note_origin(KernelInode& row, meta::ByteRange range, const client::ReadResult& got,
                              u64 copy_from) const {
  PageOrigins& origins = row.written->origins;
  origins.set({range.offset, copy_from - range.offset}, PageOrigins::Kind::file);
  const u64 end = range.offset + range.length;
  if (copy_from == end) return;
  // The pieces could keep much larger chunks in memory.
  const meta::Extent served{range.offset, range.length,
                            meta::InlineData{Buffer::copy_of(Buffer::join(got.pieces).span())}};
  // Linux reads no page that begins beyond its size, so it can zero a part of only the last.
  const u64 reached = std::max(row.size.reached(), pages_of({end - 1, 1}).offset);
  const u64 certain = row.size.is_current() ? end : std::clamp(reached, copy_from, end);
  if (copy_from < certain) origins.set_copy(client::clip_extent(served, copy_from, certain));
  if (certain < end) origins.set_copy(client::clip_extent(served, certain, end), true);
}

// Call this before the file's content changes beneath its pages.
Task<void> KernelCache::freeze(InodeId inode, meta::ByteRange range) {
  const Pinned known(*this, inode);
  const std::shared_ptr<WrittenFile> file = known->written;
  if (!file) co_return;
  const u64 end = range.offset + range.length;
  while (const auto next = file->origins.first_of_file(range)) {
    Result<std::vector<meta::Extent>> content = fail(Errc::too_big, "too many pages are cached");
    if (file->origins.cached_copy_bytes() < kMaxFrozenBytes)
      content = co_await client_.extents(inode, *next).result();
    if (!content) file->origins.freeze({next->offset, next->length, {}}, PageOrigins::Kind::lost);
    if (content)
      for (const meta::Extent& extent : *content) file->origins.freeze(extent);
    const u64 reached =
        content ? content->back().offset + content->back().length : next->offset + next->length;
    range = {reached, end - reached};
    if (!std::exchange(file->is_pinning, true)) scope_.spawn(keep_chunks(file));
  }
  record(inode);
}

// Linux writes dirty pages back one at a time, so an invalidation may take long.
Task<void> KernelCache::keep_chunks(std::weak_ptr<WrittenFile> file) {
  std::map<codec::ChunkHash, runtime::Instant> pinned_at;
  for (;;) {
    co_await env_.executor().sleep(kPinAfter);
    std::vector<meta::Extent> due;
    {
      const std::shared_ptr<WrittenFile> held = file.lock();
      if (!held) co_return;
      held->is_pinning = held->origins.cached_copy_bytes() != 0;
      if (!held->is_pinning) co_return;
      for (PageOrigins::Piece& piece : held->origins.in(held->origins.cached_copies())) {
        const auto* const chunk = std::get_if<meta::ChunkRef>(&piece.extent.content);
        if (chunk == nullptr || !piece.is_cached) continue;
        const auto [at, is_new] = pinned_at.try_emplace(chunk->hash);
        if (!is_new && env_.now() < at->second + kPinEvery) continue;
        at->second = env_.now();
        due.push_back(std::move(piece.extent));
      }
    }
    for (std::size_t first = 0; first < due.size(); first += kChunksPerPin) {
      const auto batch = std::span(due).subspan(first, std::min(kChunksPerPin, due.size() - first));
      (void)co_await client_.pin({batch.begin(), batch.end()}).result();
    }
  }
}

// The pages of a writeback as the kernel got them. Nothing if that is lost.
Task<std::optional<Buffer>> KernelCache::base_of(std::shared_ptr<WrittenFile> file, u64 offset, Buffer data) {
  const std::vector<PageOrigins::Piece> pieces = file->origins.in({offset, data.size()});
  std::vector<Task<Result<Buffer>>> reads;
  for (const PageOrigins::Piece& piece : pieces) {
    if (piece.kind != PageOrigins::Kind::copy) co_return std::nullopt;
    reads.push_back(client_.read(piece.extent));
  }
  const std::vector<Result<Buffer>> contents = co_await runtime::join_all(env_.executor(), std::move(reads));
  Buffer base = Buffer::allocate(data.size());
  u64 at = 0;
  for (std::size_t i = 0; i < pieces.size(); ++i) {
    if (!contents[i] || pieces[i].extent.offset != offset + at) co_return std::nullopt;
    copy_bytes(*contents[i], base.data() + at);
    const u64 end = at + contents[i]->size();
    for (; pieces[i].may_be_zeroed && at < end; ++at)
      if (data.data()[at] == std::byte{0}) base.data()[at] = std::byte{0};
    at = end;
  }
  co_return at == data.size() ? std::optional(std::move(base)) : std::nullopt;
}

// After a failure, Linux keeps the pages as clean ones, although the file lacks their stores.
Task<Result<void>> KernelCache::write_back(Transfer at, Buffer data) {
  const meta::ByteRange pages = pages_of({at.offset, data.size()});
  Result<void> done = co_await write_pages(at, std::move(data)).result();
  if (!done) scope_.spawn(drop_unwritten(at.inode, pages));
  co_return done;
}

Task<Result<void>> KernelCache::write_pages(Transfer at, Buffer data) {
  const Pinned known(*this, at.inode);
  const std::shared_ptr<WrittenFile> file = known->written;
  client::CachedWrite write{at.handle, at.offset, data};
  if (!file || !options_.merges_mappings || CFS_MUTANT(mapping_writes_whole_pages)) {
    (void)co_await client_.write_back(std::move(write));
    co_return Result<void>();
  }
  const meta::ByteRange range{at.offset, data.size()};
  file->origins.fill_gaps(range);  // a failover keeps the pages of the other site
  if (file->origins.is_file(range)) {
    client::CachedWrite whole = write;
    whole.is_current = [file, range] { return file->origins.is_file(range); };
    if (co_await client_.write_back(std::move(whole))) co_return Result<void>();
  }
  co_await freeze(at.inode, pages_of(range));
  write.base = co_await base_of(file, at.offset, data);
  if (!write.base) {
    log::warn("fuse", "cannot tell which bytes a mapping has changed; its pages go to lost+found",
              {log::kv("inode", at.inode)});
    client_.reject_changes(at.inode);
  }
  CFS_PROBE(fuse_mapping_merged, "a mapping's page comes back after the file may have changed");
  (void)co_await client_.write_back(std::move(write));
  // Linux has zeroed the last page beyond its size.
  const meta::ByteRange pages = pages_of(range);
  const bool was_cached = file->origins.any_cached(range);
  file->origins.set_copy(
      {at.offset, pages.offset + pages.length - at.offset, meta::InlineData{std::move(data)}});
  if (!was_cached || file->origins.cached_copy_bytes() > kMaxWrittenBackBytes || !known->is_updating)
    scope_.spawn(invalidate_range(at.inode, pages));
  record(at.inode);
  co_return Result<void>();
}

}  // namespace claudefs::access::fuse
