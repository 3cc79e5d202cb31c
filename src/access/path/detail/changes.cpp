// Changes of names and attributes. The shard checks ownership and the sticky bit, atomically with the change.
#include "access/path/tree.h"
#include "meta/snapshots.h"

namespace claudefs::access::path {

Result<void> Tree::check_writable() const {
  if (options_.read_only) return fail(Errc::read_only, "access is read-only");
  return {};
}

Task<Result<void>> Tree::check_may_change(Inode directory, Caller caller) {
  co_await check_writable();
  co_await check_access(files(), std::move(directory), std::move(caller),
                        meta::kMayWrite | meta::kMayExecute);
  co_return Result<void>();
}

// A name that does not exist, and that the caller may create.
Task<Result<Resolved>> Tree::resolve_new(std::string path, Caller caller, bool is_directory) {
  const bool trailing_slash = path.ends_with('/');
  while (path.ends_with('/')) path.pop_back();
  Resolved at = co_await resolve(std::move(path), caller, Follow::no);
  if (at.inode) co_return fail(Errc::exists, fmt::format("'{}' exists", at.name));
  if (trailing_slash && !is_directory)
    co_return fail(Errc::not_found, "only a directory's path ends with a slash");
  co_await check_may_change(at.directory, std::move(caller));
  co_return at;
}

// A name that exists, and that the caller may remove.
Task<Result<Resolved>> Tree::resolve_entry(std::string path, Caller caller) {
  Resolved at = co_await resolve(std::move(path), caller, Follow::no);
  if (!at.inode) co_return fail(Errc::not_found, fmt::format("'{}' does not exist", at.name));
  if (at.name.empty())
    co_return fail(Errc::invalid_argument, "the root, '.' and '..' cannot be removed or moved");
  co_await check_may_change(at.directory, std::move(caller));
  co_return at;
}

client::NewNode Tree::new_node(const Resolved& at, Caller caller, FileType type, u16 mode) const {
  client::NewNode node;
  node.parent = at.directory.id;
  node.name = at.name;
  node.type = type;
  node.mode = mode & 07777;
  node.umask = type == FileType::symlink ? 0 : options_.umask;
  node.caller = std::move(caller);
  return node;
}

Task<Result<Inode>> Tree::make_directory(std::string path, Caller caller, u16 mode) {
  const Resolved at = co_await resolve_new(std::move(path), caller, true);
  co_return co_await files().make_directory(new_node(at, caller, FileType::directory, mode & 01777)).result();
}

Task<Result<Inode>> Tree::make_directories(std::string path, Caller caller, u16 mode) {
  // A real directory of this name would hide all later snapshots.
  const std::string snapshots = meta::kSnapshotsDirectory;
  if (const std::size_t start = ("/" + path + "/").rfind("/" + snapshots + "/"); start != std::string::npos) {
    const Result<Inode> existing = co_await stat(path.substr(0, start) + snapshots, caller).result();
    if (!existing && existing.error().code == Errc::not_found)
      co_return fail(Errc::not_found, "there is no snapshot here; see `claudefs snapshot create`");
    if (!existing) co_return fail(existing.error());
  }
  while (path.ends_with('/')) path.pop_back();
  // Prefixes of the path that are still to create, the longest first.
  std::vector<std::size_t> missing{path.size()};
  Result<Inode> directory = co_await stat(path, caller).result();
  while (!directory && directory.error().code == Errc::not_found && missing.back() != 0) {
    const std::size_t slash = path.rfind('/', missing.back() - 1);
    missing.push_back(slash == std::string::npos ? 0 : slash);
    directory = co_await stat(path.substr(0, missing.back()), caller).result();
  }
  for (missing.pop_back(); directory && !missing.empty(); missing.pop_back()) {
    const std::string prefix = path.substr(0, missing.back());
    const u16 own_mode = missing.size() == 1 ? mode : mode | 0300;  // the next one is created in it
    directory = co_await make_directory(prefix, caller, own_mode).result();
    if (!directory && directory.error().code == Errc::exists)
      directory = co_await stat(prefix, caller).result();
  }
  if (directory && directory->type != FileType::directory)
    co_return fail(Errc::exists, fmt::format("'{}' exists and is not a directory", path));
  co_return directory;
}

Task<Result<Inode>> Tree::make_symlink(std::string target, std::string path, Caller caller) {
  if (target.empty() || target.contains('\0'))
    co_return fail(Errc::invalid_argument, "a link's target cannot be empty or contain a NUL");
  const Resolved at = co_await resolve_new(std::move(path), caller, false);
  client::NewNode node = new_node(at, caller, FileType::symlink, 0777);
  node.target = std::move(target);
  co_return co_await files().make_node(std::move(node)).result();
}

Task<Result<Inode>> Tree::link(std::string existing, std::string path, Caller caller) {
  const Inode source = co_await stat(std::move(existing), caller, Follow::no);
  const Resolved at = co_await resolve_new(std::move(path), caller, false);
  co_await check_link_source(files(), source, caller);
  co_return co_await files().link(source.id, at.directory.id, at.name, caller).result();
}

Task<Result<void>> Tree::unlink(std::string path, Caller caller, ExpectedFile expected) {
  const Resolved at = co_await resolve_entry(std::move(path), caller);
  co_return co_await files()
      .unlink(at.directory.id, at.name, caller, expected.inode, expected.data_version)
      .result();
}

Task<Result<void>> Tree::remove_directory(std::string path, Caller caller,
                                          std::optional<meta::Time> if_unchanged_since) {
  const Resolved at = co_await resolve_entry(std::move(path), caller);
  co_await files().remove_directory(at.directory.id, at.name, caller, if_unchanged_since);
  files().forget(at.inode->id);
  co_return Result<void>();
}

Task<Result<void>> Tree::rename(std::string from, std::string to, Caller caller, meta::RenameMode mode) {
  const Resolved source = co_await resolve_entry(std::move(from), caller);
  const Resolved target = co_await resolve(std::move(to), caller, Follow::no);
  if (target.name.empty())
    co_return fail(Errc::invalid_argument, "the root, '.' and '..' cannot be replaced");
  if (target.trailing_slash && source.inode->type != FileType::directory)
    co_return fail(Errc::not_directory, "only a directory's path ends with a slash");
  co_await check_may_change(target.directory, caller);
  const client::RenameRequest request{
      source.directory.id, source.name, target.directory.id, target.name, mode, false, caller};
  co_return co_await files().rename(request).result();
}

Task<Result<Inode>> Tree::set_attributes(std::string path, client::AttributeChange change, Follow follow) {
  const Inode inode = co_await stat(std::move(path), change.caller, follow);
  co_await check_writable();
  if (change.size) {
    co_await check_access(files(), inode, change.caller, meta::kMayWrite);
    change.clear_set_id = effective_caller(files(), change.caller).uid != 0;
  }
  co_return co_await files().set_attributes(inode.id, std::move(change)).result();
}

Task<Result<void>> Tree::set_xattr(std::string path, Caller caller, std::string name, Buffer value,
                                   meta::XattrMode mode) {
  const Inode inode = co_await stat(std::move(path), caller);
  co_await check_writable();
  co_return co_await files().set_xattr(inode.id, std::move(name), std::move(value), mode, caller).result();
}

Task<Result<void>> Tree::remove_xattr(std::string path, Caller caller, std::string name) {
  const Inode inode = co_await stat(std::move(path), caller);
  co_await check_writable();
  co_return co_await files().remove_xattr(inode.id, std::move(name), caller).result();
}

}  // namespace claudefs::access::path
