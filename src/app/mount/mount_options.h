// The options after `-o` of a mount: those of mount(8), fstab(5) and fuse(8), and our own.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "app/process/metrics_page.h"
#include "app/process/transport.h"
#include "base/result.h"

namespace claudefs::app {

struct MountSettings {
  unsigned long flags = 0;  // of mount(2)
  bool remount = false;
  bool nonempty = false;
  bool only_owner = false;    // allow_root: only the user who mounts, and root, have access
  bool allow_others = false;  // the user asked for it by name
  bool kernel_writeback = false;
  bool kernel_tls = false;
  bool close_to_open = false;
  bool waits_for_users = false;
  bool idmap = true;
  bool squash_root = false;
  bool keep_removed = true;  // in the trash
  unsigned read_bytes_max = 1u << 20;
  std::string shown_source;  // fsname=
  std::string security;      // for the kernel's security module
  // Same as the flags of `claudefs mount` with these names; empty: not given.
  MetricsOptions metrics;
  std::string cluster, cache, dirty, cache_directory, cache_size, log_file, otlp_endpoint, trace_sample;
  std::optional<std::string> reactors, cpus, numa_nodes;
  TransportFlags transport;
  std::string attribute_seconds;
  std::optional<std::string> passthrough_directory, passthrough_size;
  std::optional<std::string> failover, failover_after;
  std::optional<std::string> page_cache;
  std::string names;     // names=
  std::string uring;     // uring=
  std::string recovery;  // recovery=

  std::vector<std::string> warnings;  // about options that have no effect here, if that may surprise
};

// Splits "a,b=c" into its parts. A value in double quotes may contain commas, and so may a list of
// CPUs or NUMA nodes.
std::vector<std::string> split_mount_options(std::string_view text);

// Errors name the option: it is unknown, or it has an invalid value.
Result<void> apply_mount_option(MountSettings& settings, const std::string& text);

}  // namespace claudefs::app
