#include "app/mount/mount_options.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <functional>
#include <iterator>

#include <fmt/format.h>

#include "access/fuse/mount.h"

namespace claudefs::app {
namespace {

// These options are for mount(8), systemd, desktops or libfuse, or they ask for what is the case anyway.
constexpr std::string_view kWithoutEffect[] = {"",
                                               "defaults",
                                               "auto",
                                               "noauto",
                                               "nouser",
                                               "nousers",
                                               "noowner",
                                               "nogroup",
                                               "nofail",
                                               "_netdev",
                                               "comment",
                                               "user_id",
                                               "group_id",
                                               "rootmode",
                                               "fd",
                                               "blksize",
                                               "default_permissions",
                                               "subtype",
                                               "kernel_cache",
                                               "auto_cache",
                                               "noauto_cache",
                                               "ac_attr_timeout",
                                               "negative_timeout",
                                               "remember",
                                               "noforget",
                                               "use_ino",
                                               "readdir_ino",
                                               "hard_remove",
                                               "big_writes",
                                               "large_read",
                                               "acl",
                                               "xattr",
                                               "user_xattr",
                                               "hard",
                                               "intr",
                                               "fg"};

struct Warning {
  std::string_view name;
  std::string_view why;
};
constexpr Warning kSurprising[] = {
    {"uid", "files have their real owners"},
    {"gid", "files have their real groups"},
    {"umask", "files have their real modes"},
    {"fmask", "files have their real modes"},
    {"dmask", "files have their real modes"},
    {"noacl", "ACLs always count"},
    {"noxattr", "extended attributes are always there"},
    {"nouser_xattr", "extended attributes are always there"},
    {"soft", "who uses a file waits until the cluster is back; Ctrl-C ends the wait"},
    {"nointr", "Ctrl-C ends a wait for the cluster"},
    {"bg", "mounting waits for the cluster; with nofail the machine starts all the same"},
    {"retry", "--timeout says how long mounting waits for the cluster"},
    {"auto_unmount", "`claudefs umount` cleans a mount whose process died"},
};

std::string unquoted(const std::string& value) {
  return value.size() >= 2 && value.front() == '"' && value.back() == '"' ? value.substr(1, value.size() - 2)
                                                                          : value;
}

// No option's name begins with a digit.
bool continues_list(std::string_view option, std::string_view rest) {
  const std::string_view key = option.substr(0, option.find('='));
  return (key == "cpus" || key == "numa-nodes" || key == "numa_nodes") &&
         rest.find_first_of("0123456789") == 0;
}

using Apply = std::function<void(MountSettings&, const std::string& value)>;
struct Setting {
  std::string_view name;
  Apply apply;
};
const Setting kSettings[] = {
    {"remount", [](MountSettings& s, const std::string&) { s.remount = true; }},
    {"nonempty", [](MountSettings& s, const std::string&) { s.nonempty = true; }},
    {"allow_other", [](MountSettings& s, const std::string&) { s.allow_others = true; }},
    {"allow_root", [](MountSettings& s, const std::string&) { s.only_owner = true; }},
    {"kernel_writeback", [](MountSettings& s, const std::string&) { s.kernel_writeback = true; }},
    {"kernel_tls", [](MountSettings& s, const std::string&) { s.kernel_tls = true; }},
    {"close_to_open", [](MountSettings& s, const std::string&) { s.close_to_open = true; }},
    {"wait_for_users", [](MountSettings& s, const std::string&) { s.waits_for_users = true; }},
    {"root_squash", [](MountSettings& s, const std::string&) { s.squash_root = true; }},
    {"no_idmap", [](MountSettings& s, const std::string&) { s.idmap = false; }},
    {"no_trash", [](MountSettings& s, const std::string&) { s.keep_removed = false; }},
    {"names", [](MountSettings& s, const std::string& value) { s.names = value; }},
    {"page_cache", [](MountSettings& s, const std::string& value) { s.page_cache = value; }},
    {"uring", [](MountSettings& s, const std::string& value) { s.uring = value; }},
    {"recovery", [](MountSettings& s, const std::string& value) { s.recovery = value; }},
    {"fsname", [](MountSettings& s, const std::string& value) { s.shown_source = value; }},
    {"cluster", [](MountSettings& s, const std::string& value) { s.cluster = value; }},
    {"failover", [](MountSettings& s, const std::string& value) { s.failover = value; }},
    {"failover_after", [](MountSettings& s, const std::string& value) { s.failover_after = value; }},
    {"metrics", [](MountSettings& s, const std::string& value) { s.metrics.address = value; }},
    {"metrics_tls", [](MountSettings& s, const std::string&) { s.metrics.tls = true; }},
    {"metrics_certificate",
     [](MountSettings& s, const std::string& value) { s.metrics.certificate = value; }},
    {"metrics_key", [](MountSettings& s, const std::string& value) { s.metrics.key = value; }},
    {"metrics_token_file", [](MountSettings& s, const std::string& value) { s.metrics.token_file = value; }},
    {"cache", [](MountSettings& s, const std::string& value) { s.cache = value; }},
    {"dirty", [](MountSettings& s, const std::string& value) { s.dirty = value; }},
    {"reactors", [](MountSettings& s, const std::string& value) { s.reactors = value; }},
    {"cpus", [](MountSettings& s, const std::string& value) { s.cpus = unquoted(value); }},
    {"numa_nodes", [](MountSettings& s, const std::string& value) { s.numa_nodes = unquoted(value); }},
    {"transport", [](MountSettings& s, const std::string& value) { s.transport["transport"] = value; }},
    {"rdma_provider",
     [](MountSettings& s, const std::string& value) { s.transport["rdma-provider"] = value; }},
    {"rdma_encryption",
     [](MountSettings& s, const std::string& value) { s.transport["rdma-encryption"] = value; }},
    {"cache_dir", [](MountSettings& s, const std::string& value) { s.cache_directory = value; }},
    {"cache_size", [](MountSettings& s, const std::string& value) { s.cache_size = value; }},
    {"passthrough_dir", [](MountSettings& s, const std::string& value) { s.passthrough_directory = value; }},
    {"passthrough_size", [](MountSettings& s, const std::string& value) { s.passthrough_size = value; }},
    {"log_file", [](MountSettings& s, const std::string& value) { s.log_file = value; }},
    {"otlp_endpoint", [](MountSettings& s, const std::string& value) { s.otlp_endpoint = value; }},
    {"trace_sample", [](MountSettings& s, const std::string& value) { s.trace_sample = value; }},
    {"attribute_cache", [](MountSettings& s, const std::string& value) { s.attribute_seconds = value; }},
    {"attr_timeout", [](MountSettings& s, const std::string& value) { s.attribute_seconds = value; }},
    {"entry_timeout", [](MountSettings& s, const std::string& value) { s.attribute_seconds = value; }},
};

bool is_for_others(std::string_view name) {
  return name.starts_with("x-") || name.starts_with("X-") ||
         std::ranges::find(kWithoutEffect, name) != std::end(kWithoutEffect);
}

bool is_for_security(std::string_view name) {
  return name == "context" || name == "fscontext" || name == "defcontext" || name == "rootcontext" ||
         name == "seclabel";
}

Result<void> set_read_size(MountSettings& settings, const std::string& value) {
  unsigned bytes = 0;
  const char* const end = value.data() + value.size();
  const auto [at, error] = std::from_chars(value.data(), end, bytes);
  if (error != std::errc() || at != end || (bytes != 0 && bytes < 4096))
    return fail(Errc::invalid_argument,
                fmt::format("-o max_read={}: give a number of bytes from 4096, or 0 for the usual", value));
  if (bytes != 0) settings.read_bytes_max = std::min(settings.read_bytes_max, bytes);
  return {};
}

}  // namespace

std::vector<std::string> split_mount_options(std::string_view text) {
  std::vector<std::string> out(1);
  bool quoted = false;
  while (!text.empty()) {
    const char c = text.front();
    text.remove_prefix(1);
    if (c == '"') quoted = !quoted;
    if (c == ',' && !quoted && !continues_list(out.back(), text))
      out.emplace_back();
    else
      out.back().push_back(c);
  }
  return out;
}

Result<void> apply_mount_option(MountSettings& settings, const std::string& text) {
  const std::size_t equals = text.find('=');
  std::string name = text.substr(0, equals);
  const std::string value = equals == std::string::npos ? "" : text.substr(equals + 1);
  if (access::fuse::apply_mount_flag(name, settings.flags)) return {};
  if (name == "max_read") return set_read_size(settings, value);
  if (is_for_security(name)) {
    if (std::error_code error; std::filesystem::exists("/sys/fs/selinux/enforce", error))
      settings.security += (settings.security.empty() ? "" : ",") + text;
    return {};
  }
  if (is_for_others(name)) return {};
  std::ranges::replace(name, '-', '_');  // accepts log-file and log_file
  if ((name == "close_to_open" || name == "kernel_tls" || name == "wait_for_users") &&
      equals != std::string::npos)
    return fail(Errc::invalid_argument,
                fmt::format("-o {}: this option takes no value; omit it to turn it off", text));
  for (const Setting& setting : kSettings)
    if (setting.name == name) {
      setting.apply(settings, value);
      return {};
    }
  for (const Warning& warning : kSurprising)
    if (warning.name == name) {
      settings.warnings.push_back(fmt::format("-o {} changes nothing: {}", name, warning.why));
      return {};
    }
  return fail(Errc::invalid_argument,
              fmt::format("-o {}: unknown; known are those of mount(8), nonempty, root_squash, no_trash, "
                          "close-to-open, kernel-tls, wait-for-users, passthrough-dir=, passthrough-size=, "
                          "no_idmap, kernel_writeback, uring=, cluster=, metrics=, cache=, dirty=, "
                          "transport=, rdma-provider=, rdma-encryption=, names=, recovery=, max_read=, "
                          "page_cache=, attribute-cache=, attr_timeout=, entry_timeout=, "
                          "reactors=, cpus=, numa-nodes=, "
                          "cache-dir=, cache-size=, log-file=, failover=, failover-after=",
                          text));
}

}  // namespace claudefs::app
