#include "site/detail/window.h"

#include "codec/naming_key.h"
#include "meta/image_ids.h"
#include "runtime/compute.h"

namespace claudefs::site {
namespace {

Task<Result<meta::GetExtentsReply>> get_extents(Replica* replica, FileVersion file, meta::GetExtents get) {
  const meta::ReadSnapshot past{{replica->volume.id, file.snapshot}, {}, get};
  const bool is_live = file.snapshot == meta::SnapshotId{};
  const Error gone{Errc::conflict, "it is being written"};
  if (file.inode.shard().value >= replica->shard_count) co_return fail(gone);
  const Buffer request = is_live ? wire::encode(get) : wire::encode(past);
  const Result<Buffer> body =
      co_await replica->router
          .call_raw(file.inode.shard(), is_live ? get.kKind : past.kKind, cluster::RequestId(), request)
          .result();
  if (!body) co_return fail(body.error().code == Errc::stale ? gone : body.error());
  auto reply = co_await wire::decode<meta::GetExtentsReply>(*body);
  if (meta::owning_volume(reply.inode.volume) != replica->volume.id) co_return fail(gone);
  if (file.data_version != kAnyDataVersion && reply.inode.data_version != file.data_version &&
      !CFS_MUTANT(site_mixes_versions))
    co_return fail(gone);
  co_return reply;
}

Task<Result<void>> read_extent(Replica* replica, meta::Extent extent, std::byte* into) {
  const auto& chunk = std::get<meta::ChunkRef>(extent.content);
  const Buffer plain = co_await replica->chunks->read(chunk);
  if (plain.size() < chunk.offset_in_chunk + extent.length)
    co_return fail(Errc::corrupt, "a chunk is too short; run `claudefs fsck`");
  copy_bytes(plain.slice(chunk.offset_in_chunk, extent.length), into);
  co_return Result<void>();
}

}  // namespace

Task<Result<Window>> load_window(Replica* replica, FileVersion file, u64 offset, u64 length) {
  if (offset > meta::kFileSizeMax || length > kWindowBytes) co_return fail(Errc::invalid_argument);
  Window window{offset, offset + length, offset + length};
  for (bool more = true; more;) {
    const meta::GetExtentsReply page =
        co_await get_extents(replica, file, meta::GetExtents(file.inode, offset, window.end - offset));
    window.end = std::clamp(page.inode.size, window.begin, window.end);
    for (const meta::Extent& extent : page.extents)
      if (extent.offset < window.end) window.extents.push_back(meta::part_of(extent, offset, window.end));
    if (page.truncated) offset = page.extents.back().offset + page.extents.back().length;
    more = page.truncated && offset < window.end;
  }
  if (!window.extents.empty()) co_return window;
  const meta::GetExtentsReply rest =
      co_await get_extents(replica, file, meta::GetExtents(file.inode, window.end, meta::kFileSizeMax, 1));
  window.next = std::max(window.next, rest.extents.empty() ? rest.inode.size : rest.extents.front().offset);
  co_return window;
}

Task<Result<Buffer>> read_window(Replica* replica, Window window) {
  constexpr std::size_t kConcurrentReads = 64;
  // A file may shrink between two pages of its extents.
  if (!window.extents.empty() && window.extents.back().offset + window.extents.back().length > window.end)
    co_return fail(Errc::conflict, "it is being written");
  Buffer data = Buffer::zeros(window.end - window.begin);
  std::vector<Task<Result<void>>> reads;
  for (const meta::Extent& extent : window.extents) {
    std::byte* const into = data.data() + (extent.offset - window.begin);
    if (const auto* bytes = std::get_if<meta::InlineData>(&extent.content))
      copy_bytes(bytes->bytes, into);
    else
      reads.push_back(read_extent(replica, extent, into));
    if (reads.size() == kConcurrentReads || &extent == &window.extents.back())
      co_await run_all(&replica->env, std::exchange(reads, std::vector<Task<Result<void>>>()));
  }
  co_return data;
}

Task<Result<std::vector<codec::ChunkHash>>> hash_buffers(Replica* replica, codec::SecretKey key,
                                                         std::vector<Buffer> buffers) {
  const auto hashes = std::make_shared<std::vector<codec::ChunkHash>>(buffers.size());
  u64 bytes = 0;
  for (const Buffer& buffer : buffers) bytes += buffer.size();
  const auto work = [hashes, key, all = std::move(buffers)](std::size_t i) {
    (*hashes)[i] = codec::hash_with(key, all[i]);
  };
  co_await runtime::compute(replica->env, hashes->size(), bytes, work);
  co_return std::move(*hashes);
}

Task<Result<ListPieces::Reply>> answer(Replica* replica, ListPieces request) {
  const Window window = co_await load_window(replica, request.file, request.offset);
  meta::ContentDelta layout{{{window.begin, window.end}}, window.extents};
  for (meta::Extent& extent : layout.extents)
    if (auto* chunk = std::get_if<meta::ChunkRef>(&extent.content)) chunk->hint = {};
  ListPieces::Reply reply{codec::hash_with(request.key, wire::encode(layout)), {}, window.next};
  if (reply.layout == request.known || window.extents.empty()) co_return reply;
  // Tiny extents, as appends leave them, travel together.
  for (const meta::Extent& extent : window.extents) {
    Piece* const last = reply.pieces.empty() ? nullptr : &reply.pieces.back();
    if (last != nullptr && extent.offset + extent.length - last->offset <= meta::kInlineMax / 2)
      last->length = extent.offset + extent.length - last->offset;
    else
      reply.pieces.push_back({extent.offset, extent.length});
  }
  const Buffer data = co_await read_window(replica, window);
  std::vector<Buffer> parts;
  for (const Piece& piece : reply.pieces)
    parts.push_back(data.slice(piece.offset - window.begin, piece.length));
  const std::vector<codec::ChunkHash> hashes = co_await hash_buffers(replica, request.key, std::move(parts));
  for (std::size_t i = 0; i < hashes.size(); ++i) reply.pieces[i].hash = hashes[i];
  co_return reply;
}

Task<Result<ReadPieces::Reply>> answer(Replica* replica, ReadPieces request) {
  if (request.ranges.empty()) co_return fail(Errc::invalid_argument);
  const u64 begin = request.ranges.front().offset,
            end = request.ranges.back().offset + request.ranges.back().length;
  const Window window = co_await load_window(replica, request.file, begin, end - begin);
  const Buffer data = co_await read_window(replica, window);
  ReadPieces::Reply reply;
  u64 done = begin;
  for (const auto& [offset, length] : request.ranges) {
    if (offset < done || offset > window.end || length > window.end - offset)
      co_return fail(Errc::invalid_argument);
    reply.data.push_back(data.slice(offset - begin, length));
    done = offset + length;
  }
  co_return reply;
}

Task<Result<Checksum::Reply>> answer(Replica* replica, Checksum request) {
  const Window window = co_await load_window(replica, request.file, request.offset);
  const Buffer data = co_await read_window(replica, window);
  const std::vector<codec::ChunkHash> hashes =
      co_await hash_buffers(replica, codec::SecretKey(), std::vector(1, data));
  co_return Checksum::Reply{hashes.front(), window.next};
}

}  // namespace claudefs::site
