// The buffer for reads of /dev/fuse.
#pragma once

#include <linux/fuse.h>

#include <algorithm>
#include <utility>

#include "base/buffer.h"

namespace claudefs::access::fuse::detail {

class PacketReader {
 public:
  explicit PacketReader(std::size_t io_bytes_max)
      : block_(Buffer::allocate(std::max<std::size_t>(io_bytes_max + kHeaderRoom, FUSE_MIN_READ_BUFFER),
                                4096)) {}
  MutableByteSpan space() { return block_.mutable_span(); }
  // The packet that was just read into space().
  Buffer take(std::size_t size) {
    if (size < kCopyBelow) return Buffer::copy_of(block_.span().first(size));
    return std::exchange(block_, Buffer::allocate(block_.size(), 4096)).slice(0, size);
  }

 private:
  static constexpr std::size_t kHeaderRoom = 4096;
  // Smaller packets are copied out of the read buffer, which is then used again. A larger packet keeps the
  // buffer. In both cases the data of a write occupies no more memory than its size.
  static constexpr std::size_t kCopyBelow = 256 << 10;
  Buffer block_;
};

}  // namespace claudefs::access::fuse::detail
