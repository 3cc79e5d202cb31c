// The options after `-o` of a mount: those of mount(8), fstab(5) and fuse(8), and our own.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "app/mount/mount_daemon.h"

namespace claudefs::app {

// An option that has a flag of `claudefs mount` sets the same field as that flag.
struct MountSettings {
  MountDaemonOptions daemon;  // gets what needs no parsing
  bool remount = false, no_idmap = false, no_trash = false;
  bool only_owner = false;  // allow_root: only the user who mounts, and root, have access
  // Empty: not given.
  std::string cache, dirty, cache_size, passthrough_size, failover_after, reactors, trace_sample;
  std::string attribute_seconds, page_cache, names, uring, recovery;
  std::vector<std::string> warnings;  // about options that have no effect here, if that may surprise
};

// Splits "a,b=c" into its parts. A value in double quotes may contain commas, and so may a list of
// CPUs or NUMA nodes.
std::vector<std::string> split_mount_options(std::string_view text);

// Errors name the option: it is unknown, or it has an invalid value.
Result<void> apply_mount_option(MountSettings& settings, const std::string& text);

}  // namespace claudefs::app
