// The files of one log: names, creation, reuse, removal, open handles. This class knows nothing of records.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "runtime/env.h"
#include "store/detail/log_format.h"
#include "store/log.h"

namespace claudefs::store::detail {

struct LogFile {
  std::shared_ptr<runtime::File> file;
  // Nothing if the file is damaged and none of it can be read; `file` is null then.
  std::optional<LogFileHeader> header;
  u64 end = kLogHeaderArea;  // of the part that is known to be written
  u64 end_sequence = 0;      // of the record that would come at `end`
  u64 filled = 0;  // the disk has written the blocks up to here, also for an earlier use of the file
};

class LogFiles {
 public:
  LogFiles(runtime::Env& env, std::string directory, u64 file_bytes)
      : env_(env), directory_(std::move(directory)), file_bytes_(file_bytes) {}

  // Makes the directory, removes files whose creation was interrupted, and returns the numbers of the others,
  // ascending.
  runtime::Task<Result<std::vector<u32>>> list();
  std::string path(u32 number) const;
  static std::string name_of(u32 number);
  static std::optional<u32> number_of(std::string_view name);  // "0000002a.log" gives 42
  const std::string& directory() const { return directory_; }

  // Makes a durable, preallocated file with this header, under its final name.
  runtime::Task<Result<LogFile>> create(LogFileHeader header);
  // Returns a handle for reading, which is opened when needed. Errors: not_found.
  runtime::Task<Result<LogFile>> open(u32 number);
  // Durable when it ends. It is no error if the file does not exist.
  runtime::Task<Result<void>> remove(u32 number);
  // Records a file that was found, or cut, when the log was opened.
  void note(u32 number, u64 size, LogFile what) { known_[number] = {size, std::move(what)}; }
  // The file's records up to `end` are durable.
  void extend(u32 number, u64 end, u64 end_sequence);
  bool has(u32 number) const { return known_.contains(number); }
  std::vector<LogFileInfo> infos() const;
  u64 disk_bytes() const;
  void never_reuse(u32 number) { known_.at(number).reusable = false; }  // it may have bad sectors
  void suspend_reuse() { reuses_ = false; }
  runtime::Task<Result<void>> resume_reuse();  // deletes the spares first

 private:
  struct Known {
    u64 size = 0;
    LogFile what;  // its `file` may be null
    bool reusable = true;
  };
  struct Spare {
    std::string path;
    u64 filled = 0;  // as far as this process knows
  };
  void close_some();

  runtime::Env& env_;
  std::string directory_;
  u64 file_bytes_;
  std::map<u32, Known> known_;
  // Full-sized files that are not needed any more and can be reused.
  std::vector<Spare> spares_;
  bool reuses_ = true;
};

}  // namespace claudefs::store::detail
