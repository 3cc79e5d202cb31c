#include "data/detail/segments/segment_content.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "codec/chunk_frame.h"
#include "runtime/compute.h"

namespace claudefs::data {

namespace {

// Goes through bytes that lie in several pieces. Copies only what lies in more than one.
class PieceWalk {
 public:
  PieceWalk(const std::vector<Buffer>& pieces, u64 length) : pieces_(pieces), left_(length) {}
  u64 left() const { return left_; }
  // The next bytes, fewer at the end. Valid until the next call.
  ByteSpan peek(std::size_t length) {
    length = std::min<u64>(length, left_);
    if (length == 0 || piece_ == pieces_.size()) return {};
    const ByteSpan here = pieces_[piece_].span().subspan(at_);
    if (length <= here.size()) return here.first(length);
    copied_.assign(here.begin(), here.end());
    for (std::size_t next = piece_ + 1; next < pieces_.size() && copied_.size() < length; ++next) {
      const ByteSpan more = pieces_[next].span();
      copied_.insert(
          copied_.end(), more.begin(),
          more.begin() + static_cast<std::ptrdiff_t>(std::min(more.size(), length - copied_.size())));
    }
    return copied_;
  }
  void skip(std::size_t length) {
    left_ -= length;
    for (at_ += length; piece_ < pieces_.size() && at_ >= pieces_[piece_].size(); ++piece_)
      at_ -= pieces_[piece_].size();
  }

 private:
  const std::vector<Buffer>& pieces_;
  u64 left_;
  std::size_t piece_ = 0, at_ = 0;
  std::vector<std::byte> copied_;
};

Result<void> check_chunks(const std::vector<Buffer>& pieces, u64 length) {
  PieceWalk walk(pieces, length);
  while (walk.left() != 0) {
    const u64 at = length - walk.left();
    const Result<std::size_t> size = codec::stored_length(walk.peek(codec::kMaxChunkOverhead));
    const ByteSpan stored = size ? walk.peek(*size) : ByteSpan();
    if (!size || stored.size() != *size)
      return fail(Errc::corrupt, fmt::format("at byte {} of the segment begins no chunk", at));
    if (const auto chunk = codec::check_chunk(stored); !chunk)
      return fail(Errc::corrupt,
                  fmt::format("the chunk at byte {} of the segment: {}", at, chunk.error().text));
    walk.skip(*size);
  }
  return {};
}

}  // namespace

bool is_ciphertext(const std::vector<Buffer>& pieces) {
  u64 length = 0;
  for (const Buffer& piece : pieces) length += piece.size();
  for (PieceWalk walk(pieces, length); walk.left() != 0;) {
    const ByteSpan header = walk.peek(codec::kMaxChunkOverhead);
    const Result<std::size_t> size = codec::stored_length(header);
    if (!size || *size > walk.left()) return false;
    if (!codec::is_encrypted(header) && !CFS_MUTANT(data_plaintext_bypasses_tls)) return false;
    walk.skip(*size);
  }
  return true;
}

runtime::Task<Result<void>> check_segment_content(runtime::Env& env, std::vector<Buffer> pieces, u64 length) {
  auto checked = std::make_shared<Result<void>>();
  co_await runtime::compute(env, 1, length, [checked, pieces = std::move(pieces), length](std::size_t) {
    *checked = check_chunks(pieces, length);
  });
  co_return std::move(*checked);
}

}  // namespace claudefs::data
