// Finds the processes that use or serve a mount, with the help of /proc.
#pragma once

#include <string>
#include <vector>

namespace claudefs::app {

// Returns "bash (process 1234)" for each process that has an open file, its working directory or its program
// in `mount_point`. Only root sees the processes of other users.
std::vector<std::string> users_of_mount(const std::string& mount_point);

// Returns false if certainly no process serves the mount any more. A process that is being killed but hangs
// in the kernel does not count. `device`: as in access::fuse::Mounted, so that bind mounts count as the same.
bool may_be_served(const std::string& device);

std::vector<int> numbers_in(const std::string& directory);  // the entries that are processes or threads
inline std::vector<int> all_processes() { return numbers_in("/proc"); }
std::string name_of_process(int pid);
bool is_supervisor(int pid);
bool runs_mount_command(int pid);
// True while a mount that was made at this directory has a process, or is about to get a new one.
bool has_supervisor(const std::string& mount_point);
// Ends a mount's process so that it gets no successor. Its pending changes are lost.
void kill_with_supervisor(int pid);

}  // namespace claudefs::app
