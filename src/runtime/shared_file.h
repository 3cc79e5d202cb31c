// Reads of one open file from any reactor, each on its own ring.
#pragma once

#include "runtime/env.h"

namespace claudefs::runtime {

// It keeps the file open, and must outlive its tasks. `env` is the calling reactor's.
class SharedFile {
 public:
  virtual ~SharedFile() = default;
  virtual Task<Result<std::size_t>> read_at(Env& env, u64 offset, MutableByteSpan into) const = 0;
};
using SharedFilePtr = std::shared_ptr<const SharedFile>;

// A base class of the files that can be shared.
class ShareableFile {
 public:
  virtual SharedFilePtr share() = 0;  // after go_direct(); may be null

 protected:
  ~ShareableFile() = default;
};

// Null: only its owner can use this file.
inline SharedFilePtr share(File& file) {
  auto* const shareable = dynamic_cast<ShareableFile*>(&file);
  return shareable == nullptr ? nullptr : shareable->share();
}

}  // namespace claudefs::runtime
