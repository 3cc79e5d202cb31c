#include "migrate/detail/local_mounts.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>

#include <charconv>
#include <filesystem>
#include <fstream>
#include <sstream>

#include <fmt/format.h>

namespace claudefs::migrate {
namespace {

std::string with_final_slash(std::string path) { return path.ends_with('/') ? path : path + "/"; }

// The kernel writes a space as \040.
std::string unescaped_mount_path(std::string_view text) {
  std::string path;
  for (std::size_t at = 0; at < text.size(); ++at) {
    unsigned char byte = 0;
    const char* const digits = text.data() + at + 1;
    const bool is_escape = text[at] == '\\' && at + 3 < text.size() &&
                           std::from_chars(digits, digits + 3, byte, 8).ptr == digits + 3;
    path += is_escape ? static_cast<char>(byte) : text[at];
    if (is_escape) at += 3;
  }
  return with_final_slash(std::move(path));
}

// What `directory` itself shows, and then the mounts inside it that the transfer reaches.
std::vector<MountedTree> trees_of(const std::vector<MountedTree>& table, const std::string& directory,
                                  const std::string& top, const Filter& filter) {
  const auto is_excluded = [&](const std::string& point) {
    const std::string path = (top.empty() ? "" : top + "/") + point.substr(directory.size());
    for (std::size_t slash = path.find('/'); slash != path.npos; slash = path.find('/', slash + 1))
      if (filter.excludes(path.substr(0, slash), true)) return true;
    return false;
  };
  std::vector<MountedTree> trees(1);
  std::size_t longest = 0;
  for (const MountedTree& mount : table) {
    if (directory.starts_with(mount.point) && mount.point.size() >= longest) {
      longest = mount.point.size();
      trees.front() = {mount.device, mount.root + directory.substr(longest), directory};
    } else if (mount.point.starts_with(directory) && !is_excluded(mount.point)) {
      trees.push_back(mount);
    }
  }
  return trees;
}

Error shared_mount(const std::string& point, const std::string& shown) {
  return {Errc::invalid_argument,
          fmt::format("the mount {} shows {}, so --delete could remove files of the source; unmount it, "
                      "or use --exclude",
                      point, shown)};
}

Result<void> check_volume_mounts(const std::vector<MountedTree>& trees, const std::string& destination) {
  for (const MountedTree& mount : std::span(trees).subspan(1))
    if (mount.is_claudefs && mount.root != destination && mount.root.starts_with(destination))
      return fail(shared_mount(mount.point, mount.root + " of a volume"));
  return {};
}

std::vector<MountedTree> read_mount_table() {
  std::ostringstream text;
  text << std::ifstream("/proc/self/mountinfo").rdbuf();
  return parse_mount_table(text.view());
}

Result<std::string> read_site_attribute(const std::string& directory) {
  std::string value(4_KiB, '\0');
  const ssize_t size = ::getxattr(directory.c_str(), client::kSiteXattr, value.data(), value.size());
  if (size < 0) return fail(errno == ENOTSUP || errno == ENODATA ? Errc::unsupported : Errc::io_error);
  value.resize(static_cast<std::size_t>(size));
  return value;
}

// Empty if the source of the mount does not tell.
std::string volume_named_by(const std::string& source) {
  const std::size_t slash = std::min(source.find('/'), source.size());
  if (source.find(':') >= slash) return "";
  return slash + 1 < source.size() ? source.substr(slash + 1) : meta::kDefaultVolumeName;
}

}  // namespace

client::SiteIdentity site_of(const MountedTree& mount, const Result<std::string>& attribute) {
  if (attribute)
    if (auto site = wire::decode<client::SiteIdentity>(as_bytes(*attribute))) return std::move(*site);
  client::SiteIdentity site{volume_named_by(mount.source)};
  if (attribute || attribute.error().code != Errc::unsupported) site.is_paired = true;
  return site;
}

std::vector<MountedTree> parse_mount_table(std::string_view mountinfo) {
  std::vector<MountedTree> table;
  std::istringstream lines{std::string(mountinfo)};
  for (std::string line; std::getline(lines, line);) {
    std::string id, parent, device, root, point;
    if (!(std::istringstream(line) >> id >> parent >> device >> root >> point)) continue;
    constexpr std::string_view kType = " - fuse.claudefs ";
    const std::size_t type = line.find(kType);
    table.push_back({device, unescaped_mount_path(root), unescaped_mount_path(point), type != line.npos});
    if (type != line.npos) std::istringstream(line.substr(type + kType.size())) >> table.back().source;
  }
  return table;
}

// The walk itself recognises the root of either side, so only the mounts inside them count.
Result<void> check_mounts(const std::vector<MountedTree>& table, const std::string& source,
                          const std::string& destination, const std::string& top, const Filter& filter) {
  for (const auto& [own, other] : {std::pair(source, destination), std::pair(destination, source)}) {
    const std::vector<MountedTree> inner = trees_of(table, own, top, filter),
                                   outer = trees_of(table, other, top, filter);
    for (const MountedTree& mount : std::span(inner).subspan(1)) {
      // It belongs to the other side, which lies in this one.
      if (other.starts_with(own) && (mount.point.starts_with(other) || other.starts_with(mount.point)))
        continue;
      for (const MountedTree& tree : outer) {
        if (mount.point == tree.point || mount.device != tree.device || !mount.root.starts_with(tree.root))
          continue;
        const std::string shown = tree.point + mount.root.substr(tree.root.size());
        if (own.starts_with(other) && shown.starts_with(own)) continue;  // the same, the other way round
        return fail(shared_mount(mount.point, shown));
      }
    }
  }
  return {};
}

Task<Result<void>> check_local_mounts(runtime::Env& env, std::string source, Location destination,
                                      const Filter* filter) {
  return blocking(env, [source, destination, filter]() -> Result<void> {
    namespace fs = std::filesystem;
    std::string top = fs::path(source).filename();
    if (top == "." || top == "..") top.clear();
    std::error_code missing;  // then nothing is deleted
    const std::string from = with_final_slash(fs::canonical(source, missing));
    if (missing) return {};
    const std::vector<MountedTree> table = read_mount_table();
    const fs::path copy = fs::path(destination.path) / top;
    if (destination.kind == Location::Kind::volume)
      return check_volume_mounts(trees_of(table, from, top, *filter),
                                 with_final_slash(copy.lexically_normal()));
    const std::string to = with_final_slash(fs::canonical(copy, missing));
    if (missing) return {};
    return check_mounts(table, from, to, top, *filter);
  });
}

// The device decides, because a working directory may have no path that can be resolved.
std::optional<MountedDirectory> locate_mounted(const std::string& directory) {
  const Result<LocalFd> opened = open_local(AT_FDCWD, directory + "/.", O_PATH | O_DIRECTORY);
  struct stat status{};
  if (!opened || ::fstat(opened->get(), &status) != 0) return std::nullopt;
  const std::string device = fmt::format("{}:{}", major(status.st_dev), minor(status.st_dev));
  std::vector<MountedTree> mounts = read_mount_table();
  std::erase_if(mounts,
                [&](const MountedTree& mount) { return !mount.is_claudefs || mount.device != device; });
  const Result<std::string> attribute = read_site_attribute(directory);
  if (!attribute && mounts.empty()) return std::nullopt;

  MountedDirectory found;
  found.directory.site = site_of(mounts.empty() ? MountedTree() : mounts.front(), attribute);
  found.directory.entry = stat_local(opened->get(), ".").value_or(Entry());
  std::error_code unresolved;
  const std::string path = with_final_slash(std::filesystem::canonical(directory, unresolved));
  if (!unresolved) found.directory.likely_path = trees_of(mounts, path, "", Filter()).front().root;
  for (const MountedTree& mount : mounts) {
    if (mount.root != "/" || found.root) continue;
    if (Result<LocalFd> root = open_local(AT_FDCWD, mount.point, O_PATH | O_DIRECTORY))
      found.root = std::move(*root);
  }
  return found;
}

std::vector<InnerMount> find_inner_mounts(const std::string& directory, const std::string& top,
                                          const Filter& filter) {
  std::error_code unresolved;
  const std::string path = with_final_slash(std::filesystem::canonical(directory, unresolved));
  if (unresolved) return {};
  const std::vector<MountedTree> trees = trees_of(read_mount_table(), path, top, filter);
  std::vector<InnerMount> found;
  for (const MountedTree& mount : std::span(trees).subspan(1))
    found.push_back({mount.point.substr(path.size()), mount.is_claudefs});
  return found;
}

}  // namespace claudefs::migrate
