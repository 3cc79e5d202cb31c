// ChunkIo::read_part: small reads of chunks that were read whole before.
#include "base/probe.h"
#include "data/detail/chunks/chunk_io_impl.h"

namespace claudefs::data {

using runtime::Task;

constexpr u32 kSmallPart = 4;      // a part is small up to one part in so many of the chunk
constexpr u64 kCloseReads = 64;    // two reads of parts are close with at most so many others between them
constexpr u32 kWorthAllReads = 4;  // whoever reads a chunk so often in close sequence wants the rest too

static Result<Buffer> part_of(const Buffer& chunk, u32 offset, u32 length) {
  if (chunk.size() < u64{offset} + length)
    return fail(Errc::corrupt, "a part of a chunk is asked for that lies beyond its end");
  return chunk.slice(offset, length);
}

Task<Result<Buffer>> ChunkIoImpl::read_part(meta::ChunkRef ref, u32 offset, u32 length) {
  if (length == 0) co_return Buffer();
  if (const Buffer* cached = cache_.find(ref.hash)) {
    ++stats_.cache_hits;
    co_return part_of(*cached, offset, length);
  }
  co_await begin_call();
  ++parts_asked_;
  const bool small = length <= ref.chunk_length / kSmallPart;
  if (const PiecesPtr* known = pieces_.find(ref.hash); known != nullptr && small && !worth_all(**known)) {
    Result<Buffer> part = co_await read_pieces(*known, ref.hash, {offset, length}).result();
    if (part) co_return part;
    // The chunk has moved, or a copy is bad. Reading it whole finds out.
    CFS_PROBE(data_piece_in_vain, "a piece of a chunk is not what or where it was");
    pieces_.erase(ref.hash);
  }
  const Buffer chunk = co_await fetching_.get(
      ref.hash, [this, &ref, small] { return fetch(this, ref, small ? Use::parts : Use::content); });
  co_return part_of(chunk, offset, length);
}

bool ChunkIoImpl::worth_all(Pieces& pieces) const {
  const bool close = parts_asked_ - pieces.last_read <= kCloseReads;
  pieces.close_reads = close ? pieces.close_reads + 1 : 0;
  pieces.last_read = parts_asked_;
  return pieces.close_reads >= kWorthAllReads;
}

const codec::SecretKey& ChunkIoImpl::piece_secret() {
  if (!piece_secret_) env_.random().fill_secret(piece_secret_.emplace().bytes);
  return *piece_secret_;
}

void ChunkIoImpl::keep_pieces(codec::ChunkHash hash, codec::PieceTable table, Location at) {
  constexpr u64 kEntry = 256;  // what an entry needs besides its table
  const u64 cost = kEntry + table.memory();
  pieces_.put(hash, std::make_shared<Pieces>(Pieces{std::move(table), at, parts_asked_, 0}), cost);
}

Task<Result<Buffer>> ChunkIoImpl::read_pieces(PiecesPtr pieces, codec::ChunkHash hash,
                                              codec::PieceTable::Range part) {
  if (pieces->table.plain_length() < u64{part.offset} + part.length)
    co_return fail(Errc::corrupt, "a part of a chunk is asked for that lies beyond its end");
  const codec::PieceTable::Range range = pieces->table.stored_range(part);
  const codec::DomainKey& key = pieces->table.is_encrypted() ? domain_key_ : unencrypted_key_;
  if (disk_ != nullptr) {
    const std::optional<Buffer> near = co_await disk_->get_part(hash, range.offset, range.length);
    // Perhaps the disk has the chunk in another form than the table is of.
    Result<Buffer> plain = near ? pieces->table.open(key, hash, part, *near) : fail(Errc::not_found);
    if (plain) ++stats_.parts_read;
    if (plain) co_return plain;
  }
  const SegmentPtr record = co_await directory_.find(pieces->at.segment);
  const Buffer stored = co_await reader_.read(record, {pieces->at.offset + range.offset, range.length});
  // A piece is opened sooner than another thread wakes up.
  Result<Buffer> plain = pieces->table.open(key, hash, part, stored);
  if (plain) ++stats_.parts_read;
  co_return plain;
}

}  // namespace claudefs::data
