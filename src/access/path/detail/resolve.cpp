#include <algorithm>

#include "access/path/tree.h"

namespace claudefs::access::path {
namespace {

// Adds the components of `path` to `pending`, whose last element is the next to look up.
void push_components(std::string_view path, std::vector<std::string>& pending) {
  const std::size_t first = pending.size();
  for (std::size_t at = 0; at < path.size();) {
    const std::size_t end = std::min(path.find('/', at), path.size());
    if (end != at) pending.emplace_back(path.substr(at, end - at));
    at = end + 1;
  }
  std::reverse(pending.begin() + static_cast<std::ptrdiff_t>(first), pending.end());
}

Result<void> check_path(std::string_view path) {
  if (path.size() > kPathMax) return fail(Errc::name_too_long, "a path has at most 4095 bytes");
  if (path.contains('\0')) return fail(Errc::invalid_argument, "a path cannot contain a NUL");
  return {};
}

Result<void> check_symlink(const Inode& directory, const Inode& link, const Caller& caller, int followed) {
  if (followed > kSymlinksMax) return fail(Errc::symlink_loop, "too many levels of symbolic links");
  if (!may_follow(directory, link, caller))
    return fail(Errc::access_denied, "another user's symbolic link in a sticky directory is not followed");
  if (link.target.empty()) return fail(Errc::not_found, "a symbolic link is empty");
  if (link.target.starts_with('/'))
    return fail(Errc::cross_device,
                "a symbolic link with an absolute target leaves the tree; make it relative");
  return {};
}

}  // namespace

Task<Result<InodeId>> Tree::find_root(client::FileSystem& files, std::string path) {
  Tree volume(files, files.volume().root);
  const Inode found = co_await volume.stat(path, Caller());
  if (found.type != FileType::directory)
    co_return fail(Errc::not_directory, fmt::format("'{}' is not a directory", path));
  co_return found.id;
}

Task<Result<Inode>> Tree::lookup(Inode directory, std::string name, Caller caller) {
  if (directory.type != FileType::directory) co_return fail(Errc::not_directory, "not a directory");
  co_await check_access(reads_, directory, caller, meta::kMayExecute);
  Result<Inode> found = co_await reads_.lookup(directory.id, name, std::move(caller)).result();
  // stale: the directory was removed meanwhile.
  if (!found && (found.error().code == Errc::not_found || found.error().code == Errc::stale))
    co_return fail(Errc::not_found, fmt::format("'{}' does not exist", name));
  co_return found;
}

Task<Result<Resolved>> Tree::resolve(std::string path, Caller caller, Follow follow) {
  co_await check_path(path);
  caller = effective_caller(reads_, std::move(caller));
  std::vector<std::string> pending;
  push_components(path, pending);
  bool trailing_slash = path.ends_with('/');
  // ".." returns along this list, so that not even a concurrent rename leads out of the tree.
  std::vector<Inode> walked;
  walked.push_back(co_await reads_.get_attributes(root_));
  for (int followed = 0; !pending.empty();) {
    std::string name = std::move(pending.back());
    pending.pop_back();
    if (name == "." || name == "..") {
      co_await check_access(reads_, walked.back(), caller, meta::kMayExecute);
      if (name == "..") walked.pop_back();
      if (walked.empty()) co_return fail(Errc::cross_device, "'..' leaves the tree");
      continue;
    }
    Result<Inode> found = co_await lookup(walked.back(), name, caller).result();
    if (!found && (found.error().code != Errc::not_found || !pending.empty())) co_return fail(found.error());
    if (!found) co_return Resolved{std::move(walked.back()), std::move(name), std::nullopt, trailing_slash};
    if (found->type == FileType::symlink && (!pending.empty() || follow == Follow::yes)) {
      if (!options_.follow_symlinks)
        co_return fail(Errc::symlink_loop, "symbolic links are not followed here");
      co_await check_symlink(walked.back(), *found, caller, ++followed);
      trailing_slash |= pending.empty() && found->target.ends_with('/');
      push_components(found->target, pending);
      continue;
    }
    if (found->type != FileType::directory && (!pending.empty() || trailing_slash))
      co_return fail(Errc::not_directory, fmt::format("'{}' is not a directory", name));
    if (pending.empty())
      co_return Resolved{std::move(walked.back()), std::move(name), std::move(*found), trailing_slash};
    walked.push_back(std::move(*found));
  }
  co_return Resolved{walked.back(), std::string(), walked.back(), trailing_slash};
}

Task<Result<Inode>> Tree::stat(std::string path, Caller caller, Follow follow) {
  if (path.ends_with('/')) follow = Follow::yes;
  Resolved at = co_await resolve(std::move(path), std::move(caller), follow);
  if (!at.inode) co_return fail(Errc::not_found, fmt::format("'{}' does not exist", at.name));
  co_return std::move(*at.inode);
}

Task<Result<void>> Tree::access(std::string path, Caller caller, meta::Access want) {
  Inode inode = co_await stat(std::move(path), caller);
  if ((want & meta::kMayWrite) != 0) co_await check_writable();
  co_return co_await check_access(reads_, std::move(inode), std::move(caller), want).result();
}

Task<Result<std::string>> Tree::read_link(std::string path, Caller caller) {
  const Inode link = co_await stat(std::move(path), std::move(caller), Follow::no);
  co_return co_await files().read_link(link.id).result();
}

}  // namespace claudefs::access::path
