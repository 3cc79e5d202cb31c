#include "manage/local/mounted_path.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <sstream>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "bootstrap/host.h"
#include "manage/core/cluster_access.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

constexpr int kMaxLinksFollowed = 40;  // as in Linux

struct OpenedPath {
  u64 mount_id = 0;
  std::string local;
  struct stat status{};
  bool exists = true;  // else `status` is of the nearest ancestor that does
};

Result<OpenedPath> describe_opened(int file) {
  OpenedPath out;
  if (::fstat(file, &out.status) != 0) return fail_errno(errno, "read its attributes");
  std::error_code error;
  out.local = std::filesystem::read_symlink(fmt::format("/proc/self/fd/{}", file), error);
  if (error) return fail_errno(error.value(), "read /proc/self/fd");
  TRY_ASSIGN(const std::string info, bootstrap::read_file(fmt::format("/proc/self/fdinfo/{}", file)));
  std::istringstream words(info);
  for (std::string word; words >> word;)
    if (word == "mnt_id:") words >> out.mount_id;
  return out;
}

std::string append_path(const std::string& directory, const std::string& below) {
  return directory == "/" && !below.empty() ? below : directory + below;
}

// Opens as much of the path as exists, also behind a link whose target was removed.
Result<OpenedPath> open_path(const std::string& given, LastLink last) {
  // Unlike ".", this opens even if the user may not search the directory.
  std::filesystem::path at = given.empty() || given == "." ? "/proc/self/cwd" : given;
  std::string missing;
  for (int links = 0;;) {
    if (!at.has_filename() && at.has_relative_path()) at = at.parent_path();
    const bool follows = last == LastLink::follow || !missing.empty() || given.ends_with('/') || given == ".";
    if (const int file = ::open(at.c_str(), O_PATH | O_CLOEXEC | (follows ? 0 : O_NOFOLLOW)); file >= 0) {
      Result<OpenedPath> out = describe_opened(file);
      ::close(file);
      if (!out) return fail(out.error().code, fmt::format("{}: {}", given, out.error().text));
      out->local = append_path(out->local, missing);
      out->exists = missing.empty();
      return out;
    }
    const int cause = errno;
    if ((cause != ENOENT && cause != ENOTDIR && cause != EACCES) || at == "." || at.filename() == ".." ||
        !at.has_relative_path())
      return fail_errno(cause, given);
    std::error_code no_link;
    if (const std::filesystem::path target = std::filesystem::read_symlink(at, no_link); !no_link) {
      if (++links > kMaxLinksFollowed) return fail_errno(ELOOP, given);
      at = at.parent_path() / target;
      continue;
    }
    if (at.filename() != ".") missing.insert(0, "/" + at.filename().string());
    at = at.has_parent_path() ? at.parent_path() : ".";
  }
}

// A release before level 5 ignores `locate`, but names its volume in a report of quotas.
Result<MountLocation> ask_location(const access::fuse::Mounted& mount, LocateQuestion locate) {
  const MountQuestion question{.quota = {.asked = true, .only_one = true, .json = true},
                               .locate = std::move(locate)};
  TRY_ASSIGN(MountAnswer answer, ask_behind_mount(mount, question));
  if (answer.location) return std::move(*answer.location);
  const nlohmann::json rows = nlohmann::json::parse(answer.quota, nullptr, false);
  if (!rows.is_array() || rows.empty() || !rows[0].contains("volume_name"))
    return fail(Errc::unsupported, "an older release serves it: run `claudefs mount --replace`");
  return MountLocation{.volume = rows[0]["volume_name"]};
}

Result<std::optional<MountedPath>> locate_mount_point(u64 mount_id) {
  const std::optional<ListedMount> listed = find_claudefs_mount(mount_id);
  if (!listed) return std::nullopt;
  MountedPath out{.mount = {.device = listed->device, .owner = listed->owner},
                  .mount_point = listed->mount_point,
                  .path = listed->root};
  LocateQuestion question{listed->root};
  // Another client may have renamed the directory of a bind mount, which the kernel need not know.
  if (listed->root != "/")
    if (const Result<OpenedPath> top = open_path(listed->mount_point, LastLink::follow);
        top && top->mount_id == mount_id)
      question.inode = InodeId{top->status.st_ino};
  Result<MountLocation> location = ask_location(out.mount, std::move(question));
  if (!location && location.error().code == Errc::stale) return fail(location.error());
  // From another network namespace, as in a container, the mount's process cannot be reached.
  if (const Result<MountSource> source = parse_mount_source(listed->source); !location && source)
    location = MountLocation{.volume = source->volume};
  if (!location)
    return fail(location.error().code, fmt::format("cannot find the volume of the mount {}: {}",
                                                   listed->mount_point, location.error().text));
  out.volume = location->volume;
  out.cluster = location->cluster;
  if (!location->path.empty()) out.path = location->path;
  return out;
}

}  // namespace

Result<std::optional<MountedPath>> PathLocator::locate(const std::string& path, LastLink last) {
  TRY_ASSIGN(const OpenedPath opened, open_path(path, last));
  if (!mount_points_.contains(opened.mount_id)) {
    TRY_ASSIGN(std::optional<MountedPath> top, locate_mount_point(opened.mount_id));
    mount_points_[opened.mount_id] = std::move(top);
  }
  std::optional<MountedPath> out = mount_points_.at(opened.mount_id);
  if (!out) return out;
  const std::string top = out->mount_point == "/" ? "" : out->mount_point;
  if (opened.status.st_nlink == 0 || !(opened.local + "/").starts_with(top + "/"))
    return fail(Errc::stale, fmt::format("{} was removed or moved; give its absolute path", path));
  out->local = opened.local;
  if (opened.local != out->mount_point) out->path = append_path(out->path, opened.local.substr(top.size()));
  if (opened.exists) out->inode = InodeId{opened.status.st_ino};
  out->is_directory = opened.exists && S_ISDIR(opened.status.st_mode);
  return out;
}

Result<std::optional<std::string>> find_mount_point(const std::string& path) {
  TRY_ASSIGN(const OpenedPath opened, open_path(path, LastLink::follow));
  return find_claudefs_mount(opened.mount_id).transform([](const ListedMount& mount) {
    return mount.mount_point;
  });
}

bool is_of_other_cluster(const MountedPath& mounted, const std::string& cluster_file) {
  if (!mounted.cluster) return false;
  const Result<cluster::ClusterSpec> spec = load_cluster_file(cluster_file);
  return spec && spec->id != *mounted.cluster;
}

}  // namespace claudefs::manage
