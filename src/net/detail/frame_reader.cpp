#include "net/detail/frame_reader.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace claudefs::net::detail {

MutableByteSpan FrameReader::space() {
  if (direct()) return direct_space();
  const std::size_t wanted = header_ ? header_->content_bytes() : kFrameHeaderBytes;
  // If little room is left, there would be many small reads. So move the rest to a fresh block. The old block
  // stays, because frames that were returned before refer to it.
  const std::size_t least_room = is_lean_ ? 256 : 4096;
  const std::size_t size = is_lean_ ? std::max(kLeanBlockBytes, wanted + least_room) : kBlockBytes;
  const std::size_t room = block_.size() - end_;
  if (room < least_room || block_.size() - begin_ < wanted || (block_.size() > size && !header_)) {
    Buffer fresh = Buffer::allocate(size);
    if (unread() != 0) std::memcpy(fresh.data(), block_.data() + begin_, unread());
    end_ = unread();
    begin_ = 0;
    block_ = std::move(fresh);
  }
  return block_.mutable_span().subspan(end_);
}

void FrameReader::filled(std::size_t bytes) { (direct() ? got_ : end_) += bytes; }

Buffer FrameReader::take_unread() {
  CFS_CHECK(!header_);
  Buffer out = block_.slice(begin_, unread());
  block_ = {};
  begin_ = end_ = 0;
  return out;
}

Result<std::optional<Frame>> FrameReader::next() {
  if (!header_) {
    if (unread() < kFrameHeaderBytes) return std::nullopt;
    const ByteSpan bytes = block_.span().subspan(begin_, kFrameHeaderBytes);
    TRY_ASSIGN(header_, decode_header(bytes.first<kFrameHeaderBytes>(), content_max_));
    begin_ += kFrameHeaderBytes;
    TRY(check_protection());
    if (direct()) begin_direct();
  }
  const std::size_t content = header_->content_bytes();
  if (direct()) {
    if (got_ < content + tag_bytes()) return std::nullopt;
    return finish(std::move(body_), std::move(payload_));
  }
  if (unread() < content) return std::nullopt;
  Buffer body, payload;
  if (header_->body_bytes != 0) body = block_.slice(begin_, header_->body_bytes);
  if (header_->payload_bytes != 0)
    payload = block_.slice(begin_ + header_->body_bytes, header_->payload_bytes);
  begin_ += content;
  return finish(std::move(body), std::move(payload));
}

std::size_t FrameReader::tag_bytes() const {
  return header_->bypasses_tls() && header_->protection == Protection::mac ? tag_.size() : 0;
}

Result<void> FrameReader::check_protection() const {
  if (header_->protection == Protection::tls) return {};
  if (!mac_) return fail(Errc::wrong_version, "the frame carries flags that the hello did not agree on");
  if (!header_->bypasses_tls()) return {};
  const bool lacks_tag = header_->protection == Protection::none && header_->type != FrameType::reply;
  if (lacks_tag || header_->payload_bytes <= kMaxInlinePayload || unread() > header_->body_bytes)
    return fail(Errc::corrupt, "a payload is outside TLS where it must not be");
  return {};
}

void FrameReader::begin_direct() {
  constexpr std::size_t kDirectAlignment = 4096;
  body_ = Buffer::allocate(header_->body_bytes);
  payload_ = Buffer::allocate(header_->payload_bytes, kDirectAlignment);
  got_ = 0;
  const std::size_t content = header_->content_bytes();
  while (unread() != 0 && got_ < content) {
    const MutableByteSpan into = direct_space();
    const std::size_t part = std::min(into.size(), unread());
    std::memcpy(into.data(), block_.data() + begin_, part);
    begin_ += part;
    got_ += part;
  }
}

MutableByteSpan FrameReader::direct_space() {
  if (got_ < body_.size()) return body_.mutable_span().subspan(got_);
  const std::size_t content = body_.size() + payload_.size();
  if (got_ < content) return payload_.mutable_span().subspan(got_ - body_.size());
  CFS_CHECK(got_ < content + tag_bytes());
  return MutableByteSpan(tag_).subspan(got_ - content);
}

Result<std::optional<Frame>> FrameReader::finish(Buffer body, Buffer payload) {
  if (tag_bytes() != 0 && !mac_->verify(payload, tag_) && !CFS_MUTANT(net_payload_tag_ignored))
    return fail(Errc::corrupt, "a payload failed authentication");
  if (checks_content_ && !header_->bypasses_tls() && content_crc(body, payload) != header_->content_crc)
    return fail(Errc::corrupt, "the checksum of a frame's content does not hold");
  Frame frame{*header_, std::move(body), std::move(payload)};
  header_.reset();
  return frame;
}

}  // namespace claudefs::net::detail
