#include <algorithm>
#include <span>

#include "base/mutant.h"
#include "base/probe.h"
#include "client/detail/state.h"

namespace claudefs::client {
namespace {

constexpr int kFreshExtents = 3;

using Segment = DirtySet::Piece;  // a range of the file and its bytes

// What a read wants of a file.
struct Range {
  u64 offset, end;
  bool in_order;  // it continues other reads
};

// The content of an extent in the range. An inline extent may hold fewer bytes than it covers: the rest reads
// as zeros.
Task<Result<Buffer>> content_of(State& state, meta::Extent extent, Range range) {
  const u64 from = std::max(range.offset, extent.offset) - extent.offset;
  const u64 to = std::min(range.end - extent.offset, extent.length);
  if (const auto* in_metadata = std::get_if<meta::InlineData>(&extent.content)) {
    const u64 end = std::min<u64>(to, in_metadata->bytes.size());
    co_return from < end ? in_metadata->bytes.slice(from, end - from) : Buffer();
  }
  const meta::ChunkRef ref = std::get<meta::ChunkRef>(extent.content);
  Result<Buffer> got = co_await state.reader
                           .read_chunk(ref, static_cast<u32>(ref.offset_in_chunk + from),
                                       static_cast<u32>(to - from), range.in_order)
                           .result();
  if (!got && CFS_MUTANT(client_zeros_for_missing)) co_return Buffer::zeros(to - from);
  co_return got;
}

// The committed content of the range, ascending and without holes.
Task<Result<std::vector<Segment>>> committed(State& state, FilePtr file, Range range) {
  co_await state.reader.load_extents(file, range.offset, range.end);
  const std::vector<meta::Extent> extents = file->extents.in(range.offset, range.end);
  std::vector<Result<Buffer>> contents;
  if (extents.size() == 1) {
    contents.push_back(co_await content_of(state, extents.front(), range).result());
  } else {
    std::vector<Task<Result<Buffer>>> reads;
    for (const meta::Extent& extent : extents) reads.push_back(content_of(state, extent, range));
    contents = co_await runtime::join_all(state.env.executor(), std::move(reads));
  }
  std::vector<Segment> out;
  for (std::size_t i = 0; i < extents.size(); ++i) {
    if (!contents[i]) co_return fail(std::move(contents[i].error()));
    if (!contents[i]->empty())
      out.push_back({std::max(range.offset, extents[i].offset), std::move(*contents[i])});
  }
  co_return out;
}

bool cover_all(const std::vector<Segment>& segments, u64 offset, u64 end) {
  for (const Segment& segment : segments) {
    if (segment.offset != offset) return false;
    offset += segment.data.size();
  }
  return offset == end;
}

ReadResult as_pieces(std::vector<Segment> segments) {
  ReadResult result;
  for (Segment& segment : segments) result.pieces.push_back(std::move(segment.data));
  return result;
}

// Adds the range, with later layers over earlier ones. Bytes that no layer has are zeros. It copies nothing,
// because the main reactor runs it.
void add_merged(ReadResult& out, std::span<const std::vector<Segment>* const> layers, u64 offset, u64 end) {
  if (layers.empty()) {
    static const Buffer zeros = Buffer::zeros(1_MiB);
    for (; offset < end; offset += zeros.size())
      out.pieces.push_back(zeros.slice(0, std::min<u64>(zeros.size(), end - offset)));
    return;
  }
  const std::vector<Segment>& top = *layers.back();
  const auto below = layers.first(layers.size() - 1);
  const auto end_of = [](const Segment& segment) -> u64 { return segment.offset + segment.data.size(); };
  for (auto at = std::ranges::upper_bound(top, offset, {}, end_of); at != top.end() && at->offset < end;
       ++at) {
    const u64 from = std::max(offset, at->offset), to = std::min(end, end_of(*at));
    if (offset < from) add_merged(out, below, offset, from);
    out.pieces.push_back(at->data.slice(from - at->offset, to - from));
    offset = to;
  }
  if (offset < end) add_merged(out, below, offset, end);
}

}  // namespace

Task<Result<ReadResult>> read_known(State& state, FilePtr file, u64 offset, u64 length) {
  // Take these before the committed content: a write-back that ends meanwhile moves bytes from here to there.
  const std::vector<Segment> newest = file->dirty.in(offset, length);
  const std::vector<Segment> older =
      state.files.shows_flushing(*file) ? file->flushing.in(offset, length) : std::vector<Segment>();
  u64 end = std::min(offset + length, state.files.visible(*file).size);
  if (offset >= end) co_return ReadResult{};
  if (cover_all(newest, offset, end)) co_return as_pieces(newest);
  if (newest.empty() && cover_all(older, offset, end)) co_return as_pieces(older);

  co_await state.reader.load_to_read(file, offset, end);
  const Range range{offset, end, state.reader.read_ahead(file, offset, end)};
  Result<std::vector<Segment>> stored = co_await committed(state, file, range).result();
  for (int attempt = 0; !stored && attempt < kFreshExtents; ++attempt) {
    // The extents may be of an old version whose chunks are gone. Try again with fresh ones.
    CFS_PROBE(client_read_with_fresh_extents, "content is not where the known extents say");
    file->extents.reset(file->attributes.data_version);
    stored = co_await committed(state, file, range).result();
    // Fresh extents help only if content is gone. After other errors the read has waited already.
    if (!stored && stored.error().code != Errc::corrupt) break;
  }
  std::vector<Segment> content = co_await std::move(stored);
  if (newest.empty() && older.empty() && cover_all(content, offset, end))
    co_return as_pieces(std::move(content));
  const std::vector<const std::vector<Segment>*> layers{&content, &older, &newest};
  ReadResult merged;
  add_merged(merged, layers, offset, end);
  co_return merged;
}

namespace {

// Makes the file's attributes current. Returns ReadResult::is_leased.
Task<Result<bool>> begin_read(State& state, FilePtr file) {
  const InodeId inode = file->id();
  const auto is_granted = [&] {
    return state.leases.granted(inode) != LeaseMode::none && !state.leases.is_leaving(inode);
  };
  const bool had_lease = is_granted();
  const u64 recalls = file->range_lease.recalls;  // counts those of any lease
  co_await state.reader.ensure_current(file);
  // A lease that began during the wait may be newer than the attributes.
  const bool kept_lease = had_lease && recalls == file->range_lease.recalls;
  const Inode* const leased = state.leases.attributes(inode);
  if (leased != nullptr) file->learn(*leased);
  co_return is_granted() && (kept_lease || leased != nullptr);
}

Task<Result<ReadResult>> read_content(State& state, FilePtr file, u64 offset, u64 length,
                                      bool keep_access_time) {
  if (offset > meta::kFileSizeMax) co_return ReadResult{};
  length = std::min(length, meta::kFileSizeMax - offset);
  u64 size = state.files.visible(*file).size;
  if (length == 0 || offset >= size) co_return ReadResult{};
  if (!keep_access_time) state.read_times.note(file->attributes);
  for (;;) {
    ReadResult got = co_await read_known(state, file, offset, length);
    const u64 before = std::exchange(size, state.files.visible(*file).size);
    // The file was cut meanwhile. What it has lost must not read as zeros.
    if (got.size() != 0 && size < offset + got.size() && !CFS_MUTANT(read_beyond_new_size)) continue;
    if (before >= offset + length) co_return got;
    // A cache fills the rest of a short answer with zeros. If it has heard of a larger size meanwhile, it
    // takes these zeros for content.
    if (size <= before || CFS_MUTANT(read_ends_at_old_size)) co_return got;
  }
}

Task<Result<ReadResult>> read_once(State& state, HandleId handle, u64 offset, u64 length) {
  Handle* const found = co_await state.files.find_usable_handle(handle);
  const FilePtr file = found->file;
  const bool keep_access_time = found->flags.keep_access_time;
  const bool is_leased = co_await begin_read(state, file);
  file->last_read = state.env.now();
  const u64 data_version = file->attributes.data_version;
  ReadResult got = co_await read_content(state, file, offset, length, keep_access_time);
  got.is_leased = is_leased;
  got.data_version = data_version;
  co_return got;
}

}  // namespace

Task<Result<ReadResult>> FileSystem::read(HandleId handle, u64 offset, u64 length) {
  State& state = *state_;
  const FilePtr file = co_await state.files.file_of(handle);
  const u64 size = state.files.visible(*file).size;
  const auto timer =
      co_await state.gate.admit(qos::Resource::read, std::min(length, size - std::min(size, offset)));
  const runtime::Instant began = state.env.now();
  Handle* const found = co_await state.files.find_handle(handle);
  if (offset < size && length != 0 && state.gate.is_free(qos::Resource::read))
    state.reader.follow_stride(file, found->stride, offset, offset + std::min(length, size - offset));
  if (offset == 0) state.prefetch.on_first_read(*file);
  for (;;) {
    const SessionId session = state.session.id();
    Result<ReadResult> got = co_await read_once(state, handle, offset, length).result();
    // Bytes that went with the session would lie over what others have written since.
    if (got && !state.session.is_current(session) && !CFS_MUTANT(read_outlives_its_session)) continue;
    if (got) co_return got;
    const Error error = got.error();
    if (!co_await state.session.may_try_again(began, error)) co_return got;
  }
}

}  // namespace claudefs::client
