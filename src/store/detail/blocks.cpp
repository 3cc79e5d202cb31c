#include "store/detail/blocks.h"

#include <algorithm>
#include <cstdint>

#include "runtime/direct_file.h"
#include "runtime/io_reactor.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {

using runtime::File;
using runtime::Task;

Task<Result<std::unique_ptr<File>>> open_direct(runtime::Env& env, std::string path) {
  std::unique_ptr<File> file = co_await env.disk().open(path, runtime::OpenMode::read_write);
  auto* direct = dynamic_cast<runtime::DirectFile*>(file.get());
  if (direct != nullptr) co_await direct->go_direct();
  co_return file;
}

runtime::BlockDevice* as_zoned(File& file) {
  auto* device = dynamic_cast<runtime::BlockDevice*>(&file);
  return device != nullptr && device->is_zoned() ? device : nullptr;
}

Buffer aligned_zeros(u64 bytes) {
  Buffer out = Buffer::allocate(bytes, kShardBlock);
  std::fill_n(out.data(), bytes, std::byte{0});
  return out;
}

std::vector<Buffer> in_blocks(std::vector<Buffer> pieces) {
  std::erase_if(pieces, [](const Buffer& piece) { return piece.empty(); });
  u64 bytes = 0;
  bool good = true;
  for (const Buffer& piece : pieces) {
    good =
        good && bytes % kShardBlock == 0 && reinterpret_cast<std::uintptr_t>(piece.data()) % kShardBlock == 0;
    bytes += piece.size();
  }
  const u64 kept = good ? bytes / kShardBlock * kShardBlock : 0;
  const u64 total = round_up(bytes, kShardBlock);
  std::vector<Buffer> out;
  Buffer rest = Buffer::allocate(total - kept, kShardBlock);
  std::byte* to = rest.data();
  u64 at = 0;
  for (const Buffer& piece : pieces) {
    const u64 as_is = kept > at ? std::min<u64>(piece.size(), kept - at) : 0;
    if (as_is != 0) out.push_back(piece.slice(0, as_is));
    to = std::copy(piece.data() + as_is, piece.data() + piece.size(), to);
    at += piece.size();
  }
  std::fill(to, rest.data() + rest.size(), std::byte{0});
  if (!rest.empty()) out.push_back(std::move(rest));
  return out;
}

Task<Result<std::size_t>> read_pieces(ReadAt read, u64 (*offset_of_unit)(u32), std::vector<Piece> pieces,
                                      u64 offset, MutableByteSpan into) {
  const u64 end = shard_file_bytes(pieces.front().shard.length);
  if (offset >= end) co_return std::size_t{0};
  const std::size_t wanted = std::min<u64>(into.size(), end - offset);
  into = into.first(round_up(wanted, kShardBlock));
  for (const Piece& piece : pieces) {
    const u64 begins = u64{piece.before} * kUnitBytes;
    const u64 ends = begins + u64{piece.count} * kUnitBytes;
    if (into.empty() || offset >= ends) continue;
    const u64 count = std::min<u64>(into.size(), ends - offset);
    const u64 place = offset_of_unit(piece.start) + offset - begins;
    const std::size_t got = co_await read(place, into.first(count));
    if (got != count) co_return fail(Errc::io_error, "the device ends early");
    into = into.subspan(count);
    offset += count;
  }
  co_return wanted;
}

}  // namespace claudefs::store::detail
