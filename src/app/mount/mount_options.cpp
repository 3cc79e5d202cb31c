#include "app/mount/mount_options.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <ranges>

#include <fmt/ranges.h>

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

const std::map<std::string_view, std::string_view> kSurprising{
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

std::map<std::string_view, bool*> switches_of(MountSettings& settings) {
  MountDaemonOptions& daemon = settings.daemon;
  return {{"remount", &settings.remount},
          {"nonempty", &daemon.mount.allow_not_empty},
          {"allow_other", &daemon.mount.insist_on_others},
          {"allow_root", &settings.only_owner},
          {"kernel_writeback", &daemon.session.kernel_writeback},
          {"kernel_tls", &daemon.network.kernel_tls},
          {"close_to_open", &daemon.passthrough.close_to_open},
          {"wait_for_users", &daemon.waits_for_users},
          {"root_squash", &daemon.squash_root},
          {"no_idmap", &settings.no_idmap},
          {"no_trash", &settings.no_trash},
          {"metrics_tls", &daemon.metrics.tls}};
}

struct TextOption {
  std::string* value;
  std::string_view wanted = {};  // if it must not be empty
};
std::map<std::string_view, TextOption> texts_of(MountSettings& settings) {
  MountDaemonOptions& daemon = settings.daemon;
  return {
      {"names", {&settings.names}},
      {"page_cache", {&settings.page_cache, "readers, mappings or all"}},
      {"uring", {&settings.uring}},
      {"recovery", {&settings.recovery}},
      {"fsname", {&daemon.mount.source}},
      {"cluster", {&daemon.cluster_file}},
      {"failover", {&daemon.failover_file, "the other site's cluster file, as failover=FILE"}},
      {"failover_after", {&settings.failover_after}},
      {"metrics", {&daemon.metrics.address}},
      {"metrics_certificate", {&daemon.metrics.certificate}},
      {"metrics_key", {&daemon.metrics.key}},
      {"metrics_token_file", {&daemon.metrics.token_file}},
      {"cache", {&settings.cache}},
      {"dirty", {&settings.dirty}},
      {"reactors", {&settings.reactors, "a number"}},
      {"cpus", {&daemon.network.pinning.cpus, "a list, as cpus=0-3,8"}},
      {"numa_nodes", {&daemon.network.pinning.numa_nodes, "a list, as numa-nodes=0-1"}},
      {"transport", {&daemon.network.transport["transport"]}},
      {"rdma_provider", {&daemon.network.transport["rdma-provider"]}},
      {"rdma_encryption", {&daemon.network.transport["rdma-encryption"]}},
      {"cache_dir", {&daemon.disk_cache.path}},
      {"cache_size", {&settings.cache_size}},
      {"passthrough_dir", {&daemon.passthrough.directory, "a directory, as passthrough-dir=/nvme/claudefs"}},
      {"passthrough_size", {&settings.passthrough_size}},
      {"log_file", {&daemon.log_file}},
      {"otlp_endpoint", {&daemon.tracing.endpoint}},
      {"trace_sample", {&settings.trace_sample}},
      {"attribute_cache", {&settings.attribute_seconds}},
      {"attr_timeout", {&settings.attribute_seconds}},
      {"entry_timeout", {&settings.attribute_seconds}}};
}

bool is_for_others(std::string_view name) {
  return name.starts_with("x-") || name.starts_with("X-") || std::ranges::count(kWithoutEffect, name) != 0;
}

bool is_for_security(std::string_view name) {
  return name == "context" || name == "fscontext" || name == "defcontext" || name == "rootcontext" ||
         name == "seclabel";
}

Result<void> set_read_size(access::fuse::MountOptions& mount, const std::string& value) {
  unsigned bytes = 0;
  const char* const end = value.data() + value.size();
  const auto [at, error] = std::from_chars(value.data(), end, bytes);
  if (error != std::errc() || at != end || (bytes != 0 && bytes < 4096))
    return fail(Errc::invalid_argument,
                fmt::format("-o max_read={}: give a number of bytes from 4096, or 0 for the usual", value));
  if (bytes != 0) mount.read_bytes_max = std::min(mount.read_bytes_max, bytes);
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
  access::fuse::MountOptions& mount = settings.daemon.mount;
  if (access::fuse::apply_mount_flag(name, mount.flags)) return {};
  if (name == "max_read") return set_read_size(mount, value);
  if (is_for_security(name)) {
    if (std::error_code error; std::filesystem::exists("/sys/fs/selinux/enforce", error))
      mount.security += (mount.security.empty() ? "" : ",") + text;
    return {};
  }
  if (is_for_others(name)) return {};
  std::ranges::replace(name, '-', '_');  // accepts log-file and log_file
  if ((name == "close_to_open" || name == "kernel_tls" || name == "wait_for_users") &&
      equals != std::string::npos)
    return fail(Errc::invalid_argument,
                fmt::format("-o {}: this option takes no value; omit it to turn it off", text));
  const auto switches = switches_of(settings);
  if (switches.contains(name)) {
    *switches.at(name) = true;
    return {};
  }
  const auto texts = texts_of(settings);
  if (texts.contains(name)) {
    const auto [place, wanted] = texts.at(name);
    if (!value.empty()) *place = name == "cpus" || name == "numa_nodes" ? unquoted(value) : value;
    if (!value.empty() || wanted.empty()) return {};
    return fail(Errc::invalid_argument, fmt::format("-o {}: give {}", text, wanted));
  }
  if (kSurprising.contains(name)) {
    settings.warnings.push_back(fmt::format("-o {} changes nothing: {}", name, kSurprising.at(name)));
    return {};
  }
  return fail(
      Errc::invalid_argument,
      fmt::format("-o {}: unknown; known are those of mount(8), {}, max_read=, {}=", text,
                  fmt::join(std::views::keys(switches), ", "), fmt::join(std::views::keys(texts), "=, ")));
}

}  // namespace claudefs::app
