// The buffer for reads of /dev/fuse.
#pragma once

#include <linux/fuse.h>

#include <algorithm>
#include <utility>

#include "base/buffer.h"
#include "client/record_store.h"

namespace claudefs::access::fuse::detail {

class PacketReader {
 public:
  // With `records`, the bytes of writes are read into its memory, where they outlast the process.
  explicit PacketReader(std::size_t io_bytes_max, client::RecordStore* records = nullptr)
      : records_(records),
        block_(allocate(std::max<std::size_t>(io_bytes_max + kHeaderRoom, FUSE_MIN_READ_BUFFER))) {}
  MutableByteSpan space() { return block_.mutable_span(); }
  // The packet that was just read into space().
  Buffer take(std::size_t size) {
    if (size >= kCopyBelow) return std::exchange(block_, allocate(block_.size())).slice(0, size);
    Buffer packet =
        records_ != nullptr && size >= kRecordedFrom ? records_->allocate(size) : Buffer::allocate(size);
    copy_bytes(block_.span().first(size), packet.data());
    return packet;
  }

 private:
  static constexpr std::size_t kHeaderRoom = 4096;
  // Smaller packets are copied out of the read buffer, which is then used again. A larger packet keeps the
  // buffer. In both cases the data of a write occupies no more memory than its size.
  static constexpr std::size_t kCopyBelow = 256 << 10;
  static constexpr std::size_t kRecordedFrom = 512;  // a record copies what is smaller

  Buffer allocate(std::size_t size) const {
    return records_ != nullptr ? records_->allocate(size) : Buffer::allocate(size, 4096);
  }

  client::RecordStore* records_;
  Buffer block_;
};

}  // namespace claudefs::access::fuse::detail
