#include "access/path/file.h"

namespace claudefs::access::path {

Task<Result<Directory>> Directory::open(client::FileSystem& files, Inode directory, Caller caller) {
  if (directory.type != FileType::directory) co_return fail(Errc::not_directory, "not a directory");
  co_await check_access(files, directory, caller, meta::kMayRead);
  const client::HandleId handle = co_await files.open_directory(directory.id, caller);
  co_return Directory(files, std::move(directory), std::move(caller), handle);
}

Directory::Directory(Directory&& other) noexcept
    : files_(other.files_),
      inode_(std::move(other.inode_)),
      caller_(std::move(other.caller_)),
      handle_(std::exchange(other.handle_, {})),
      cookie_(other.cookie_) {}

Directory& Directory::operator=(Directory&& other) noexcept {
  std::swap(files_, other.files_);
  std::swap(inode_, other.inode_);
  std::swap(caller_, other.caller_);
  std::swap(handle_, other.handle_);
  std::swap(cookie_, other.cookie_);
  return *this;
}

Directory::~Directory() {
  if (handle_ != client::HandleId{}) files_->release_directory(handle_);
}

Task<Result<std::vector<client::DirectoryEntry>>> Directory::next(bool with_attributes) {
  if (with_attributes) co_await check_access(*files_, inode_, caller_, meta::kMayExecute);
  for (;;) {
    client::DirectoryPage page = co_await files_->read_directory(handle_, cookie_, with_attributes);
    if (page.entries.empty()) co_return std::move(page.entries);
    const u64 last = page.entries.back().cookie;
    if (with_attributes) {
      for (client::DirectoryEntry& entry : page.entries) {
        if (entry.attributes) continue;
        Result<Inode> found = co_await files_->lookup(inode_.id, entry.name, caller_).result();
        if (!found && found.error().code != Errc::not_found) co_return fail(found.error());
        if (!found) continue;
        entry.inode = found->id;
        entry.type = found->type;
        entry.attributes = std::move(*found);
      }
      std::erase_if(page.entries, [](const client::DirectoryEntry& entry) { return !entry.attributes; });
    }
    cookie_ = last;
    if (!page.entries.empty()) co_return std::move(page.entries);
  }
}

Task<Result<void>> sync_directory(client::FileSystem& files, InodeId directory) {
  const client::HandleId handle = co_await files.open_directory(directory);
  const Result<void> done = co_await files.fsync_directory(handle).result();
  files.release_directory(handle);
  co_return done;
}

}  // namespace claudefs::access::path
