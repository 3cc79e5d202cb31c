// The stored form of a chunk (docs/formats/chunk.md): compressed if that saves space, encrypted, and with a
// checksum.
//
// Clients seal and open chunks. A node without the key can still detect a damaged chunk with check_chunk. All
// functions are pure and thread-safe and may run on an offload pool; a chunk costs some tens of microseconds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/buffer.h"
#include "base/result.h"
#include "codec/chunk_hash.h"
#include "codec/compress.h"
#include "codec/secret_key.h"

namespace claudefs::codec {

inline constexpr std::size_t kMaxChunkLength = 1 << 20;
// The maximum by which the stored form is longer than the content.
inline constexpr std::size_t kMaxChunkOverhead = 48;

// Stored on disk: values never change their meaning.
enum class ChunkEncoding : std::uint8_t { raw = 0, lz4 = 1, zstd = 2, delta = 3 };

struct ChunkCodecOptions {
  Compression compression;
  bool encrypt = true;
  // Long content is compressed in pieces, which can be opened alone (chunk_pieces.h). As a whole it would
  // need a tenth less space.
  bool in_pieces = true;
};

struct ChunkHeader {
  ChunkEncoding encoding = ChunkEncoding::raw;
  bool encrypted = false;
  std::uint32_t plain_length = 0;
  std::uint32_t body_length = 0;
  std::optional<ChunkHash> base;  // only for a delta: the chunk on whose content it is based
  bool operator==(const ChunkHeader&) const = default;
};

// The chunks that a domain stores unencrypted form a domain of their own, with this key. So the name of
// content that must be encrypted never leads to an unencrypted chunk.
DomainKey unencrypted_domain(const DomainKey& domain);

// `hash` must be a name of hash_chunk(domain, plain): see chunk_name.h. It is not computed again; if it is
// wrong, the encryption is not secure. Equal arguments give equal bytes. Errors: invalid_argument for a
// length of 0 or above kMaxChunkLength.
Result<Buffer> seal_chunk(const ChunkCodecOptions& options, const DomainKey& domain, const ChunkHash& hash,
                          ByteSpan plain);

// Stores a chunk as a delta to the content of another chunk of the same domain. The caller must make sure
// that `base.plain` is the content of `base.hash`. Equal arguments give equal bytes with the same version of
// zstd. Errors: invalid_argument for a length that no chunk has; not_found if the chunks have so little in
// common that the delta would not be shorter than the content.
struct DeltaBase {
  ChunkHash hash;
  ByteSpan plain;
};
Result<Buffer> seal_delta(const DomainKey& domain, const ChunkHash& hash, ByteSpan plain, DeltaBase base,
                          bool encrypt = true);
// Reads only the header, which only open_chunk verifies.
bool is_encrypted(ByteSpan stored);
// The chunk that must be read before this one can be opened; nothing if this is no delta, or if it is
// damaged.
std::optional<ChunkHash> delta_base(ByteSpan stored);

// Returns the content after verifying that it matches `expected`. If it is stored raw and unencrypted, the
// result shares the block of `stored`. `base` is the content of delta_base(stored), if there is one. Errors:
// corrupt (read another copy), wrong_version.
Result<Buffer> open_chunk(const DomainKey& domain, const ChunkHash& expected, const Buffer& stored,
                          ByteSpan base = {});

// The checksum adds nothing to the tag and the hash, except that it tells damage from a newer format.
enum class Checksum : std::uint8_t { verify, skip };

// Checks everything that needs no key: format, version, checksum. Used by nodes, scrubbers and packers.
// Errors: corrupt, wrong_version.
Result<ChunkHeader> check_chunk(ByteSpan stored, Checksum checksum = Checksum::verify);
// Returns the length of the stored chunk that begins here, as its header says; used to walk over packed
// chunks. Checks only the magic number. Errors: corrupt.
Result<std::size_t> stored_length(ByteSpan begin);

}  // namespace claudefs::codec
