// Reads a range of one version of a local file.
#pragma once

#include "site/detail/replica.h"

namespace claudefs::site {

struct Window {
  u64 begin = 0, end = 0;             // within the file's size
  u64 next = 0;                       // from `end` up to here is a hole
  std::vector<meta::Extent> extents;  // cut to the range
};

// For a read whose result is compared with a hash.
inline constexpr u64 kAnyDataVersion = ~u64{0};

// Errors: conflict, if that version is gone.
Task<Result<Window>> load_window(Replica* replica, FileVersion file, u64 offset, u64 length = kWindowBytes);
Task<Result<Buffer>> read_window(Replica* replica, Window window);  // holes are zeros
Task<Result<std::vector<codec::ChunkHash>>> hash_buffers(Replica* replica, codec::SecretKey key,
                                                         std::vector<Buffer> buffers);

Task<Result<ListPieces::Reply>> answer(Replica* replica, ListPieces request);
Task<Result<ReadPieces::Reply>> answer(Replica* replica, ReadPieces request);
Task<Result<Checksum::Reply>> answer(Replica* replica, Checksum request);

}  // namespace claudefs::site
