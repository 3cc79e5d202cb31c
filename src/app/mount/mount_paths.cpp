#include "app/mount/mount_paths.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <climits>
#include <deque>
#include <filesystem>

namespace claudefs::app {
namespace {

// The path without links, or `barrier` if it passes that. std::filesystem would ask for attributes.
std::filesystem::path resolve_links(const std::string& path, const std::filesystem::path& barrier) {
  constexpr int kMaxLinks = 40;
  std::error_code unknown;
  const std::filesystem::path whole = std::filesystem::absolute(path, unknown);
  std::deque<std::filesystem::path> rest(whole.begin(), whole.end());
  std::filesystem::path at = "/";
  for (int links = 0; !rest.empty() && at != barrier;) {
    const std::filesystem::path name = std::move(rest.front());
    rest.pop_front();
    if (name.empty() || name == ".") continue;
    at = name == ".." ? at.parent_path() : at / name;
    std::array<char, PATH_MAX> text{};
    if (::readlink(at.c_str(), text.data(), text.size() - 1) <= 0 || ++links > kMaxLinks) continue;
    const std::filesystem::path target(text.data());
    rest.insert(rest.begin(), target.begin(), target.end());
    at = at.parent_path();
  }
  return at;
}

}  // namespace

bool leads_into(const std::string& mount_point, const std::string& path) {
  if (path.empty()) return false;
  const std::filesystem::path top = resolve_links(mount_point, {});
  return resolve_links(path, top) == top;
}

bool lies_on(int descriptor, const std::string& device) {
  struct statx file{};
  return ::statx(descriptor, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &file) == 0 &&
         fmt::format("{}:{}", file.stx_dev_major, file.stx_dev_minor) == device;
}

}  // namespace claudefs::app
