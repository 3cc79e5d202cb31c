#include "app/server/node_owner.h"

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <set>

namespace claudefs::app {
namespace {

// It is empty, or has only what was moved to a new fast device.
bool is_new_node_directory(const std::string& directory) {
  const std::set<std::string> expected{"lock", "lost+found", "journal", "meta", "raft"};
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(directory, error))
    if (!expected.contains(entry.path().filename())) return false;
  return !error;
}

}  // namespace

Result<void> become_node_owner(const store::DeviceDirectories& directories) {
  if (::geteuid() != 0) return {};
  std::vector<std::string> paths;
  for (const store::DevicePath& disk : directories.data_disks()) paths.push_back(disk.path);
  if (directories.has_fast()) paths.push_back(directories.fast);
  struct stat owner{};
  const auto is_of_another_user = [&owner](const std::string& path) {
    const bool found =
        ::stat((path + "/superblock").c_str(), &owner) == 0 || ::stat(path.c_str(), &owner) == 0;
    return found && owner.st_uid != 0;
  };
  if (std::ranges::none_of(paths, is_of_another_user)) return {};
  for (const std::string& path : paths) {
    if (!is_new_node_directory(path)) continue;
    for (const std::string& each : {path + "/lock", path + "/."})
      if (::lchown(each.c_str(), owner.st_uid, owner.st_gid) != 0)
        return fail_errno(errno, "give " + path + " to the server's user");
  }
  // A supplementary group may grant access to a raw device.
  const passwd* user = ::getpwuid(owner.st_uid);
  const int grouped = user != nullptr ? ::initgroups(user->pw_name, owner.st_gid) : ::setgroups(0, nullptr);
  if (grouped != 0 || ::setgid(owner.st_gid) != 0 || ::setuid(owner.st_uid) != 0)
    return fail_errno(errno, "become the server's user");
  return {};
}

}  // namespace claudefs::app
