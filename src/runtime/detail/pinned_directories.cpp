#include "runtime/pinned_directories.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <map>

#include <fmt/format.h>

#include "runtime/detail/descriptor.h"

namespace claudefs::runtime {
namespace {

// Descriptors by path, with a final slash. A directory precedes those that contain it.
auto& pinned_descriptors() {
  static auto& pins = *new std::map<std::string, int, std::greater<>>;  // threads may outlive static objects
  return pins;
}

}  // namespace

Result<void> pin_directory(std::string path) {
  const int descriptor = ::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (descriptor < 0) return fail_errno(errno, "open the directory " + path);
  if (!path.ends_with('/')) path += '/';
  pinned_descriptors()[path] = descriptor;
  return {};
}

PathAt pinned_at(const std::string& path) {
  const std::string with_slash = path + "/";
  for (const auto& [prefix, descriptor] : pinned_descriptors())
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
