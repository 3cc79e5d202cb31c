// How much of a stream is buffered and stored together. It grows with segments, so that these are full.
#pragma once

#include <algorithm>

#include "client/detail/session/session.h"

namespace claudefs::client {

struct StreamSizes {
  u64 run = 0;       // so many dirty bytes are written back at once
  u64 part = 0;      // of chunks that are stored together
  u64 fill = 0;      // a write-back goes on only if its next part gets so many bytes
  u64 per_file = 0;  // buffered; beyond that the writer waits
};

inline StreamSizes stream_sizes(const Options& options, u64 segment_bytes) {
  const u64 run = options.flush_run_bytes;
  const u64 segment = std::min(segment_bytes, options.dirty_bytes_total / 4);
  // A part is just under a whole number of segments, because chunks have headers and proofs.
  if (segment < std::max<u64>(run, 8_MiB)) return {run, run / 32 * 30, 0, options.dirty_bytes_per_file};
  // The run is shorter than a part, so that a slow stream leaves no short segment behind each long one.
  const u64 part = segment / 32 * 31;
  return {part / 8 * 7, part, part / 8 * 7, std::max(options.dirty_bytes_per_file, 3 * segment)};
}

inline StreamSizes stream_sizes(ClusterSession& session) {
  const std::shared_ptr<data::ChunkIo> io = session.chunk_io();
  return stream_sizes(session.common().options, io != nullptr ? io->segment_bytes() : 0);
}

}  // namespace claudefs::client
