// Tells what /proc shows of a thread: whether it is about to end, its credentials and its job.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "access/fuse/session.h"

namespace claudefs::app {
// Returns true from the moment when a signal arrives that ends the thread's process, even if the thread waits
// in the kernel, and when the thread has ended. Returns nothing if /proc does not show the thread.
std::optional<bool> is_ending(u32 thread);
inline bool is_being_killed(u32 thread) { return is_ending(thread).value_or(false); }
// A thread of a killed process may be within a read of /dev/fuse. One that sleeps in its exit, or on a lock
// of the kernel, touches neither requests nor records any more.
bool may_still_act(u32 thread);
// Only for a process that exits. Returns 0 if it is gone.
std::size_t thread_count(u32 process);
int parent_of(u32 thread);    // 0: unknown
u32 peer_of(int connection);  // the process at the other end of a local socket; 0: unknown
// Whether that process has all of this one's, in the same user namespace. No other may give it code to run.
bool has_own_capabilities(u32 pid);
// Returns the supplementary groups, or none if /proc does not show the thread.
std::vector<u32> groups_of_thread(u32 thread);
std::optional<access::fuse::ThreadIdentity> identity_of_thread(u32 thread);
// Returns "slurm JOB", "pod NAMESPACE/NAME", "pod UID" or "". It may wait for a lock of the kernel.
std::string job_of_thread(u32 thread);
// The same for the text of /proc/PID/cgroup. The kubelet names the directories of `pod_logs` after its pods.
std::string job_of_cgroups(std::string_view cgroups, const std::string& pod_logs);
}  // namespace claudefs::app
