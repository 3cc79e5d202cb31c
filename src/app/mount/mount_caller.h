// A thread that makes system calls on the mount that this process serves.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "access/fuse/mount.h"
#include "access/fuse/session.h"

namespace claudefs::app {

// Returns at once. The walk follows no symbolic link, and enters no file system but `device` ("0:57").
std::unique_ptr<access::fuse::MountCaller> start_walk(const access::fuse::MountOptions& mount,
                                                      std::string device, std::vector<std::string> names);

}  // namespace claudefs::app
