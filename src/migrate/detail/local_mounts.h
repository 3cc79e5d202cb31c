// A bind mount inside one local tree can show a part of the other, which no walk would notice in time.
#pragma once

#include "migrate/detail/local_calls.h"
#include "migrate/endpoint.h"
#include "migrate/filter.h"
#include "migrate/job.h"

namespace claudefs::migrate {

// Paths end with a slash.
struct MountedTree {
  std::string device;
  std::string root;  // within its file system
  std::string point;
  bool is_claudefs = false;
  std::string source;  // of ClaudeFS: HOST:PORT[/VOLUME], or what the option fsname says
};
std::vector<MountedTree> parse_mount_table(std::string_view mountinfo);  // skips malformed lines

// Fails if a mount inside one of the two directories shows a part of the other. Their paths are canonical,
// and end with a slash. `top` is their path from the root of the transfer.
Result<void> check_mounts(const std::vector<MountedTree>& table, const std::string& source,
                          const std::string& destination, const std::string& top, const Filter& filter);
// The same for this machine, and for locations as they were typed. The source is local. The table does not
// say which volume a mount shows, so for a destination in a volume, the same path in any volume counts.
Task<Result<void>> check_local_mounts(runtime::Env& env, std::string source, Location destination,
                                      const Filter* filter);

// From the result of reading client::kSiteXattr. It is `unsupported` on a mount of an earlier release, whose
// pairing is then unknown. After any other failure, the volume counts as paired.
client::SiteIdentity site_of(const MountedTree& mount, const Result<std::string>& attribute);

// Endpoint::locate and Endpoint::inner_mounts for this machine. They block.
struct MountedDirectory {
  VolumeDirectory directory;
  std::optional<LocalFd> root;  // in place of VolumeDirectory::root
};
std::optional<MountedDirectory> locate_mounted(const std::string& directory);
std::vector<InnerMount> find_inner_mounts(const std::string& directory, const std::string& top,
                                          const Filter& filter);

}  // namespace claudefs::migrate
