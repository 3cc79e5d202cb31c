// The frame that both kinds of proof share: docs/formats/chunk.md#proof.
#pragma once

#include <algorithm>

#include "codec/detail/chunk_layout.h"

namespace claudefs::codec::detail {

inline ChunkHeader proof_header(std::size_t proof_length) {
  const auto body = static_cast<std::uint32_t>(proof_length - kMaxChunkOverhead);
  return {.encrypted = true, .plain_length = body, .body_length = body};
}

// The proof takes the nonce and the key epoch of the chunk `stored`. Its body is `clear`, then `secret`.
inline Buffer seal_proof_frame(const SecretKey& key, ByteSpan stored, ByteSpan clear, ByteSpan secret) {
  Buffer proof = Buffer::allocate(kMaxChunkOverhead + clear.size() + secret.size());
  const ChunkHeader header = proof_header(proof.size());
  const MutableByteSpan out = proof.mutable_span();
  put_header(header, key_epoch_of(stored), out);
  const AeadNonce nonce = nonce_in(read_header(stored), stored);
  std::ranges::copy(nonce, out.subspan(nonce_offset(header)).begin());
  std::ranges::copy(clear, out.subspan(body_offset(header)).begin());
  const AeadTag tag =
      aead_seal({key, nonce, clear}, secret, out.subspan(body_offset(header) + clear.size(), secret.size()));
  std::ranges::copy(tag, out.last(kTag).begin());
  put_checksum(out);
  return proof;
}

// Decrypts the end of the body into `secret`. `proof` has proof_header(), and is long enough.
inline bool open_proof_frame(const SecretKey& key, ByteSpan proof, MutableByteSpan secret) {
  const ChunkHeader header = proof_header(proof.size());
  const ByteSpan body = proof.subspan(body_offset(header), header.body_length);
  return aead_open({key, nonce_in(header, proof), body.first(body.size() - secret.size())},
                   body.last(secret.size()), tag_in(proof), secret);
}

}  // namespace claudefs::codec::detail
