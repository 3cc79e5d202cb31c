// Direct I/O of whole blocks, for both layouts of raw devices.
#pragma once

#include "runtime/shared_file.h"
#include "store/detail/device_table.h"
#include "store/detail/strip_image.h"

namespace claudefs::store::detail {

struct PutOptions {
  runtime::Lifetime lifetime = runtime::Lifetime::fresh;
  runtime::IoReactor* writer = nullptr;  // see PreparedStrip
};

runtime::Task<Result<std::unique_ptr<runtime::File>>> open_direct(runtime::Env& env, std::string path);
// Null unless the file is a zoned device.
runtime::BlockDevice* as_zoned(runtime::File& file);

Buffer aligned_zeros(u64 bytes);
// Turns the pieces into whole blocks in aligned memory. Copies only the last one if the others are aligned
// already.
std::vector<Buffer> in_blocks(std::vector<Buffer> pieces);
// Writes on the ring of `writer`, for a task of `env`. The write continues if that task is destroyed.
runtime::Task<Result<void>> write_on(runtime::Env& env, runtime::IoReactor& writer,
                                     runtime::SharedFilePtr file, u64 offset, std::vector<Buffer> blocks,
                                     runtime::BlockDevice::WriteOptions options);
inline ReadAt reader_of(runtime::File& file) {
  return [&file](u64 offset, MutableByteSpan into) { return file.read_at(offset, into); };
}
// As ShardImage::read_at, for a shard in these pieces.
runtime::Task<Result<std::size_t>> read_pieces(ReadAt read, u64 (*offset_of_unit)(u32),
                                               std::vector<Piece> pieces, u64 offset, MutableByteSpan into);

}  // namespace claudefs::store::detail
