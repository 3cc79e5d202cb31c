#include "codec/detail/lz4_pieces.h"

#include <lz4.h>

#include <algorithm>
#include <array>
#include <optional>

#include "base/check.h"
#include "codec/compress.h"

namespace claudefs::codec::detail {

namespace {

constexpr std::uint32_t kMore = 15;     // in a token: the length goes on in further bytes
constexpr std::size_t kMatchLeast = 4;  // by so much matches are longer than the block says

struct Sequence {
  std::size_t token = 0;  // places in the block
  std::size_t literals_at = 0;
  std::size_t literals = 0;
  std::uint8_t match = 0;
  std::size_t distance = 0;
  std::size_t match_length = 0;  // 0: the last sequence
  std::size_t end = 0;
};

// A length of which the token has the first part. Moves `at` behind it. Nothing if the block ends before.
std::optional<std::size_t> read_length(ByteSpan block, std::uint32_t first, std::size_t& at) {
  std::size_t length = first;
  if (first != kMore) return length;
  for (;;) {
    if (at >= block.size()) return std::nullopt;
    const auto more = static_cast<std::uint8_t>(block[at++]);
    length += more;
    if (more != 255) return length;
  }
}

std::optional<Sequence> read_sequence(ByteSpan block, std::size_t at) {
  if (at >= block.size()) return std::nullopt;
  Sequence out;
  out.token = at;
  const auto token = static_cast<std::uint8_t>(block[at++]);
  const std::optional<std::size_t> literals = read_length(block, token >> 4, at);
  if (!literals || *literals > block.size() - at) return std::nullopt;
  out.literals = *literals;
  out.literals_at = at;
  at += out.literals;
  out.end = at;
  if (at == block.size()) return out;
  if (block.size() - at < 2) return std::nullopt;
  out.match = token & kMore;
  out.distance = static_cast<std::size_t>(block[at]) | static_cast<std::size_t>(block[at + 1]) << 8;
  at += 2;
  const std::optional<std::size_t> length = read_length(block, out.match, at);
  if (!length) return std::nullopt;
  out.match_length = *length + kMatchLeast;
  out.end = at;
  return out;
}

// The place of the last sequence in a block that LZ4 has just made. Fast, because it looks at no more than it
// must.
std::size_t last_token_of(ByteSpan block) {
  const auto* const bytes = reinterpret_cast<const unsigned char*>(block.data());
  std::size_t at = 0;
  const auto skip_length = [&] {
    std::size_t length = 0;
    unsigned char more = 255;
    while (more == 255) length += more = bytes[at++];
    return length;
  };
  for (;;) {
    const std::size_t token = at++;
    std::size_t literals = bytes[token] >> 4;
    if (literals == kMore) literals += skip_length();
    at += literals;
    if (at >= block.size()) return token;
    at += 2;
    if ((bytes[token] & kMore) == kMore) skip_length();
  }
}

// Appends to a block of limited size.
class BlockWriter {
 public:
  explicit BlockWriter(MutableByteSpan out) : out_(out) {}
  void token(std::size_t literals, std::uint8_t match) {
    put(static_cast<std::uint8_t>(std::min<std::size_t>(literals, kMore) << 4 | match));
    if (literals < kMore) return;
    std::size_t rest = literals - kMore;
    for (; rest >= 255; rest -= 255) put(255);
    put(static_cast<std::uint8_t>(rest));
  }
  void bytes(ByteSpan bytes) {
    fits_ = fits_ && bytes.size() <= out_.size() - size_;
    if (!fits_) return;
    copy_bytes(bytes, out_.subspan(size_).data());
    size_ += bytes.size();
  }
  std::size_t size() const { return fits_ ? size_ : 0; }

 private:
  void put(std::uint8_t byte) {
    const std::byte one{byte};
    bytes({&one, 1});
  }
  MutableByteSpan out_;
  std::size_t size_ = 0;
  bool fits_ = true;
};

class PieceCutter {
 public:
  PieceCutter(std::size_t piece_length, std::size_t plain_length)
      : piece_length_(piece_length), plain_length_(plain_length) {}
  // Needs the last sequence, and each that has a border. `plain`: the content before it.
  void note(const Sequence& sequence, std::size_t plain) {
    for (; border_ <= plain + sequence.literals && border_ < plain_length_; border_ += piece_length_) {
      const std::size_t before = border_ - plain;
      const std::size_t here = border_ == 0 ? 0 : sequence.literals_at + before;
      if (border_ != 0) complete(here, sequence, before);
      begin_ = here;
      piece_ = {};
      piece_.literals_at = static_cast<std::uint32_t>(sequence.literals_at + before - begin_);
      piece_.literals = static_cast<std::uint32_t>(sequence.literals - before);
      piece_.match = sequence.match;
    }
    if (sequence.match_length == 0) complete(sequence.end, sequence, sequence.literals);
  }
  std::vector<Lz4Piece> take() { return std::move(pieces_); }

 private:
  void complete(std::size_t end, const Sequence& last, std::size_t literals) {
    piece_.end = static_cast<std::uint32_t>(end);
    piece_.last_token = static_cast<std::uint32_t>(std::max(last.token, begin_) - begin_);
    piece_.last_literals = static_cast<std::uint32_t>(literals);
    pieces_.push_back(piece_);
  }
  std::size_t piece_length_, plain_length_;
  std::vector<Lz4Piece> pieces_;
  Lz4Piece piece_;          // the one that is not complete yet
  std::size_t begin_ = 0;   // where it begins in the block
  std::size_t border_ = 0;  // in the content: the next one that is not yet found
};

}  // namespace

std::size_t pack_lz4_pieces(std::size_t piece_length, ByteSpan plain, MutableByteSpan out,
                            std::vector<Lz4Piece>* pieces) {
  CFS_CHECK(piece_length <= kPieceLength);
  BlockWriter writer(out);
  PieceCutter cutter(piece_length, plain.size());
  // `token`: the place of a sequence that has just been written.
  const auto note = [&](std::size_t token, std::size_t before) {
    if (writer.size() != 0) cutter.note(*read_sequence(out.first(writer.size()), token), before);
  };
  // On the stack, because the system takes long to give new memory.
  std::array<std::byte, LZ4_COMPRESSBOUND(kPieceLength)> alone;
  std::size_t waiting = 0;  // literals before this piece that belong to its first sequence
  for (std::size_t begin = 0; begin < plain.size(); begin += piece_length) {
    const ByteSpan piece = plain.subspan(begin, std::min(piece_length, plain.size() - begin));
    const int size = LZ4_compress_default(reinterpret_cast<const char*>(piece.data()),
                                          reinterpret_cast<char*>(alone.data()),
                                          static_cast<int>(piece.size()), static_cast<int>(alone.size()));
    CFS_CHECK(size > 0);
    const ByteSpan block = ByteSpan(alone).first(static_cast<std::size_t>(size));
    const Sequence first = *read_sequence(block, 0), last = *read_sequence(block, last_token_of(block));
    if (first.match_length != 0) {
      const std::size_t token = writer.size();
      writer.token(waiting + first.literals, first.match);
      writer.bytes(plain.subspan(begin - waiting, waiting + first.literals));
      const std::size_t rest = first.literals_at + first.literals;
      writer.bytes(block.subspan(rest, last.token - rest));
      note(token, begin - waiting);
      waiting = 0;
    }
    waiting += last.literals;
  }
  const std::size_t token = writer.size();
  writer.token(waiting, 0);
  writer.bytes(plain.last(waiting));
  note(token, plain.size() - waiting);
  if (pieces != nullptr) *pieces = cutter.take();
  return writer.size();
}

std::vector<Lz4Piece> find_lz4_pieces(std::size_t piece_length, ByteSpan packed, std::size_t plain_length) {
  PieceCutter cutter(piece_length, plain_length);
  std::size_t plain = 0;
  for (std::size_t at = 0; at < packed.size();) {
    const std::optional<Sequence> sequence = read_sequence(packed, at);
    if (!sequence || sequence->literals > plain_length - plain) return {};
    cutter.note(*sequence, plain);
    plain += sequence->literals;
    at = sequence->end;
    if (sequence->match_length == 0) break;
    const std::size_t in_piece = plain % piece_length;
    if (sequence->distance == 0 || sequence->distance > in_piece ||
        sequence->match_length > piece_length - in_piece || sequence->match_length > plain_length - plain)
      return {};
    plain += sequence->match_length;
  }
  return plain == plain_length ? cutter.take() : std::vector<Lz4Piece>();
}

Result<> unpack_lz4_piece(const Lz4Piece& piece, ByteSpan packed, MutableByteSpan out) {
  const auto damaged = [] { return fail(Errc::corrupt, "LZ4 piece contradicts itself"); };
  if (piece.literals >= out.size()) {  // only literals
    if (packed.size() < piece.literals_at || packed.size() - piece.literals_at != out.size())
      return damaged();
    copy_bytes(packed.subspan(piece.literals_at), out.data());
    return {};
  }
  if (piece.literals_at > piece.last_token || piece.last_token > packed.size() ||
      piece.last_literals > packed.size() - piece.last_token)
    return damaged();
  std::array<std::byte, LZ4_COMPRESSBOUND(kPieceLength) + 1024> block;  // with room for the longer tokens
  BlockWriter writer(block);
  writer.token(piece.literals, piece.match);
  writer.bytes(packed.subspan(piece.literals_at, piece.last_token - piece.literals_at));
  writer.token(piece.last_literals, 0);
  writer.bytes(packed.last(piece.last_literals));
  return decompress_lz4(ByteSpan(block).first(writer.size()), out);
}

}  // namespace claudefs::codec::detail
