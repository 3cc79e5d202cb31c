// Copies in slices, so that a call of any size needs little memory and does not hold up the reactor.
#include <cerrno>

#include "libclaudefs/detail/session.h"

namespace claudefs::libclaudefs {
namespace {

constexpr u64 kSliceBytes = 4_MiB;
constexpr u64 kOffloadBytes = 256_KiB;  // below, the hop to a worker costs more than the copy

Task<void> run_copy(Lane& lane, u64 bytes, std::function<void()> copy) {
  if (bytes < kOffloadBytes || !lane.is_main())
    copy();
  else
    co_await lane.env.offload().run(std::move(copy));
}

}  // namespace

Task<Outcome> read_into(Lane& lane, OpenFile& open, MutableByteSpan buffer, u64 offset) {
  if (offset > INT64_MAX || buffer.size() > INT64_MAX) co_return -EINVAL;
  const path::File file = lane.file_of(open);
  u64 done = 0;
  while (done < buffer.size()) {
    const u64 wanted = std::min(kSliceBytes, buffer.size() - done);
    const client::ReadResult got = co_await file.read(offset + done, wanted);
    co_await run_copy(lane, got.size(), [&got, to = buffer.data() + done]() mutable {
      for (const Buffer& piece : got.pieces) to = copy_bytes(piece, to);
    });
    done += got.size();
    if (got.size() < wanted) break;
  }
  co_return static_cast<i64>(done);
}

Task<Outcome> write_from(Lane& lane, OpenFile& open, ByteSpan buffer, u64 offset) {
  if (offset > INT64_MAX || buffer.size() > INT64_MAX) co_return -EINVAL;
  const path::File file = lane.file_of(open);
  for (u64 done = 0; done < buffer.size();) {
    const ByteSpan part = buffer.subspan(done, std::min(kSliceBytes, buffer.size() - done));
    Buffer slice;
    co_await run_copy(lane, part.size(), [&slice, &part] { slice = Buffer::copy_of(part); });
    co_await file.write(offset + done, std::move(slice));
    done += part.size();
  }
  co_return static_cast<i64>(buffer.size());
}

}  // namespace claudefs::libclaudefs
