// Puts the records of a TCP connection together.
#pragma once

#include "runtime/env.h"

namespace claudefs::access::nfs::detail {

class RecordReader {
 public:
  RecordReader(runtime::Stream& stream, std::size_t record_most)
      : stream_(stream), record_most_(record_most), ahead_(Buffer::allocate(kReadAhead)) {}
  // The next record; an empty one at the end of the stream. Errors: the stream's; too_big.
  runtime::Task<Result<Buffer>> next();
  bool has_next() const;  // true: next() will give a record without waiting

 private:
  static constexpr std::size_t kReadAhead = 64 << 10;
  // Returns fewer bytes only at the end of the stream.
  runtime::Task<Result<std::size_t>> read(MutableByteSpan into);

  runtime::Stream& stream_;
  std::size_t record_most_;
  Buffer ahead_;  // what was read together with earlier records
  std::size_t from_ = 0, to_ = 0;
};

}  // namespace claudefs::access::nfs::detail
