// A client's descriptors. Any thread may use the table.
#pragma once

#include <atomic>
#include <deque>
#include <map>

#include "access/path/file.h"
#include "libclaudefs/claudefs.h"
#include "runtime/sync.h"
#include "runtime/thread_lock.h"

namespace claudefs::libclaudefs {

struct OpenFile final : client::LockWait {
  explicit OpenFile(runtime::Executor& main) : idle(main), listing(main) {}
  bool cancelled() const override { return closing; }

  std::optional<access::path::File> file;  // either this, as the main reactor uses it...
  std::optional<access::path::Directory> directory;
  std::deque<client::DirectoryEntry> entries;  // read from the directory, and not returned yet
  std::atomic<u64> running = 0;                // these two change under the table's lock
  std::atomic<bool> closing = false;
  runtime::Condition idle;
  runtime::Mutex listing;
};

enum class Needs : u8 { file, reading, writing, directory };

class FileTable {
 public:
  using Use = std::shared_ptr<OpenFile>;  // the file stays open while a copy lives

  explicit FileTable(runtime::Executor& main) : main_(main) {}
  claudefs_fd add(access::path::File file);
  claudefs_fd add(access::path::Directory directory);
  Use use(claudefs_fd number, Needs needs);  // null: EBADF

  // These remove the descriptor, or return null. The first is for the main reactor, and waits for the uses.
  runtime::Task<std::shared_ptr<OpenFile>> take(claudefs_fd number);
  std::shared_ptr<OpenFile> take_idle_reader(claudefs_fd number);

  void cancel_waits();  // also of files that are opened later
  std::vector<claudefs_fd> numbers();

 private:
  claudefs_fd insert(std::shared_ptr<OpenFile> opened);
  std::shared_ptr<OpenFile> extract(claudefs_fd number);
  void end_use(const std::shared_ptr<OpenFile>& open);

  runtime::Executor& main_;
  runtime::ThreadLock lock_;
  std::map<claudefs_fd, std::shared_ptr<OpenFile>> open_;
  claudefs_fd next_number_ = 1;
  bool is_stopping_ = false;
};

}  // namespace claudefs::libclaudefs
