#include "net/detail/send_queue.h"

#include <algorithm>
#include <utility>

namespace claudefs::net::detail {
namespace {
constexpr std::size_t kBlockBytes = 32u << 10;
constexpr std::size_t kLeanSendBlockBytes = 2u << 10;
// To copy so much is cheaper than another piece, which is a TLS record of its own. A read of 4 KiB fits.
constexpr std::size_t kCopyBytes = 8u << 10;
static_assert(kCopyBytes <= kMaxInlinePayload);
}  // namespace

void SendQueue::push(FrameHeader header, const Buffer& body, const Buffer& payload) {
  header.body_bytes = static_cast<u32>(body.size());
  header.payload_bytes = static_cast<u32>(payload.size());
  if (!payload.empty() && payload.size() <= kMaxInlinePayload) header.protection = Protection::tls;
  header.content_crc = checks_content_ && !header.bypasses_tls() ? content_crc(body, payload) : 0;
  copy_in(encode_header(header));
  for (const Buffer* part : {&body, &payload}) {
    if (part->size() <= kCopyBytes) {
      copy_in(*part);
    } else {
      close_piece();
      pieces_.push_back(*part);
    }
  }
  if (header.bypasses_tls()) bypassed_.push_back({pieces_.size() - 1, header.protection});
  queued_bytes_ += kFrameHeaderBytes + header.content_bytes();
}

std::vector<Buffer> SendQueue::take() {
  close_piece();
  taken_bytes_ += std::exchange(queued_bytes_, 0);
  return std::exchange(pieces_, {});
}

void SendQueue::set_lean(bool is_lean) {
  is_lean_ = is_lean;
  close_piece();
  block_ = {};
  open_at_ = used_ = 0;
}

void SendQueue::copy_in(ByteSpan bytes) {
  if (bytes.empty()) return;
  if (block_.size() - used_ < bytes.size()) {
    close_piece();
    block_ = Buffer::allocate(is_lean_ ? std::max(kLeanSendBlockBytes, bytes.size()) : kBlockBytes);
    open_at_ = used_ = 0;
  }
  std::memcpy(block_.data() + used_, bytes.data(), bytes.size());
  used_ += bytes.size();
}

void SendQueue::close_piece() {
  if (open_at_ == used_) return;
  pieces_.push_back(block_.slice(open_at_, used_ - open_at_));
  open_at_ = used_;
}

}  // namespace claudefs::net::detail
