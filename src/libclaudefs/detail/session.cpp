#include "libclaudefs/detail/session.h"

#include <sys/stat.h>

#include <cerrno>

#include "base/log.h"
#include "runtime/batched_posts.h"

namespace claudefs::libclaudefs {
namespace {

class FurtherLane final : public Lane {
 public:
  struct Setup {
    FileTable* files = nullptr;
    client::ProxySource proxies;
    InodeId root{};
    path::TreeOptions options;
    client::Caller caller;
  };
  FurtherLane(runtime::Env& its_env, const Setup& setup, const runtime::PerReactor<Lane>& all)
      : Lane(its_env, *setup.files), proxy_(setup.proxies.here(its_env)), all_(all), samples_(its_env, all) {
    caller_ = setup.caller;
    tree.emplace(client::Reads(*proxy_), setup.root, setup.options);
  }

  Task<Outcome> close(claudefs_fd number) override {
    if (const std::shared_ptr<OpenFile> open = files.take_idle_reader(number)) {
      const path::File file = file_of(*open);
      co_return co_await as_status(file.close()).result();
    }
    const auto on_main = [number](Lane& main) { return main.close(number); };
    co_return co_await all_.call<i64>(env, 0, on_main).result();
  }

  void record(OperationClass operation, runtime::Duration latency, u64 bytes) override {
    samples_.add([=](Lane& main) { main.record(operation, latency, bytes); });
  }

 private:
  const std::shared_ptr<client::Proxy> proxy_;
  const runtime::PerReactor<Lane> all_;
  runtime::BatchedPosts<Lane> samples_;
};

Task<Result<void>> join_calls(Lane& lane) {
  co_await lane.calls.join();
  co_return Result<void>();
}

claudefs_time time_of(meta::Time time) { return {time.seconds, time.nanoseconds}; }

}  // namespace

struct claudefs_stat stat_of(const client::Inode& inode) {
  constexpr u32 kTypes[] = {0,       S_IFREG,  S_IFDIR, S_IFLNK,
                            S_IFIFO, S_IFSOCK, S_IFCHR, S_IFBLK};  // by FileType
  const auto type = static_cast<std::size_t>(inode.type);
  return {.inode = inode.id.value,
          .size = inode.type == client::FileType::symlink ? inode.target.size() : inode.size,
          .allocated = inode.allocated_bytes,
          .data_version = inode.data_version,
          .rdev = inode.rdev,
          .mode = (type < std::size(kTypes) ? kTypes[type] : 0) | inode.mode,
          .nlink = inode.nlink,
          .uid = inode.uid,
          .gid = inode.gid,
          .atime = time_of(inode.accessed),
          .mtime = time_of(inode.modified),
          .ctime = time_of(inode.changed),
          .btime = time_of(inode.born)};
}

Task<Outcome> store_stat(Task<Result<client::Inode>> work, struct claudefs_stat* out) {
  *out = stat_of(co_await std::move(work));
  co_return 0;
}

Task<Result<void>> Session::start() {
  co_await connection.start();
  caller_ = connection.caller();
  Result<InodeId> root = co_await path::Tree::find_root(connection.files(), options_.root).result();
  if (!root) co_return fail(root.error().code, fmt::format("root={}: {}", options_.root, root.error().text));
  if (*root != connection.files().volume().root) {  // a root is no way past the directories above it
    path::Tree volume(connection.files(), connection.files().volume().root);
    co_await volume.stat(options_.root, caller());
  }
  options_.tree.read_only |= connection.is_read_only();
  tree.emplace(connection.files(), *root, options_.tree);
  if (runtime::reactors_of(env).count() < 3) co_return Result<void>();
  proxies_ = std::make_unique<client::ProxyHost>(env, connection.files());
  const FurtherLane::Setup setup{&table_, proxies_->source(), *root, options_.tree, caller_};
  using All = runtime::PerReactor<Lane>;
  lanes_ = All::create(env, this, [setup](runtime::Env& its, const All& all) -> std::shared_ptr<Lane> {
    return std::make_shared<FurtherLane>(its, setup, all);
  });
  co_await join_further_lanes();  // creates them, which a post would not
  co_return Result<void>();
}

Task<void> Session::join_further_lanes() {
  for (const unsigned index : lanes_.further()) (void)co_await lanes_.call<void>(env, index, join_calls);
}

std::size_t Session::further_lanes() const {
  return proxies_ && proxies_->source().is_lending() ? lanes_.further().size() : 0;
}

void Session::post_to_further_lane(std::size_t turn, std::function<void(Lane&)> work) const {
  lanes_.post(lanes_.further()[turn % lanes_.further().size()], std::move(work));
}

void Session::settle() {
  if (proxies_) connection.files().lending().settle();
}

Task<Result<void>> Session::stop() {
  files.cancel_waits();
  if (proxies_) co_await join_further_lanes();
  co_await calls.join();
  if (proxies_) {
    lanes_.close();
    co_await proxies_->stop();
    log::info("library", "further reactors",
              {log::kv("loan_uses", proxies_->stats().loan_uses),
               log::kv("main_calls", proxies_->stats().main_calls)});
  }
  std::vector<Task<Outcome>> closes;
  for (const claudefs_fd number : files.numbers()) closes.push_back(close(number));
  const std::vector<Outcome> closed = co_await runtime::join_all(env.executor(), std::move(closes));
  tree.reset();
  if (cache) co_await cache->flush();
  cache.reset();
  const Result<void> stopped = co_await connection.stop().result();
  for (const Outcome& outcome : closed)
    if (!outcome) co_return fail(outcome.error());
  co_return stopped;
}

Task<Outcome> Lane::open(std::string name, int flags, u16 mode) {
  const path::File file = co_await tree->open(std::move(name), caller(), flags, mode);
  co_return files.add(file.through(tree->reads().for_main()));
}

Task<Outcome> Session::open_directory(std::string name) {
  path::Directory directory = co_await tree->open_directory(std::move(name), caller());
  co_return files.add(std::move(directory));
}

Task<Outcome> Session::close(claudefs_fd number) {
  const std::shared_ptr<OpenFile> open = co_await files.take(number);
  if (open == nullptr) co_return -EBADF;
  settle();
  open->directory.reset();  // another reactor may drop the last reference
  if (open->file) co_await open->file->close();
  co_return 0;
}

Task<Outcome> Lane::with_file(claudefs_fd number, Needs needs, std::function<Task<Outcome>(OpenFile&)> work) {
  const FileTable::Use open = files.use(number, needs);
  if (open == nullptr) co_return -EBADF;
  co_return co_await work(*open).result();
}

Task<Outcome> Lane::measured(OperationClass operation, Task<Outcome> work) {
  const runtime::Instant began = env.now();
  Outcome outcome = co_await std::move(work).result();
  if (!outcome && outcome.error().code == client::kNeedsMain && !is_main()) co_return outcome;
  const bool moves_bytes = operation == OperationClass::read || operation == OperationClass::write;
  record(operation, env.now() - began,
         moves_bytes ? static_cast<u64>(std::max<i64>(outcome.value_or(0), 0)) : 0);
  co_return outcome;
}

void Session::record(OperationClass operation, runtime::Duration latency, u64 bytes) {
  connection.record(operation, env.now() - latency, bytes);
}

}  // namespace claudefs::libclaudefs
