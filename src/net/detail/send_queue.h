// Frames that wait to be written, prepared for one vectored write.
//
// Headers and small contents are copied into a block, one behind the other, so that many small frames are one
// piece. Larger contents are pieces of their own, without a copy.
#pragma once

#include <utility>
#include <vector>

#include "net/frame.h"

namespace claudefs::net::detail {

// A piece that is sent outside TLS.
struct BypassedPiece {
  std::size_t index = 0;
  Protection protection = Protection::mac;
};

class SendQueue {
 public:
  // Sets the lengths and checksum in the header from the content.
  void push(FrameHeader header, const Buffer& body, const Buffer& payload);
  void skip_content_crc() { checks_content_ = false; }
  void set_lean(bool is_lean);  // it then keeps only a small block
  std::size_t buffer_bytes() const { return block_.size(); }
  bool empty() const { return pieces_.empty() && open_at_ == used_; }
  // Returns everything that is queued, in order. These bytes count as waiting until written() is called.
  std::vector<Buffer> take();
  std::vector<BypassedPiece> take_bypassed() { return std::exchange(bypassed_, {}); }  // those of take()
  void written() { taken_bytes_ = 0; }
  std::size_t waiting_bytes() const { return queued_bytes_ + taken_bytes_; }
  std::size_t taken_bytes() const { return taken_bytes_; }

 private:
  void copy_in(ByteSpan bytes);
  void close_piece();

  std::vector<Buffer> pieces_;
  std::vector<BypassedPiece> bypassed_;
  bool checks_content_ = true;
  bool is_lean_ = false;
  Buffer block_;
  std::size_t open_at_ = 0;  // [open_at_, used_) of the block is the piece that is being filled
  std::size_t used_ = 0;
  std::size_t queued_bytes_ = 0;
  std::size_t taken_bytes_ = 0;
};

}  // namespace claudefs::net::detail
