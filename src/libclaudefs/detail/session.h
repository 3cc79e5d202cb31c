// What one client has on its reactors: the connection on the main one, and a lane on each.
#pragma once

#include <functional>

#include "client/proxy.h"
#include "kv/cache.h"
#include "libclaudefs/detail/file_table.h"
#include "libclaudefs/detail/options.h"

namespace claudefs::libclaudefs {

namespace path = access::path;
using client::OperationClass;
using runtime::Task;

// What a C function returns. A negative value is an errno for which there is no Errc.
using Outcome = Result<i64>;

// The calls that any reactor can serve. A further one's tree allows only what a proxy does.
class Lane {
 public:
  Lane(runtime::Env& its_env, FileTable& table) : env(its_env), files(table), calls(env.executor()) {}
  virtual ~Lane() = default;

  const client::Caller& caller() const { return caller_; }
  bool is_main() const { return tree->reads().proxy() == nullptr; }
  path::File file_of(const OpenFile& open) const { return open.file->through(tree->reads()); }
  Task<Outcome> open(std::string name, int flags, u16 mode);
  virtual Task<Outcome> close(claudefs_fd number) = 0;
  // The file stays open until `work` has ended.
  Task<Outcome> with_file(claudefs_fd number, Needs needs, std::function<Task<Outcome>(OpenFile&)> work);
  // Counts the operation for `claudefs top`.
  Task<Outcome> measured(OperationClass operation, Task<Outcome> work);
  virtual void record(OperationClass operation, runtime::Duration latency, u64 bytes) = 0;

  runtime::Env& env;
  FileTable& files;
  std::optional<path::Tree> tree;
  runtime::Scope calls;

 protected:
  client::Caller caller_;
};

// The main reactor's lane.
class Session final : public Lane {
 public:
  Session(runtime::Env& main, Options options)
      : Lane(main, table_),
        connection(main, options.connect),
        options_(std::move(options)),
        table_(main.executor()) {}
  Task<Result<void>> start();
  // Call it also after start() has failed.
  Task<Result<void>> stop();

  const Options& options() const { return options_; }
  Task<Outcome> open_directory(std::string name);
  Task<Outcome> close(claudefs_fd number) override;
  void record(OperationClass operation, runtime::Duration latency, u64 bytes) override;
  // Call it before each call, so that the call sees what further reactors have done.
  void settle();

  // Any thread may call these two. Zero further lanes: the main reactor should serve all calls now.
  std::size_t further_lanes() const;
  void post_to_further_lane(std::size_t turn, std::function<void(Lane&)> work) const;

  bootstrap::Connection connection;
  std::unique_ptr<kv::Cache> cache;  // from the first claudefs_kv_open() on

 private:
  Task<void> join_further_lanes();

  Options options_;
  FileTable table_;
  std::unique_ptr<client::ProxyHost> proxies_;  // these two: from three reactors
  runtime::PerReactor<Lane> lanes_;
};

// Between a file and the caller's memory.
Task<Outcome> read_into(Lane& lane, OpenFile& open, MutableByteSpan buffer, u64 offset);
Task<Outcome> write_from(Lane& lane, OpenFile& open, ByteSpan buffer, u64 offset);

struct claudefs_stat stat_of(const client::Inode& inode);

template <class T>
Task<Outcome> as_status(Task<Result<T>> work) {
  co_await std::move(work);
  co_return 0;
}
Task<Outcome> store_stat(Task<Result<client::Inode>> work, struct claudefs_stat* out);

}  // namespace claudefs::libclaudefs
