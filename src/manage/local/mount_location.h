// Which volume and directory a mount point shows, as commands ask the process behind it.
#pragma once

#include <optional>
#include <string>

#include "client/file_system.h"

namespace claudefs::manage {

struct LocateQuestion {
  std::string path;  // in the volume, as far as the kernel knows
  InodeId inode{};   // 0: not known
  static auto fields(auto& self) { return field_list(self.path, self.inode); }
};
struct MountLocation {
  std::string volume;
  std::optional<net::ClusterId> cluster;
  std::string path;  // empty: as in the question
  static auto fields(auto& self) { return field_list(self.volume, self.cluster, self.path); }
};

// `cluster`: nothing for a mount that can fail over, whose inode numbers are its own. Errors: stale, if the
// directory was removed, or was moved to where `caller` may not look.
runtime::Task<Result<MountLocation>> answer_location(client::FileSystem& files,
                                                     std::optional<net::ClusterId> cluster,
                                                     client::Caller caller, LocateQuestion question);

}  // namespace claudefs::manage
