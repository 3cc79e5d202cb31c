#include "access/nfs/detail/record_reader.h"

#include <fmt/format.h>

#include "access/nfs/xdr.h"

namespace claudefs::access::nfs::detail {

using runtime::Task;

constexpr u32 kLastFragment = u32{1} << 31;
constexpr int kFragmentsMost = 1024;  // a record in smaller pieces is nobody's idea of speed

Task<Result<std::size_t>> RecordReader::read(MutableByteSpan into) {
  std::size_t got = 0;
  while (got < into.size()) {
    if (from_ == to_) {
      const MutableByteSpan left = into.subspan(got);
      if (left.size() >= kReadAhead) {
        const std::size_t read = co_await stream_.read(left);
        if (read == 0) break;
        got += read;
        continue;
      }
      from_ = 0;
      to_ = co_await stream_.read(ahead_.mutable_span());
      if (to_ == 0) break;
    }
    const std::size_t length = std::min(into.size() - got, to_ - from_);
    std::memcpy(into.data() + got, ahead_.data() + from_, length);
    from_ += length;
    got += length;
  }
  co_return got;
}

bool RecordReader::has_next() const {
  if (to_ - from_ < 4) return false;
  const u32 word = XdrReader(ahead_.slice(from_, 4)).number();
  const std::size_t length = word & ~kLastFragment;
  return (word & kLastFragment) != 0 && length != 0 && length <= std::min(to_ - from_ - 4, record_most_);
}

Task<Result<Buffer>> RecordReader::next() {
  std::vector<Buffer> fragments;
  std::size_t length = 0;
  for (bool last = false; !last;) {
    Buffer mark = Buffer::allocate(4);
    const std::size_t begun = co_await read(mark.mutable_span());
    if (begun == 0 && fragments.empty()) co_return Buffer();
    if (begun != 4) co_return fail(Errc::connection_lost, "it ended within a record");
    const u32 word = XdrReader(mark).number();
    last = (word & kLastFragment) != 0;
    const std::size_t more = word & ~kLastFragment;
    length += more;
    if (length > record_most_ || fragments.size() == kFragmentsMost)
      co_return fail(Errc::too_big,
                     fmt::format("a record of {} bytes; {} are the most", length, record_most_));
    Buffer fragment = Buffer::allocate(more);
    const std::size_t read_now = co_await read(fragment.mutable_span());
    if (read_now != more) co_return fail(Errc::connection_lost, "it ended within a record");
    fragments.push_back(std::move(fragment));
  }
  if (fragments.size() == 1) co_return std::move(fragments.front());
  Buffer whole = Buffer::allocate(length);
  std::size_t at = 0;
  for (const Buffer& fragment : fragments) {
    std::memcpy(whole.data() + at, fragment.data(), fragment.size());
    at += fragment.size();
  }
  co_return whole;
}

}  // namespace claudefs::access::nfs::detail
