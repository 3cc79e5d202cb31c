// The journal of one node. It holds the bytes of open segments until these are sealed elsewhere and dropped
// here. Appends use group commit (store/log.h). The caller mirrors a segment's bytes in two nodes' journals.
// When the journal is opened, it is rebuilt from its log.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/env.h"
#include "store/log.h"

namespace claudefs::store {

struct OpenSegment {
  SegmentId segment{};
  u32 length = 0;                  // end of the last byte that is held
  bool contiguous = true;          // every byte in [0, length) is held
  runtime::Instant last_append{};  // after an opening: the time of the opening
};

class Journal {
 public:
  // `bytes_max` is the space on disk, at least 64 MiB.
  static runtime::Task<Result<std::unique_ptr<Journal>>> open(runtime::Env& env, std::string directory,
                                                              u64 bytes_max);
  virtual ~Journal() = default;
  // Durable when it ends. Errors: no_space (live bytes reach five eighths of bytes_max; the rest is for dead
  // bytes that wait for cleaning), overloaded (too much waits for the disk), stale (the segment was sealed or
  // dropped here), io_error (this journal is dead: use another node).
  virtual runtime::Task<Result<void>> append(SegmentId segment, u32 offset, std::vector<Buffer> data) = 0;
  // Returns exactly the range. Errors: not_found (a byte of it is missing), corrupt.
  virtual runtime::Task<Result<Buffer>> read(SegmentId segment, u32 offset, u32 length) = 0;
  // Refuses appends to `segment` from now on, also after a restart. Returns what is held.
  virtual runtime::Task<Result<OpenSegment>> close(SegmentId segment) = 0;
  // Frees a segment that is sealed elsewhere or dead. It is no error if the segment is unknown.
  virtual runtime::Task<Result<void>> drop(SegmentId segment) = 0;
  virtual std::vector<OpenSegment> segments() const = 0;
  // The journal's files, and a full check of one of them. Errors: corrupt (nothing more is written to the
  // file, and it is removed when what it holds is sealed or dropped), not_found (it is gone), io_error.
  virtual std::vector<LogFileInfo> files() const = 0;
  virtual runtime::Task<Result<void>> verify(u32 file) = 0;
  virtual u64 live_bytes() const = 0;  // any reactor may call it
  virtual u64 disk_bytes() const = 0;
  virtual runtime::Task<void> stop() = 0;
};

}  // namespace claudefs::store
