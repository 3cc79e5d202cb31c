// Threads that make system calls on the mount that this process serves.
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
// True with CAP_DAC_READ_SEARCH. The threads below are useless without it.
bool may_open_by_handle();
// Returns at once. See SessionOptions::probe.
std::unique_ptr<access::fuse::MountCaller> start_probe(const access::fuse::MountOptions& mount,
                                                       std::string device);
// Returns at once. Opens the file by its handle.
std::unique_ptr<access::fuse::MountCaller> start_refresh(const access::fuse::MountOptions& mount,
                                                         std::string device, u64 node, u32 generation);
// Likewise. The thread takes the kernel's lock of the inode, and releases it.
std::unique_ptr<access::fuse::MountCaller> start_inode_lock(const access::fuse::MountOptions& mount,
                                                            std::string device, u64 node, u32 generation);

}  // namespace claudefs::app
