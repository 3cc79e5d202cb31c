#include "runtime/pinned_directories.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <map>
#include <mutex>
#include <shared_mutex>

#include <fmt/format.h>

namespace claudefs::runtime {
namespace {

struct DirectoryPins {
  std::shared_mutex lock;
  // By path, with a final slash. A directory precedes those that contain it.
  std::map<std::string, int, std::greater<>> descriptors;
};

DirectoryPins& directory_pins() {
  static DirectoryPins& pins = *new DirectoryPins;  // threads may outlive static objects
  return pins;
}

}  // namespace

Result<void> pin_directory(std::string path) {
  const PathAt at = pinned_at(path);
  const int descriptor = ::openat(at.directory, at.path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) return fail_errno(errno, "open the directory " + path);
  if (!path.ends_with('/')) path += '/';
  const std::lock_guard lock(directory_pins().lock);
  directory_pins().descriptors[path] = descriptor;
  return {};
}

PathAt pinned_at(const std::string& path) {
  const std::string with_slash = path + "/";
  const std::shared_lock lock(directory_pins().lock);
  for (const auto& [prefix, descriptor] : directory_pins().descriptors)
    if (with_slash.starts_with(prefix)) return {descriptor, "." + path.substr(prefix.size() - 1)};
  return {AT_FDCWD, path};
}

std::string pinned_path(const std::string& path) {
  static const bool has_proc = ::access("/proc/self/fd", F_OK) == 0;
  const PathAt at = pinned_at(path);
  return at.directory != AT_FDCWD && has_proc ? fmt::format("/proc/self/fd/{}/{}", at.directory, at.path)
                                              : path;
}

}  // namespace claudefs::runtime
