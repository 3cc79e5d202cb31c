// What some files can do besides runtime::File: they serve as a device for a store that has its own layout
// and cache.
#pragma once

#include "base/ids.h"
#include "base/result.h"
#include "runtime/task.h"

namespace claudefs::runtime {

class DirectFile {
 public:
  // Offset, length and memory of every read and write of a direct file must be multiples of this.
  static constexpr u32 kAlignment = 4096;

  virtual ~DirectFile() = default;
  // From now on reads and writes bypass the page cache, if the file system can do that.
  virtual Task<Result<void>> go_direct() = 0;
  // Frees [offset, offset + length). Until this range is written again, its content is undefined. Errors:
  // unsupported (the device cannot do it), those of the disk.
  virtual Task<Result<void>> discard(u64 offset, u64 length) = 0;

  // Only regular files have the following; others fail with `unsupported`.
  // Preallocates the range if the file system can, and extends the file to its end. Holes elsewhere stay.
  virtual Task<Result<void>> allocate_range(u64 /*offset*/, u64 /*length*/) {
    co_return fail(Errc::unsupported, "not a regular file");
  }
  // Returns the range's blocks to the file system; it then reads as zeros. The file keeps its size.
  virtual Task<Result<void>> punch_hole(u64 /*offset*/, u64 /*length*/) {
    co_return fail(Errc::unsupported, "not a regular file");
  }
  // False if the file was deleted, renamed or replaced since it was opened.
  virtual Task<Result<bool>> is_at_its_path() { co_return fail(Errc::unsupported, "not a regular file"); }
};

}  // namespace claudefs::runtime
