// Goal: any stored chunk, however damaged or forged, gives at worst an error; and sealed chunks open.
// Method: the first byte of the input chooses what to do with the rest. Some modes correct the checksum,
// because the fuzzer would never get past it. The key is known, as it is to a hostile client of the same
// domain.
#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <cstring>

#include "base/crc32c.h"
#include "codec/chunk_frame.h"
#include "codec/chunk_pieces.h"
#include "codec/detail/chunk_layout.h"

namespace {

using namespace claudefs;
using namespace claudefs::codec;

void require(bool holds) {
  if (!holds) std::abort();
}

// Opens a part that the input chooses, and the same with one damaged bit.
void open_part(const DomainKey& key, const ChunkHash& hash, const Buffer& stored, std::size_t where,
               ByteSpan plain) {
  const Result<ChunkHeader> header = check_chunk(stored);
  const Buffer any = Buffer::zeros(header && plain.empty() ? header->plain_length : 0);
  const std::optional<PieceTable> table =
      PieceTable::create(key, hash, stored, plain.empty() ? any.span() : plain);
  if (!table) return;
  const auto offset = static_cast<std::uint32_t>(where % table->plain_length());
  const PieceTable::Range part{offset, std::min<std::uint32_t>(table->plain_length() - offset, 4096)};
  const PieceTable::Range range = table->stored_range(part);
  require(range.offset <= stored.size() && range.length <= stored.size() - range.offset);
  Buffer some = Buffer::copy_of(stored.span().subspan(range.offset, range.length));
  const Result<Buffer> opened = table->open(key, hash, part, some);
  if (!plain.empty())
    require(opened && std::ranges::equal(opened->span(), plain.subspan(offset, part.length)));
  if (some.empty()) return;
  some.data()[where / 8 % some.size()] ^= std::byte{1} << (where % 8);
  const Result<Buffer> damaged = table->open(key, hash, part, some);
  require(!damaged || !opened || *damaged == *opened);
}

void open_forged_proof(const Buffer& proof) {
  const std::size_t length = std::max<std::size_t>(proof.size(), kMaxChunkOverhead) - kMaxChunkOverhead;
  const std::size_t plain_length = length / sizeof(BlockHash) * kBlockLength;
  if (const auto chunk = provable_header(plain_length, plain_length + kMaxChunkOverhead))
    require(!open_proof({}, {}, *chunk, proof));
  // The last end of a piece proof's layout gives the length of its chunk, so try each place as that.
  for (std::size_t at = 38; at + 4 <= std::min<std::size_t>(proof.size(), 170); at += 4) {
    std::uint32_t body = 0;
    std::memcpy(&body, proof.data() + at, sizeof body);
    const auto layout = find_piece_proof(std::size_t{body} + kMaxChunkOverhead, proof);
    if (!layout) continue;
    const ByteRange range = layout->stored_range({layout->chunk.plain_length - 1, 1}).value();
    require(range.offset + range.length <= body + kMaxChunkOverhead &&
            !open_piece_proof({}, {}, *layout, proof));
  }
}

void seal_open_proof(const DomainKey& key, const ChunkHash& hash, const Buffer& stored, ByteSpan plain) {
  const Buffer proof = seal_proof(key, hash, stored, hash_blocks(key, plain));
  require(find_proof(stored, proof) == proof.size() && find_proof(stored, plain) <= plain.size());
  if (!proof.empty()) require(open_proof(key, hash, check_chunk(stored).value(), proof).has_value());
}

void open_with_piece_proof(const ChunkCodecOptions& how, const ChunkHash& hash, std::size_t where,
                           ByteSpan plain) {
  const ChunkKeys keys;
  PieceProof parts;
  const Buffer stored = seal_chunk(how, keys, hash, plain, &parts.pieces).value();
  if (parts.pieces.ends.empty()) return;
  parts.hashes = merge_blocks(keys.domain, hash_blocks(keys.domain, plain), parts.pieces.piece_length);
  // Most inputs compress too well to get a stored proof.
  const PieceLayout layout{check_chunk(stored).value(), detail::nonce_in(check_chunk(stored).value(), stored),
                           parts.pieces};
  const ByteRange part{static_cast<std::uint32_t>(where * 2 % plain.size()), 1};
  const ByteRange range = layout.stored_range(part).value();
  const Result<Buffer> got =
      PieceTable(layout, std::move(parts)).open(keys, hash, part, stored.slice(range.offset, range.length));
  require(got && got->span()[0] == plain[part.offset]);
}

void open_forged(Buffer stored, bool mend) {
  if (mend && stored.size() >= 20) {
    const std::uint32_t sum = crc32c(stored.span().subspan(20), crc32c(stored.span().first(16)));
    for (int i = 0; i < 4; ++i) stored.data()[16 + i] = static_cast<std::byte>(sum >> (8 * i));
  }
  const DomainKey key;
  const Result<Buffer> content = open_chunk(key, {}, stored, stored.span());
  require(!content);  // no content has the hash 0
  require(content.error().code == Errc::corrupt || content.error().code == Errc::wrong_version);
  const Result<ChunkHeader> header = check_chunk(stored);
  if (header) require(header->plain_length <= kMaxChunkLength && header->body_length <= stored.size());
  open_part(key, {}, stored, stored.size() / 2, {});
  open_forged_proof(stored);
}

// Damages one bit of a real chunk, at a place that the input chooses.
void seal_damage_open(ByteSpan plain, std::uint8_t mode) {
  if (plain.size() < 3) return;
  const std::size_t where = static_cast<std::size_t>(plain[0]) << 8 | static_cast<std::size_t>(plain[1]);
  plain = plain.subspan(2);
  // Only long content is stored in pieces, and fuzzers prefer short inputs.
  Buffer repeated;
  if ((mode & 2) != 0) {
    repeated = Buffer::allocate(plain.size() * (100'000 / plain.size() + 1));
    for (std::size_t at = 0; at < repeated.size(); at += plain.size())
      std::ranges::copy(plain, repeated.mutable_span().subspan(at).begin());
    plain = repeated.span().first(std::min(repeated.size(), kMaxChunkLength));
  }
  const DomainKey key;
  const ChunkHash hash = hash_chunk(key, plain);
  const ChunkCodecOptions how{{static_cast<Compressor>(mode / 16 % 3), 1}, (mode & 8) != 0};
  Buffer stored = seal_chunk(how, key, hash, plain).value();
  open_with_piece_proof(how, hash, where, plain);
  const Result<Buffer> back = open_chunk(key, hash, stored);
  require(back && std::ranges::equal(back->span(), plain));
  open_part(key, hash, stored, where, plain);
  seal_open_proof(key, hash, stored, plain);
  stored.data()[where / 8 % stored.size()] ^= std::byte{1} << (where % 8);
  require(!open_chunk(key, hash, stored));
}

// The first half of the input is the base for the second half, or for the whole.
void seal_damage_open_delta(ByteSpan plain, std::uint8_t mode) {
  if (plain.size() < 4) return;
  const std::size_t where = static_cast<std::size_t>(plain[0]) << 8 | static_cast<std::size_t>(plain[1]);
  plain = plain.subspan(2);
  const ByteSpan base = plain.first(plain.size() / 2);
  if ((mode & 8) != 0) plain = plain.subspan(plain.size() / 2);
  const DomainKey key;
  const ChunkHash hash = hash_chunk(key, plain);
  const DeltaBase as_base{hash_chunk(key, base), base};
  const Result<Buffer> sealed = seal_delta(key, hash, plain, as_base, (mode & 16) != 0);
  if (!sealed) return require(sealed.error().code == Errc::not_found);
  Buffer stored = *sealed;
  require(delta_base(stored) == as_base.hash && stored_length(stored).value() == stored.size());
  const Result<Buffer> back = open_chunk(key, hash, stored, base);
  require(back && std::ranges::equal(back->span(), plain));
  stored.data()[where / 8 % stored.size()] ^= std::byte{1} << (where % 8);
  require(!open_chunk(key, hash, stored, base) && !delta_base(stored));
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  const ByteSpan rest(reinterpret_cast<const std::byte*>(data) + 1, size - 1);
  if ((data[0] & 5) == 5) {
    seal_damage_open_delta(rest, data[0]);
  } else if ((data[0] & 1) != 0) {
    seal_damage_open(rest, data[0]);
  } else {
    open_forged(Buffer::copy_of(rest), (data[0] & 2) != 0);
  }
  return 0;
}
