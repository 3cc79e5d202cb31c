#include "codec/erasure.h"

#include <isa-l/erasure_code.h>

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "base/check.h"
#include "base/mutant.h"

namespace claudefs::codec {
namespace {

constexpr std::size_t kTableSize = 32;  // bytes per coefficient in ISA-L

std::vector<std::uint8_t> make_matrix(unsigned k, unsigned m) {
  std::vector<std::uint8_t> out((k + m) * k, 1);  // with one data shard, every shard is a copy of it
  if (k > 1) gf_gen_cauchy1_matrix(out.data(), static_cast<int>(k + m), static_cast<int>(k));
  return out;
}

std::vector<std::uint8_t> expand(std::vector<std::uint8_t> rows, unsigned k) {
  std::vector<std::uint8_t> out(rows.size() * kTableSize);
  if (!rows.empty())
    ec_init_tables(static_cast<int>(k), static_cast<int>(rows.size() / k), rows.data(), out.data());
  return out;
}

// Out[r] = sum over i of coefficient (r, i) times in[i]. ISA-L accepts neither const nor empty input.
void multiply(const std::vector<std::uint8_t>& tables, std::span<const ByteSpan> in,
              std::span<const MutableByteSpan> out) {
  if (out.empty() || in[0].empty()) return;
  std::array<unsigned char*, kMaxDataShards> from{};
  std::array<unsigned char*, kMaxDataShards + kMaxParityShards> to{};
  const std::size_t length = in[0].size();
  for (std::size_t i = 0; i < in.size(); ++i) {
    CFS_CHECK(in[i].size() == length);
    from[i] = reinterpret_cast<unsigned char*>(const_cast<std::byte*>(in[i].data()));
  }
  for (std::size_t i = 0; i < out.size(); ++i) {
    CFS_CHECK(out[i].size() == length);
    to[i] = reinterpret_cast<unsigned char*>(out[i].data());
  }
  ec_encode_data(static_cast<int>(length), static_cast<int>(in.size()), static_cast<int>(out.size()),
                 const_cast<unsigned char*>(tables.data()), from.data(), to.data());
}

// The rows of `matrix` for `wanted`, expressed in terms of `sources` instead of the data shards.
std::vector<std::uint8_t> decoding_rows(const std::vector<std::uint8_t>& matrix, unsigned k,
                                        std::span<const unsigned> sources, std::span<const unsigned> wanted) {
  std::vector<std::uint8_t> square(k * k);
  std::vector<std::uint8_t> inverse(k * k);
  for (unsigned row = 0; row < k; ++row) std::copy_n(&matrix[sources[row] * k], k, &square[row * k]);
  CFS_CHECK(gf_invert_matrix(square.data(), inverse.data(), static_cast<int>(k)) == 0);

  std::vector<std::uint8_t> out(wanted.size() * k);
  for (std::size_t row = 0; row < wanted.size(); ++row)
    for (unsigned column = 0; column < k; ++column)
      for (unsigned i = 0; i < k; ++i)
        out[row * k + column] ^= gf_mul(matrix[wanted[row] * k + i], inverse[i * k + column]);
  return out;
}

}  // namespace

Result<ErasureCode> ErasureCode::create(unsigned data_shards, unsigned parity_shards) {
  if (data_shards == 0 || data_shards > kMaxDataShards || parity_shards > kMaxParityShards)
    return fail(Errc::invalid_argument, fmt::format("erasure code {}+{} is not in 1+0 to {}+{}", data_shards,
                                                    parity_shards, kMaxDataShards, kMaxParityShards));
  return ErasureCode(data_shards, parity_shards);
}

ErasureCode::ErasureCode(unsigned data_shards, unsigned parity_shards)
    : data_(data_shards), parity_(parity_shards), matrix_(make_matrix(data_shards, parity_shards)) {
  tables_ = expand({matrix_.begin() + data_ * data_, matrix_.end()}, data_);
}

void ErasureCode::encode_parity(std::span<const ByteSpan> data,
                                std::span<const MutableByteSpan> parity) const {
  CFS_CHECK(data.size() == data_ && parity.size() == parity_);
  multiply(tables_, data, parity);
  if (CFS_MUTANT(codec_parity_missing))
    for (const MutableByteSpan& shard : parity) std::ranges::fill(shard, std::byte{0});
}

Buffer allocate_padded(std::size_t length) {
  Buffer padded = Buffer::allocate(length + kSegmentPadding, StripeLayout::kShardAlignment);
  std::fill_n(padded.data() + length, kSegmentPadding, std::byte{0});
  return padded;
}

std::vector<Buffer> ErasureCode::encode(std::span<const Buffer> pieces) const {
  std::size_t size = 0;
  for (const Buffer& piece : pieces) size += piece.size();
  Buffer padded = allocate_padded(size);
  std::byte* end = padded.data();
  for (const Buffer& piece : pieces) end = copy_bytes(piece.span(), end);
  return encode_padded(padded);
}

std::vector<Buffer> ErasureCode::encode_padded(const Buffer& padded) const {
  CFS_CHECK(padded.size() >= kSegmentPadding);
  const std::size_t length = StripeLayout::shard_length(data_, padded.size() - kSegmentPadding);
  const Buffer block = Buffer::allocate(parity_ * length, StripeLayout::kShardAlignment);
  std::vector<Buffer> out;
  std::vector<ByteSpan> data;
  std::vector<MutableByteSpan> parity;
  for (unsigned i = 0; i < data_; ++i)
    data.push_back(out.emplace_back(padded.slice(i * length, length)).span());
  for (unsigned i = 0; i < parity_; ++i)
    parity.push_back(out.emplace_back(block.slice(i * length, length)).mutable_span());
  encode_parity(data, parity);
  return out;
}

// Orders the shards by index; null for a missing one.
Result<std::vector<const Shard*>> ErasureCode::by_index(std::span<const Shard> available) const {
  std::vector<const Shard*> out(shards());
  for (const Shard& shard : available) {
    if (shard.index >= shards() || out[shard.index] != nullptr)
      return fail(Errc::invalid_argument,
                  fmt::format("shard {} is given twice or not in {}+{}", shard.index, data_, parity_));
    if (shard.bytes.size() != available.front().bytes.size())
      return fail(Errc::invalid_argument, "shards of one segment have unequal lengths");
    out[shard.index] = &shard;
  }
  return out;
}

Result<std::vector<Buffer>> ErasureCode::reconstruct(std::span<const Shard> available,
                                                     std::span<const unsigned> wanted) const {
  TRY_ASSIGN(const std::vector<const Shard*> present, by_index(available));
  std::vector<Buffer> out(wanted.size());
  std::vector<unsigned> missing;
  std::vector<MutableByteSpan> to;
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    if (wanted[i] >= shards())
      return fail(Errc::invalid_argument, fmt::format("shard {} is not in {}+{}", wanted[i], data_, parity_));
    if (present[wanted[i]] != nullptr) {
      out[i] = present[wanted[i]]->bytes;
      continue;
    }
    out[i] = Buffer::allocate(available.empty() ? 0 : available.front().bytes.size(), 64);
    missing.push_back(wanted[i]);
    to.push_back(out[i].mutable_span());
  }
  if (missing.empty()) return out;

  std::vector<unsigned> sources;
  std::vector<ByteSpan> from;
  for (const Shard* shard : present) {
    if (shard == nullptr || sources.size() == data_) continue;
    sources.push_back(shard->index);
    from.push_back(shard->bytes.span());
  }
  if (sources.size() < data_)
    return fail(Errc::unavailable,
                fmt::format("{} shards of a {}+{} segment do not suffice", sources.size(), data_, parity_));
  multiply(expand(decoding_rows(matrix_, data_, sources, missing), data_), from, to);
  return out;
}

}  // namespace claudefs::codec
