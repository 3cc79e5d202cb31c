// Reed-Solomon erasure code with k data shards and m parity shards: any k of the k+m shards give the rest
// (docs/formats/erasure.md).
//
// The code is systematic: the data shards are the segment's own bytes in order. An ErasureCode is immutable,
// so threads may share it; creating one costs about a microsecond.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/buffer.h"
#include "base/result.h"
#include "codec/stripe_layout.h"

namespace claudefs::codec {

inline constexpr unsigned kMaxDataShards = 16;
inline constexpr unsigned kMaxParityShards = 4;
// The max by which the data shards of any code are longer than their segment.
inline constexpr std::size_t kSegmentPadding = kMaxDataShards * StripeLayout::kShardAlignment;

// An uninitialised segment of `length` bytes, followed by kSegmentPadding zeros.
Buffer allocate_padded(std::size_t length);

// Data shards have the indices below k, parity shards k to k+m-1.
struct Shard {
  unsigned index = 0;
  Buffer bytes;
};

class ErasureCode {
 public:
  // Errors: invalid_argument outside 1..kMaxDataShards and 0..kMaxParityShards.
  static Result<ErasureCode> create(unsigned data_shards, unsigned parity_shards);

  unsigned data_shards() const { return data_; }
  unsigned parity_shards() const { return parity_; }
  unsigned shards() const { return data_ + parity_; }

  // Returns all k+m shards of a segment, by index. The segment is given in pieces. Each shard has the length
  // StripeLayout::shard_length(k, length of the segment).
  std::vector<Buffer> encode(std::span<const Buffer> pieces) const;
  // The same without a copy: the data shards share `padded`, which is the segment and kSegmentPadding zeros.
  std::vector<Buffer> encode_padded(const Buffer& padded) const;

  // Writes the m parity shards of k data shards without copying the data. All shards must have the same
  // length.
  void encode_parity(std::span<const ByteSpan> data, std::span<const MutableByteSpan> parity) const;

  // Returns the shards `wanted`, in this order, computed from any k available shards. `available` may contain
  // the same range of each shard instead of whole shards; the result is then this range of the wanted shards.
  // A wanted shard that is available is returned as it is. The bytes are not checked, so pass only verified
  // ones.
  // Errors: invalid_argument if an index is out of range or given twice, or if lengths differ; unavailable if
  // there are fewer than k shards.
  Result<std::vector<Buffer>> reconstruct(std::span<const Shard> available,
                                          std::span<const unsigned> wanted) const;

 private:
  ErasureCode(unsigned data_shards, unsigned parity_shards);
  Result<std::vector<const Shard*>> by_index(std::span<const Shard> available) const;

  unsigned data_;
  unsigned parity_;
  std::vector<std::uint8_t> matrix_;  // (k+m) rows of k coefficients; the first k rows are the identity
  std::vector<std::uint8_t> tables_;  // ISA-L's expansion of the last m rows
};

}  // namespace claudefs::codec
