#include "names.h"

#include <algorithm>
#include <charconv>
#include <sstream>

#include "call.h"
#include "sealing.h"

namespace claudefs::csi {
namespace {

// Not those that name a file of the node or another cluster, or that prevent a handover.
const std::set<std::string> kMountOptions = {
    "ro",         "rw",        "noatime",  "nodiratime",  "relatime",  "strictatime",     "noexec",
    "nosuid",     "nodev",     "sync",     "dirsync",     "names",     "cache",           "dirty",
    "reactors",   "no_trash",  "no_idmap", "root_squash", "transport", "attribute-cache", "kernel-tls",
    "page_cache", "page-cache"};

bool is_plain_path(const std::string& path) {
  std::istringstream names(path + "/");
  for (std::string name; std::getline(names, name, '/');)
    if (name.empty() || name == "." || name == "..") return false;
  return std::ranges::none_of(path, [](unsigned char c) { return c < ' '; });
}

bool is_allowed_option(const std::string& option) {
  const std::size_t equals = std::min(option.find('='), option.size());
  return kMountOptions.contains(option.substr(0, equals)) &&
         has_only(option.substr(equals), kLowerAndDigits, "=.KMGTB");
}

}  // namespace

bool has_only(std::string_view text, std::string_view characters, std::string_view more) {
  return std::ranges::all_of(
      text, [&](char c) { return characters.find(c) != characters.npos || more.find(c) != more.npos; });
}

std::optional<std::uint64_t> parse_count(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

std::optional<Handle> Handle::parse(const std::string& text) {
  const std::size_t slash = text.find('/');
  const std::string volume = text.substr(0, slash);
  const std::size_t colon = volume.find(':');
  Handle out{.name = volume.substr(0, colon)};
  if (colon != volume.npos && !(out.id = parse_count(volume.substr(colon + 1)))) return std::nullopt;
  if (slash != text.npos && !is_plain_path(out.directory = text.substr(slash + 1))) return std::nullopt;
  if (out.name.empty() || out.name.size() > 63 || !has_only(out.name.substr(0, 1), kLowerAndDigits) ||
      !has_only(out.name, kLowerAndDigits, "._-"))
    return std::nullopt;
  return out;
}

std::int64_t parse_quantity(const std::string& what, std::string_view text) {
  int shift = 0;
  if (text.ends_with("iB")) text.remove_suffix(1);
  if (text.size() > 2 && text.ends_with('i')) {
    shift = 10 * static_cast<int>(std::string_view("KMGTP").find(text[text.size() - 2]) + 1);
    if (shift != 0) text.remove_suffix(2);
  }
  const std::optional<std::uint64_t> count = parse_count(text);
  require(count && *count <= std::uint64_t{INT64_MAX} >> shift,
          "'" + what + "' must be a whole number, such as 2000 or 500Mi");
  return static_cast<std::int64_t>(*count << shift);
}

std::string own_name(const std::string& requested) {
  const bool fits = requested.size() <= 50 && has_only(requested, kLowerAndDigits, "-");
  return kOwnPrefix + (fits ? requested : "_" + digest(requested, 40));
}

std::string objection_to(const api::VolumeCapability& capability) {
  if (!capability.has_mount()) return "ClaudeFS is a file system: use volumeMode Filesystem";
  const auto mode = capability.access_mode().mode();
  if (mode == api::VolumeCapability::UNKNOWN || !api::VolumeCapability::Mode_IsValid(mode))
    return "the access mode is missing or unknown";
  const api::VolumeCapability::Mount& mount = capability.mount();
  if (!mount.fs_type().empty() && mount.fs_type() != "claudefs") return "fsType must be empty or claudefs";
  const std::string& group = mount.volume_mount_group();
  if (!group.empty() && parse_count(group).value_or(UINT32_MAX) >= UINT32_MAX) return "fsGroup must be a GID";
  if (std::ranges::all_of(mount.mount_flags(), is_allowed_option)) return "";
  std::string text = "a mount option is not allowed; give one in each entry, of:";  // it might be a secret
  for (const std::string& option : kMountOptions) text += " " + option;
  return text;
}

void check_capability(const api::VolumeCapability& capability) {
  const std::string objection = objection_to(capability);
  require(objection.empty(), objection);
}

bool is_read_only(const api::VolumeCapability& capability, const TextMap& context) {
  const auto mode = capability.access_mode().mode();
  const bool only_reads = mode == api::VolumeCapability::SINGLE_NODE_READER_ONLY ||
                          mode == api::VolumeCapability::MULTI_NODE_READER_ONLY;
  return (only_reads && context.count(kWritableKey) == 0) ||
         std::ranges::count(capability.mount().mount_flags(), "ro") != 0;
}

}  // namespace claudefs::csi
