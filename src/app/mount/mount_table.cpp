#include "app/mount/mount_table.h"

#include <mntent.h>

#include <cstdio>
#include <string_view>

#include "app/reports/text.h"
#include "bootstrap/host.h"

namespace claudefs::app {

bool is_claudefs_mount(const std::string& path) {
  std::FILE* table = ::setmntent("/proc/self/mounts", "r");
  if (table == nullptr) return false;
  bool found = false;
  while (const mntent* entry = ::getmntent(table))
    if (path == entry->mnt_dir) found = std::string_view(entry->mnt_type) == "fuse.claudefs";
  ::endmntent(table);
  return found;
}

bool admits_others(const std::string& device) {
  const std::string table = bootstrap::read_file("/proc/self/mountinfo").value_or("");
  const std::size_t at = table.find(" " + device + " /");
  if (at == table.npos) return false;
  const std::string line = table.substr(at, table.find('\n', at) - at);
  return line.substr(line.rfind(' ')).contains(",allow_other");
}

std::optional<MountedPath> path_in_mount(const std::string& path) {
  std::FILE* table = ::setmntent("/proc/self/mounts", "r");
  if (table == nullptr) return std::nullopt;
  std::string longest, source;
  bool ours = false;
  while (const mntent* entry = ::getmntent(table)) {
    const std::string mount = entry->mnt_dir;
    const bool above = mount == "/" || path == mount || path.starts_with(mount + "/");
    if (!above || mount.size() < longest.size()) continue;
    longest = mount;
    source = entry->mnt_fsname;
    ours = std::string_view(entry->mnt_type) == "fuse.claudefs";
  }
  ::endmntent(table);
  if (!ours) return std::nullopt;
  MountedPath out;
  if (const Result<MountSource> parts = parse_mount_source(source)) out.volume = parts->volume;
  out.path = path.substr(longest.size());
  out.mount_point = longest;
  if (out.path.empty()) out.path = "/";
  return out;
}

// The longest mount point of `table` that contains `path`.
static std::string mount_point_of(const std::string& path, const std::string& table) {
  std::FILE* file = ::setmntent(table.c_str(), "r");
  if (file == nullptr) return {};
  std::string longest;
  while (const mntent* entry = ::getmntent(file)) {
    const std::string at = entry->mnt_dir;
    const bool above = path == at || path.starts_with(at + "/");
    if (above && at.size() > longest.size()) longest = at;
  }
  ::endmntent(file);
  return longest;
}

std::optional<std::string> missing_mount_of(const std::string& path, const std::string& fstab,
                                            const std::string& mounted) {
  std::string wanted = mount_point_of(path, fstab);
  if (mount_point_of(path, mounted).size() >= wanted.size()) return std::nullopt;
  return wanted;
}

}  // namespace claudefs::app
