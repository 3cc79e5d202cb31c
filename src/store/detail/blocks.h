// Direct I/O of whole blocks, for both layouts of raw devices.
#pragma once

#include "runtime/block_device.h"
#include "runtime/shared_file.h"
#include "store/detail/device_table.h"
#include "store/detail/strip_image.h"

namespace claudefs::store::detail {

runtime::Task<Result<std::unique_ptr<runtime::File>>> open_direct(runtime::Env& env, std::string path);
// Null unless the file is a zoned device.
runtime::BlockDevice* as_zoned(runtime::File& file);

Buffer aligned_zeros(u64 bytes);
// Turns the pieces into whole blocks in aligned memory. Copies only the last one if the others are aligned
// already.
std::vector<Buffer> in_blocks(std::vector<Buffer> pieces);
inline ReadAt reader_of(runtime::File& file) {
  return [&file](u64 offset, MutableByteSpan into) { return file.read_at(offset, into); };
}
// As ShardImage::read_at, for a shard in these pieces.
runtime::Task<Result<std::size_t>> read_pieces(ReadAt read, u64 (*offset_of_unit)(u32),
                                               std::vector<Piece> pieces, u64 offset, MutableByteSpan into);

}  // namespace claudefs::store::detail
