#include <fcntl.h>

#include "access/path/tree.h"

namespace claudefs::access::path {
namespace {

constexpr int kOpenAttempts = 8;                 // others may create and remove the name meanwhile
constexpr std::size_t kCachedFilesMax = 65'536;  // the client keeps a record of each file until forget()

client::OpenFlags client_flags(int flags, const Caller& caller) {
  client::OpenFlags out;
  out.read = (flags & O_ACCMODE) != O_WRONLY;
  out.write = (flags & O_ACCMODE) != O_RDONLY;
  out.past_cache = out.write;  // makes the client remove security.capability before a write
  out.keep_access_time = (flags & O_NOATIME) != 0;
  out.caller = caller;
  return out;
}

}  // namespace

Tree::~Tree() {
  for (const InodeId inode : opened_) files().forget(inode);
}

void Tree::note_opened(InodeId inode) {
  if (reads_.proxy() != nullptr) return;  // its host does this
  if (!opened_.empty() && opened_.back() == inode) return;
  opened_.push_back(inode);
  if (opened_.size() <= kCachedFilesMax) return;
  files().forget(opened_.front());
  opened_.pop_front();
}

Task<Result<File>> Tree::open_existing(Inode inode, Caller caller, int flags) {
  if (inode.type == FileType::directory) co_return fail(Errc::is_directory, "is a directory");
  if (inode.type == FileType::symlink) co_return fail(Errc::symlink_loop, "is a symbolic link");
  if (inode.type != FileType::regular) co_return fail(Errc::unsupported, "only regular files can be opened");
  client::OpenFlags wanted = client_flags(flags, caller);
  wanted.truncate = (flags & O_TRUNC) != 0;
  wanted.clear_set_id = wanted.truncate && caller.uid != 0;
  const bool changes = wanted.write || wanted.truncate;
  if (changes) co_await check_writable();
  co_await check_access(reads_, inode, caller,
                        (wanted.read ? meta::kMayRead : 0) | (changes ? meta::kMayWrite : 0));
  if (wanted.keep_access_time && caller.uid != 0 && caller.uid != inode.uid)
    co_return fail(Errc::not_permitted, "O_NOATIME is for the file's owner");
  client::Opened opened = co_await reads_.open(inode.id, std::move(wanted));
  note_opened(inode.id);
  co_return File(reads_, std::move(opened), flags, std::move(caller), false);
}

Task<Result<File>> Tree::open_new(Resolved at, Caller caller, int flags, u16 mode) {
  if (at.trailing_slash) co_return fail(Errc::is_directory, "a file's path cannot end with a slash");
  co_await check_may_change(at.directory, caller);
  client::Opened opened = co_await files().create_file(new_node(at, caller, FileType::regular, mode),
                                                       client_flags(flags, caller));
  note_opened(opened.inode.id);
  co_return File(files(), std::move(opened), flags, std::move(caller), true);
}

Task<Result<File>> Tree::open_unnamed(std::string directory, Caller caller, int flags, u16 mode) {
  if ((flags & O_ACCMODE) == O_RDONLY) co_return fail(Errc::invalid_argument, "O_TMPFILE needs write access");
  Resolved at;
  at.directory = co_await stat(std::move(directory), caller);
  if (at.directory.type != FileType::directory) co_return fail(Errc::not_directory, "not a directory");
  co_await check_may_change(at.directory, caller);
  client::Opened opened = co_await files().create_unnamed(new_node(at, caller, FileType::regular, mode),
                                                          client_flags(flags, caller), (flags & O_EXCL) == 0);
  note_opened(opened.inode.id);
  co_return File(files(), std::move(opened), flags, std::move(caller), true);
}

Task<Result<File>> Tree::open(std::string path, Caller caller, int flags, u16 mode) {
  if ((flags & O_ACCMODE) == O_ACCMODE) co_return fail(Errc::invalid_argument, "invalid access mode");
  caller = effective_caller(reads_, std::move(caller));
  if ((flags & O_TMPFILE) == O_TMPFILE) co_return co_await open_unnamed(path, caller, flags, mode).result();
  const bool creates = (flags & O_CREAT) != 0, exclusive = creates && (flags & O_EXCL) != 0;
  const Follow follow = exclusive || (flags & O_NOFOLLOW) != 0 ? Follow::no : Follow::yes;
  for (int attempt = 1;; ++attempt) {
    Resolved at = co_await resolve(path, caller, follow);
    if (at.inode && exclusive) co_return fail(Errc::exists, fmt::format("'{}' exists", at.name));
    if (!at.inode && !creates) co_return fail(Errc::not_found, fmt::format("'{}' does not exist", at.name));
    Task<Result<File>> opening =
        at.inode ? open_existing(*at.inode, caller, flags) : open_new(at, caller, flags, mode);
    Result<File> file = co_await std::move(opening).result();
    const bool raced =
        !file && (file.error().code == Errc::stale || (file.error().code == Errc::exists && !exclusive));
    if (!raced || attempt == kOpenAttempts) co_return file;
  }
}

Task<Result<void>> Tree::publish(File file, std::string path, Caller caller, Replace replace,
                                 ExpectedFile expected) {
  const Resolved at = co_await resolve(std::move(path), caller, Follow::no);
  if (at.inode && replace == Replace::no) co_return fail(Errc::exists, fmt::format("'{}' exists", at.name));
  if (at.trailing_slash || (at.inode && at.inode->type == FileType::directory))
    co_return fail(Errc::is_directory, "is a directory");
  co_await check_may_change(at.directory, caller);
  co_await file.sync();
  const InodeId inode = file.inode().id, directory = at.directory.id;
  Result<Inode> linked = fail(Errc::exists);
  if (!at.inode && expected.inode == InodeId{})
    linked = co_await files().link(inode, directory, at.name, caller).result();
  if (!linked) {
    if (linked.error().code != Errc::exists || replace == Replace::no) co_return fail(linked.error());
    // A link cannot replace a name; a rename can.
    const std::string temporary = fmt::format("{}{:x}", kTemporaryPrefix, inode.value);
    co_await files().link(inode, directory, temporary, caller);
    const client::RenameRequest request{directory,
                                        temporary,
                                        directory,
                                        at.name,
                                        meta::RenameMode::replace,
                                        false,
                                        caller,
                                        expected.inode,
                                        expected.data_version};
    const Result<void> renamed = co_await files().rename(request).result();
    if (!renamed) {
      (void)co_await files().unlink(directory, temporary, caller).result();
      co_return renamed;
    }
  }
  co_return co_await sync_directory(files(), directory).result();
}

Task<Result<Directory>> Tree::open_directory(std::string path, Caller caller) {
  Inode directory = co_await stat(std::move(path), caller);
  co_return co_await Directory::open(files(), std::move(directory), std::move(caller)).result();
}

}  // namespace claudefs::access::path
