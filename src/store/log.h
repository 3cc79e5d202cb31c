// An append-only log of records in numbered, preallocated files. It has group commit: appends that come
// during a flush share the next one. Format: docs/formats/log.md (magic, version; for each record its length,
// a CRC-32C, and a chain: each record's checksum covers the one before).
//
// Opening the log cuts a torn tail, which is an incomplete last group that was never acknowledged. Damage
// before the tail is reported by `Replay::damaged`, and the records behind it are still replayed. After a
// failed write or flush every later append fails (docs/decisions/0001-flush-failure.md).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/env.h"

namespace claudefs::store {

struct LogPosition {
  u32 file = 0;
  u32 offset = 0;  // of the record's header
  u32 length = 0;  // of the record's content
  auto operator<=>(const LogPosition&) const = default;
  static auto fields(auto& self) { return field_list(self.file, self.offset, self.length); }
};

struct LogOptions {
  u64 file_bytes = 32u << 20;
  u64 record_bytes_max = 8u << 20;
  u64 queue_bytes_max = 64u << 20;  // bytes of waiting appends; beyond that, appends fail with overloaded
};

struct LogFileInfo {
  u32 number = 0;
  u64 bytes = 0;  // of the header and the part with records
};

struct Replay {
  std::function<void(LogPosition, const Buffer& content)> record;
  // Called for a record that was surely written but is damaged, with its position and the reason.
  std::function<void(LogPosition, std::string why)> damaged;
};

class Log {
 public:
  // Replays the log, oldest record first; then it is ready for appends. `magic` tells logs apart ("RAFT",
  // "JRNL").
  static runtime::Task<Result<std::unique_ptr<Log>>> open(runtime::Env& env, std::string directory, u32 magic,
                                                          LogOptions options, Replay replay);
  virtual ~Log() = default;
  // Returns when the record is durable. Records become durable in the order of the calls. Errors: io_error
  // (the log is dead), no_space (there is no new file; nothing was written, and later appends may succeed),
  // overloaded (queue_bytes_max are waiting; nothing was written), too_big, cancelled (stop() was called).
  virtual runtime::Task<Result<LogPosition>> append(std::vector<Buffer> content) = 0;
  // Errors: not_found (the file is gone), corrupt.
  virtual runtime::Task<Result<Buffer>> read(LogPosition position) = 0;
  // Deletes the file `number` durably. The caller no longer needs its records. Errors: busy (it is being
  // written). It is no error if the file is gone.
  virtual runtime::Task<Result<void>> remove_file(u32 number) = 0;
  // The file that is being written; before the first append, the file that this will create.
  virtual u32 current_file() const = 0;
  // Begins a new file at the next append, or when the log has been idle for a second. Then the present file
  // can be removed later.
  virtual void roll() = 0;
  virtual std::vector<LogFileInfo> files() const = 0;  // oldest first
  // Reads and checks all that was written to the file: header, records, the zeros between them. Errors:
  // corrupt, not_found (the file is gone), io_error.
  virtual runtime::Task<Result<void>> verify(u32 file) = 0;
  virtual u64 disk_bytes() const = 0;
  // Writes what is waiting, and refuses new appends. Await it before destruction, except to simulate a crash.
  virtual runtime::Task<void> stop() = 0;
};

// Like Log::append(), if another thread has computed the CRC-32C of the content.
runtime::Task<Result<LogPosition>> append_with_crc(Log& log, std::vector<Buffer> content, u32 crc);

}  // namespace claudefs::store
