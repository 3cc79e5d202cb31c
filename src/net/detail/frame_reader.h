// Turns a stream of bytes into frames, without I/O: read into space(), call filled(), take frames with
// next().
//
// Small frames are slices of a shared 64 KiB block. The content of a large frame gets buffers of its own,
// with the payload aligned for O_DIRECT. It is not copied, except for the bytes that came together with the
// header.
#pragma once

#include <optional>

#include "net/detail/payload_mac.h"
#include "net/frame.h"

namespace claudefs::net::detail {

class FrameReader {
 public:
  explicit FrameReader(std::size_t content_max) : content_max_(content_max) {}
  void set_limit(std::size_t content_max) { content_max_ = content_max; }
  void set_lean(bool is_lean) { is_lean_ = is_lean; }  // from the next space() on, it keeps a small block
  std::size_t buffer_bytes() const { return block_.size(); }
  void skip_content_crc() { checks_content_ = false; }
  void accept_bypass(const codec::SecretKey& key) { mac_.emplace(key); }
  // True if the bytes for space() come from beneath TLS.
  bool wants_bypass() const { return direct() && header_->bypasses_tls() && got_ >= body_.size(); }

  // Where to put the next bytes of the stream. Never empty. Call this only if next() has returned no frame.
  MutableByteSpan space();
  void filled(std::size_t bytes);
  // What was read and no frame has yet. The reader forgets it.
  Buffer take_unread();
  // The next whole frame, or nothing if more bytes are needed. After an error the stream is useless.
  Result<std::optional<Frame>> next();

 private:
  static constexpr std::size_t kBlockBytes = 64u << 10;
  static constexpr std::size_t kLeanBlockBytes = 2u << 10;
  static constexpr std::size_t kDirectBytes = kMaxInlinePayload;  // larger content gets buffers of its own

  std::size_t unread() const { return end_ - begin_; }
  bool direct() const { return header_ && header_->content_bytes() > kDirectBytes; }
  std::size_t tag_bytes() const;
  Result<void> check_protection() const;
  void begin_direct();
  MutableByteSpan direct_space();
  Result<std::optional<Frame>> finish(Buffer body, Buffer payload);

  std::size_t content_max_;
  bool checks_content_ = true;
  bool is_lean_ = false;
  Buffer block_;
  std::size_t begin_ = 0;  // start of the bytes in the block that no frame has yet
  std::size_t end_ = 0;
  std::optional<FrameHeader> header_;  // of the frame that is being read
  Buffer body_;                        // of a large frame that is being read
  Buffer payload_;
  codec::AeadTag tag_{};
  std::size_t got_ = 0;  // bytes so far of its body, payload and tag
  std::optional<PayloadMac> mac_;
};

}  // namespace claudefs::net::detail
