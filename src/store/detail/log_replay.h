// Reads a log when it is opened: delivers its records, reports damage, and finds and cuts the torn tail.
#pragma once

#include "store/detail/log_files.h"
#include "store/log.h"

namespace claudefs::store::detail {

// Where the log goes on after the records that were replayed.
struct LogEnd {
  u32 next_file = 1;
  u64 next_sequence = 1;
  u32 previous = 0;  // checksum of the last record
};

// Errors: corrupt (another log's files), wrong_version, io_error.
runtime::Task<Result<LogEnd>> replay_log(runtime::Env& env, LogFiles& files, u32 magic, LogOptions options,
                                         const Replay& replay);

// Bytes that cannot be read come back as zeros. The scan then finds a hole there and reports it.
// `unreadable_end` gets the offset behind the last of them.
runtime::Task<Result<Buffer>> read_whole(runtime::File& file, u64 size, u64* unreadable_end = nullptr);

}  // namespace claudefs::store::detail
