// A range of a file whose bytes lie in several buffers.
#pragma once

#include <algorithm>
#include <utility>
#include <vector>

#include "base/buffer.h"

namespace claudefs::client {

class BufferChain {
 public:
  void add(Buffer piece) {
    size_ += piece.size();
    if (!piece.empty()) pieces_.push_back(std::move(piece));
  }
  std::size_t size() const { return size_; }
  const std::vector<Buffer>& pieces() const { return pieces_; }
  // Copies only if there are several buffers.
  Buffer joined() const { return Buffer::join(pieces_); }

 private:
  std::vector<Buffer> pieces_;
  std::size_t size_ = 0;
};

}  // namespace claudefs::client
