#include <algorithm>

#include "base/probe.h"
#include "client/detail/read/reader.h"
#include "codec/chunker.h"
#include "meta/extent_places.h"

namespace claudefs::client {
namespace {
constexpr int kAttempts = 64;
constexpr runtime::Duration kFollowedFor = std::chrono::seconds(60);  // after a read
constexpr std::size_t kMinPlacesPrefetched = 16;  // fewer are probably in the segment of the read itself
constexpr u64 kLookBack = 4_MiB;
// The cache also keeps what was just read, and that is as much as what is ahead.
constexpr u64 kCachePartAhead = 3;
constexpr u64 kStepsAhead = 4;
constexpr u64 kToldAhead = 64_MiB;  // for all streams together
constexpr u64 kToldAtOnce = 16_MiB;
// The caches also keep the records that were just read, and the chunks that cannot be read in parts.
constexpr u64 kCachedPerRecordByte = 4;
constexpr u64 kMinStrideRecord = 16_KiB;
constexpr u64 kPartOverhead = 256;
constexpr u64 kMaxDenseStride = 64;  // records; beyond it, the extents of the gaps cost more than a request
}  // namespace

Task<Result<void>> Reader::ensure_current(FilePtr file) {
  // Buffered bytes are valid only under the write lease: without it another client may have written since.
  // Those under a range lease are committed by the recall that the request below causes.
  if (file->has_buffered_bytes() && !file->range_lease.held && leases_.held(file->id()) != LeaseMode::write)
    (void)co_await write_leases_.get(file->id());
  co_await leases_.settled(file->id());
  // A lease alone is not enough. It may have come with an answer whose attributes nobody has taken over, like
  // a page of a listing.
  if (leases_.attributes(file->id()) != nullptr) co_return Result<void>();
  const u64 started = leases_.now();
  const meta::InodeReply reply = co_await fetch_attributes(file->id());
  (void)files_.learn(started, reply.inode);
  co_return Result<void>();
}

Task<Result<meta::InodeReply>> Reader::fetch_attributes(InodeId inode) {
  FilePtr file = is_in_snapshot(inode) ? nullptr : files_.find(inode);
  if (file != nullptr && file->last_read && common_.env.now() - *file->last_read < kFollowedFor)
    return fetch_changes(std::move(file));
  return session_.ask(inode.shard(), meta::GetAttributes(inode));
}

Task<Result<meta::InodeReply>> Reader::fetch_changes(FilePtr file) {
  const SessionId session = session_.id();
  meta::with_changes::GetAttributes get;
  get.inode = file->id();
  get.since = file->extents.version();
  const meta::FileChangesReply reply = co_await session_.ask(file->id().shard(), get);
  session_.server_clock().saw(reply.inode.changed);
  if (reply.changes && file->extents.version() == get.since && session_.is_current(session)) {
    file->extents.advance(reply.inode.data_version, *reply.changes);
    (void)files_.present(reply.inode);
  }
  co_return meta::InodeReply{reply.inode};
}

// Large files share a budget beyond what any file may keep.
u64 Reader::extent_limit(const OpenFile& file) const {
  u64 left = session_.chunk_io()->pieces_bytes();
  if (file.extents.memory() > ExtentCache::kMemoryMost)
    for (const auto& [inode, other] : files_.all())
      if (other.get() != &file && other->extents.memory() > ExtentCache::kMemoryMost)
        left -= std::min(left, other->extents.memory());
  return std::max(left, ExtentCache::kMemoryMost);
}

void Reader::prefetch_places(const std::vector<meta::Extent>& extents, u64 needed_end) {
  std::vector<meta::ChunkRef> chunks;
  for (const meta::Extent& extent : extents)
    if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content); ref && extent.offset >= needed_end)
      chunks.push_back(*ref);
  if (chunks.size() >= kMinPlacesPrefetched) session_.chunk_io()->prefetch_places(std::move(chunks));
}

Task<Result<void>> Reader::load_extents(FilePtr file, u64 offset, u64 end, u64 ask_for, bool is_random) {
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    const std::optional<u64> unknown = file->extents.first_unknown(offset, end);
    if (!unknown) co_return Result<void>();
    if (attempt == 0) file->extents.make_room(extent_limit(*file));
    // Look back only once: the answer may be full before it comes to `unknown`.
    const ExtentCache::Range asked =
        file->extents.to_ask_for({*unknown, end}, ask_for, attempt == 0 ? kLookBack : 0);
    meta::with_places::GetExtents get;
    get.inode = file->id();
    get.offset = asked.offset;
    get.length = asked.end - asked.offset;
    get.wants_places = file->attributes.size >= common_.options.flush_run_bytes / 2;
    meta::PlacedExtentsReply reply = co_await session_.ask(file->id().shard(), std::move(get));
    session_.chunk_io()->take_hints(reply.places);
    file->learn(reply.inode);
    // A commit by this client overtook the answer, which shows the old content. Ask again.
    if (reply.inode.data_version != file->extents.version()) {
      CFS_PROBE(client_extents_overtaken, "a commit overtakes the answer to a question for extents");
      continue;
    }
    u64 known_until = asked.end;
    if (reply.truncated && !reply.extents.empty())
      known_until = reply.extents.back().offset + reply.extents.back().length;
    if (is_random) prefetch_places(reply.extents, end);
    file->extents.learn(asked.offset, known_until, std::move(reply.extents));
  }
  co_return fail(Errc::busy, "the file changes faster than its extents can be read");
}

struct Reader::Part {
  Part(runtime::Executor& executor, u32 from, u32 count) : offset(from), length(count), fetched(executor) {}
  const u32 offset, length;
  runtime::Event fetched;
  Buffer bytes;  // empty after an error
};

Reader::PartPtr Reader::find_part(const codec::ChunkHash& hash, u32 offset, u32 length) const {
  if (const std::vector<PartPtr>* parts = parts_.peek(hash))
    for (const PartPtr& part : *parts)
      if (part->offset <= offset && u64{offset} + length <= u64{part->offset} + part->length) return part;
  return nullptr;
}

void Reader::fetch_part_ahead(const meta::Extent& extent) {
  const auto* ref = std::get_if<meta::ChunkRef>(&extent.content);
  const auto length = static_cast<u32>(extent.length);
  if (ref == nullptr || !common_.scope.accepting() || find_part(ref->hash, ref->offset_in_chunk, length))
    return;
  const std::vector<PartPtr>* known = parts_.peek(ref->hash);
  std::vector<PartPtr> parts = known != nullptr ? *known : std::vector<PartPtr>();
  const auto part = std::make_shared<Part>(common_.env.executor(), ref->offset_in_chunk, length);
  PartPtr first = parts.empty() ? nullptr : parts.front();
  parts.push_back(part);
  u64 memory = 0;
  for (const PartPtr& each : parts) memory += kPartOverhead + each->length;
  parts_.put(ref->hash, std::move(parts), memory);
  common_.scope.spawn(fetch_part(*ref, part, std::move(first)));
}

// The chunk's `first` part brings its proof, or else all of it, which the others then need not fetch again.
Task<void> Reader::fetch_part(meta::ChunkRef ref, PartPtr part, PartPtr first) {
  if (first != nullptr) co_await first->fetched.wait();
  const std::shared_ptr<data::ChunkIo> io = session_.chunk_io();
  const Result<Buffer> bytes = co_await io->read_only_part(ref, part->offset, part->length).result();
  if (bytes) part->bytes = Buffer::copy_of(bytes->span());  // a slice would keep its whole chunk
  part->fetched.set();
}

Task<Result<Buffer>> Reader::read_chunk(meta::ChunkRef ref, u32 offset, u32 length, bool in_order) {
  if (const PartPtr part = find_part(ref.hash, offset, length)) {
    co_await part->fetched.wait();
    if (!part->bytes.empty()) co_return part->bytes.slice(offset - part->offset, length);
  }
  const std::shared_ptr<data::ChunkIo> io = session_.chunk_io();  // a new session has another
  if (!in_order && !fetching_.contains(ref.hash))
    co_return co_await io->read_part(ref, offset, length).result();
  const Buffer chunk = co_await io->read(ref);
  if (chunk.size() < u64{offset} + length)
    co_return fail(Errc::corrupt, "an extent reaches beyond its chunk");
  co_return chunk.slice(offset, length);
}

void Reader::fetch_ahead(const meta::Extent& extent) {
  const auto* ref = std::get_if<meta::ChunkRef>(&extent.content);
  if (ref != nullptr && common_.scope.accepting()) common_.scope.spawn(fetch_chunk(*ref));
}

// The chunk store keeps what it has fetched.
Task<void> Reader::fetch_chunk(meta::ChunkRef ref) {
  const std::shared_ptr<data::ChunkIo> io = session_.chunk_io();
  if (!fetching_.insert(ref.hash).second) co_return;
  (void)co_await io->read(ref).result();
  fetching_.erase(ref.hash);
}

void Reader::follow_stride(const FilePtr& file, ReadStride& stride, u64 offset, u64 end) {
  const u64 memory = std::min(budget().memory, 2 * common_.options.read_ahead_bytes) / kCachedPerRecordByte;
  std::vector<meta::ByteRange> records = stride.note(offset, end, file->attributes.size, {memory, all_read_});
  if (records.empty() || records.front().length < kMinStrideRecord) return;
  // Without a lease others are writing, and a request for extents would recall theirs.
  if (leases_.attributes(file->id()) == nullptr) return;
  // Whole chunks share requests, and cost less than parts with short gaps.
  const bool is_dense = 4 * records.front().length >= 3 * stride.stride();
  if (records.back().offset - records.front().offset <=
      kMaxDenseStride * records.front().length * records.size())
    return common_.scope.spawn(fetch_records(file, std::move(records), is_dense));
  for (const meta::ByteRange& record : records) common_.scope.spawn(fetch_records(file, {record}, is_dense));
}

Task<void> Reader::fetch_records(FilePtr file, std::vector<meta::ByteRange> records, bool is_dense) {
  CFS_PROBE(client_stride_ahead, "a client fetches records ahead of strided reads");
  // The extents of the next batch come too.
  const u64 ask_for = std::min<u64>(4 * (records.back().offset - records.front().offset), 64_MiB);
  for (const meta::ByteRange& record : records) {
    const u64 end = record.offset + record.length;
    if (!common_.scope.accepting() ||
        !co_await load_extents(file, record.offset, end, ask_for, true).result())
      co_return;
    for (const meta::Extent& extent : file->extents.in(record.offset, end))
      is_dense ? fetch_ahead(extent) : fetch_part_ahead(meta::part_of(extent, record.offset, end));
  }
}

Task<Result<void>> Reader::load_to_read(FilePtr file, u64 offset, u64 end) {
  if (file->reads.is_of_stream({offset, end, file->attributes.size}))
    return load_extents(std::move(file), offset, end);
  const u64 ask_for =
      file->extents.worth_asking_for(file->attributes.allocated_bytes, session_.chunk_io()->pieces_bytes());
  return load_extents(std::move(file), offset, end, ask_for, true);
}

// Returns how far the extents in [offset, end) are known, and begins to load more.
u64 Reader::known_ahead(const FilePtr& file, u64 offset, u64 end) {
  const std::optional<u64> unknown =
      file->extents.first_unknown(offset, std::min(end, file->attributes.size));
  // Inline content comes with its extents, and would fill the cache before it is read.
  const bool has_room = file->extents.content_bytes() < ExtentCache::kMemoryMost / 4;
  if (unknown && has_room && common_.scope.accepting() && !std::exchange(file->loads_ahead, true))
    common_.scope.spawn(load_ahead(file, *unknown));
  return unknown.value_or(end);
}

// The distance is twice what was read in order so far: who stops early has not caused much.
void Reader::tell_what_follows(const FilePtr& file, ReadSequence& sequence) {
  const u64 read = sequence.next - sequence.begun;
  if (read < common_.options.long_read_bytes) return;
  const u64 from = std::max(sequence.expected, sequence.until);
  const u64 ahead = std::min(2 * read, std::max(2 * sequence.ahead, sequence.share_of(kToldAhead)));
  const u64 until = known_ahead(file, from, sequence.next + ahead);
  if (until < from + std::min(ahead / 2, kToldAtOnce)) return;
  std::vector<meta::ChunkRef> chunks;
  for (const meta::Extent& extent : file->extents.in(from, until))
    if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content)) chunks.push_back(*ref);
  sequence.expected = until;
  if (!chunks.empty()) session_.chunk_io()->expect(std::move(chunks));
}

Task<void> Reader::load_ahead(FilePtr file, u64 offset) {
  (void)co_await load_extents(file, offset, offset + 1).result();
  file->loads_ahead = false;
}

AheadBudget Reader::budget() const {
  return {session_.chunk_io()->cache_bytes() / kCachePartAhead, all_read_};
}

// Many streams that each cached a large chunk would evict each other's, so they read parts instead.
static bool is_chunk_too_long(const OpenFile& file, u64 offset, u64 cache_share) {
  if (cache_share >= codec::kMaxChunkLength) return false;
  return std::ranges::any_of(file.extents.in(offset, offset + 1), [cache_share](const meta::Extent& extent) {
    const auto* ref = std::get_if<meta::ChunkRef>(&extent.content);
    return ref != nullptr && codec::is_large_chunk(ref->chunk_length) && ref->chunk_length > cache_share;
  });
}

bool Reader::read_ahead(const FilePtr& file, u64 offset, u64 end) {
  all_read_ += end - offset;
  window_.note(end - offset);
  ReadSequence& sequence =
      file->reads.note({offset, end, file->attributes.size, all_read_},
                       {std::max(common_.options.read_ahead_bytes, window_.bytes()), budget().memory});
  if (sequence.ahead == 0) return sequence.goes_backwards();
  tell_what_follows(file, sequence);
  if (is_chunk_too_long(*file, offset, sequence.ahead)) return false;
  const u64 until = known_ahead(file, sequence.until, sequence.next + sequence.ahead);
  if (sequence.until >= until) return true;
  // Chunks that are fetched at the same time share calls.
  if (sequence.until > sequence.next + sequence.ahead - sequence.ahead / kStepsAhead) return true;
  for (const meta::Extent& extent : file->extents.in(sequence.until, until)) {
    if (extent.offset < sequence.until) continue;
    sequence.until = extent.offset + extent.length;
    fetch_ahead(extent);
  }
  return true;
}

}  // namespace claudefs::client
