// What one client has on its thread: the connection and the open files.
#pragma once

#include <functional>
#include <map>

#include "kv/cache.h"
#include "libclaudefs/claudefs.h"
#include "libclaudefs/detail/options.h"

namespace claudefs::libclaudefs {

namespace path = access::path;
using client::OperationClass;
using runtime::Task;

// What a C function returns. A negative value is an errno for which there is no Errc.
using Outcome = Result<i64>;

struct OpenFile final : client::LockWait {
  explicit OpenFile(runtime::Executor& executor) : idle(executor), listing(executor) {}
  bool cancelled() const override { return closing; }

  std::optional<path::File> file;  // either this...
  std::optional<path::Directory> directory;
  std::deque<client::DirectoryEntry> entries;  // read from the directory, and not returned yet
  u64 running = 0;
  bool closing = false;
  runtime::Condition idle;
  runtime::Mutex listing;
};

enum class Needs : u8 { file, reading, writing, directory };

class Session {
 public:
  Session(runtime::Env& env, Options options)
      : env(env), connection(env, options.connect), calls(env.executor()), options_(std::move(options)) {}
  Task<Result<void>> start();
  // Call it also after start() has failed.
  Task<Result<void>> stop();

  const Options& options() const { return options_; }
  const client::Caller& caller() const { return connection.caller(); }
  Task<Outcome> open(std::string name, int flags, u16 mode);
  Task<Outcome> open_directory(std::string name);
  Task<Outcome> close(claudefs_fd number);
  // The file stays open until `work` has ended.
  using FileWork = std::function<Task<Outcome>(Session&, OpenFile&)>;
  Task<Outcome> with_file(claudefs_fd number, Needs needs, FileWork work);
  // Counts the operation for `claudefs top`.
  Task<Outcome> measured(OperationClass operation, Task<Outcome> work);

  runtime::Env& env;
  bootstrap::Connection connection;
  std::optional<path::Tree> tree;
  std::unique_ptr<kv::Cache> cache;  // from the first claudefs_kv_open() on
  runtime::Scope calls;

 private:
  claudefs_fd add(std::unique_ptr<OpenFile> opened);

  Options options_;
  std::map<claudefs_fd, std::unique_ptr<OpenFile>> open_;
  claudefs_fd next_number_ = 1;
  bool stopping_ = false;
};

// Between a file and the caller's memory.
Task<Outcome> read_into(Session& session, OpenFile& open, MutableByteSpan buffer, u64 offset);
Task<Outcome> write_from(Session& session, OpenFile& open, ByteSpan buffer, u64 offset);

struct claudefs_stat stat_of(const client::Inode& inode);

template <class T>
Task<Outcome> as_status(Task<Result<T>> work) {
  co_await std::move(work);
  co_return 0;
}
Task<Outcome> store_stat(Task<Result<client::Inode>> work, struct claudefs_stat* out);

}  // namespace claudefs::libclaudefs
