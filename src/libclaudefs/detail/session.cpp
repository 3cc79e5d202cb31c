#include "libclaudefs/detail/session.h"

#include <sys/stat.h>

#include <cerrno>

namespace claudefs::libclaudefs {
namespace {

bool meets(const OpenFile& open, Needs needs) {
  if (needs == Needs::directory) return open.directory.has_value();
  if (!open.file) return false;
  return needs == Needs::file ||
         (needs == Needs::reading ? open.file->is_readable() : open.file->is_writable());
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
  Result<InodeId> root = co_await path::Tree::find_root(connection.files(), options_.root).result();
  if (!root) co_return fail(root.error().code, fmt::format("root={}: {}", options_.root, root.error().text));
  if (*root != connection.files().volume().root) {  // a root is no way past the directories above it
    path::Tree volume(connection.files(), connection.files().volume().root);
    co_await volume.stat(options_.root, caller());
  }
  options_.tree.read_only |= connection.is_read_only();
  tree.emplace(connection.files(), *root, options_.tree);
  co_return Result<void>();
}

Task<Result<void>> Session::stop() {
  stopping_ = true;
  for (const auto& [number, open] : open_) open->closing = true;
  co_await calls.join();
  std::vector<Task<Outcome>> closes;
  for (const auto& [number, open] : open_) closes.push_back(close(number));
  const std::vector<Outcome> closed = co_await runtime::join_all(env.executor(), std::move(closes));
  tree.reset();
  if (cache) co_await cache->flush();
  cache.reset();
  const Result<void> stopped = co_await connection.stop().result();
  for (const Outcome& outcome : closed)
    if (!outcome) co_return fail(outcome.error());
  co_return stopped;
}

claudefs_fd Session::add(std::unique_ptr<OpenFile> opened) {
  opened->closing = stopping_;
  open_.emplace(next_number_, std::move(opened));
  return next_number_++;
}

Task<Outcome> Session::open(std::string name, int flags, u16 mode) {
  auto opened = std::make_unique<OpenFile>(env.executor());
  opened->file = co_await tree->open(std::move(name), caller(), flags, mode);
  co_return add(std::move(opened));
}

Task<Outcome> Session::open_directory(std::string name) {
  auto opened = std::make_unique<OpenFile>(env.executor());
  opened->directory = co_await tree->open_directory(std::move(name), caller());
  co_return add(std::move(opened));
}

Task<Outcome> Session::close(claudefs_fd number) {
  const auto found = open_.extract(number);
  if (found.empty()) co_return -EBADF;
  OpenFile& open = *found.mapped();
  open.closing = true;
  while (open.running != 0) co_await open.idle.wait();
  if (open.file) co_await open.file->close();
  co_return 0;
}

Task<Outcome> Session::with_file(claudefs_fd number, Needs needs, FileWork work) {
  const auto found = open_.find(number);
  if (found == open_.end() || !meets(*found->second, needs)) co_return -EBADF;
  OpenFile& open = *found->second;
  ++open.running;
  Outcome outcome = co_await work(*this, open).result();
  if (--open.running == 0) open.idle.notify_all();
  co_return outcome;
}

Task<Outcome> Session::measured(OperationClass operation, Task<Outcome> work) {
  const runtime::Instant began = env.now();
  Outcome outcome = co_await std::move(work).result();
  const bool moves_bytes = operation == OperationClass::read || operation == OperationClass::write;
  connection.record(operation, began,
                    moves_bytes ? static_cast<u64>(std::max<i64>(outcome.value_or(0), 0)) : 0);
  co_return outcome;
}

}  // namespace claudefs::libclaudefs
