#include "manage/local/mount_table.h"

#include <mntent.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <string_view>

#include "bootstrap/host.h"

namespace claudefs::manage {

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

// In mountinfo, spaces and some other characters are octal escapes.
static std::string read_mountinfo_field(std::istream& fields) {
  std::string text;
  fields >> text;
  for (std::size_t at = 0; (at = text.find('\\', at)) != text.npos; ++at)
    text.replace(at, 4, 1, static_cast<char>(std::strtol(text.substr(at + 1, 3).c_str(), nullptr, 8)));
  return text;
}

static std::vector<ListedMount> read_claudefs_mounts(const std::string& mountinfo) {
  std::vector<ListedMount> out;
  std::istringstream table(bootstrap::read_file(mountinfo).value_or(""));
  for (std::string line, skipped; std::getline(table, line);) {
    std::istringstream fields(line);
    ListedMount mount;
    fields >> mount.id >> skipped >> mount.device;
    mount.root = read_mountinfo_field(fields);
    mount.mount_point = read_mountinfo_field(fields);
    while (fields >> skipped && skipped != "-") {
    }
    if (read_mountinfo_field(fields) != "fuse.claudefs") continue;
    mount.source = read_mountinfo_field(fields);
    constexpr std::string_view kOwner = ",user_id=";
    if (const std::size_t at = line.rfind(kOwner); at != line.npos)
      mount.owner = static_cast<unsigned>(std::strtoul(line.c_str() + at + kOwner.size(), nullptr, 10));
    out.push_back(std::move(mount));
  }
  return out;
}

std::vector<ListedMount> list_claudefs_mounts(const std::string& mountinfo) {
  std::vector<ListedMount> out;
  for (ListedMount& mount : read_claudefs_mounts(mountinfo))
    if (std::ranges::count(out, mount.device, &ListedMount::device) == 0) out.push_back(std::move(mount));
  return out;
}

std::optional<ListedMount> find_claudefs_mount(unsigned long long id) {
  for (ListedMount& mount : read_claudefs_mounts("/proc/self/mountinfo"))
    if (mount.id == id) return std::move(mount);
  return std::nullopt;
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

}  // namespace claudefs::manage
