// `claudefs mount --replace`, a planned restart with another executable: docs/architecture/handover.md.
#pragma once

#include "app/mount/launch.h"
#include "app/mount/mount_memory.h"
#include "manage/local/mount_socket.h"

namespace claudefs::app {

// Identifies this process's root directory. An executable from another one may need that one's libraries.
std::string root_directory_id();
// Whether that process has all of this one's, in the same user namespace. No other may give it code to run.
bool has_own_capabilities(u32 pid);
bool lies_in_mount(int descriptor, const access::fuse::Mounted& mounted);

// The command. The mount's supervisor starts this executable; if it cannot, this process does. Returns a
// socket to the new process, which reads `options` from it, and reports there as a Daemonizer does.
Result<int> request_upgrade(const access::fuse::Mounted& mounted, const std::string& mount_point,
                            unsigned timeout_seconds, const Buffer& options);

// The supervisor, when `held[kHeldUpgradesIn]` is readable.
void accept_upgrade(const HeldDescriptors& held, const std::string& mount_point,
                    const std::vector<std::string>& environment);

struct HandoverAnswer {  // to MountQuestion::hand_over; without a refusal, the HeldDescriptors follow
  std::string refusal;
  static auto fields(auto& self) { return field_list(self.refusal); }
};

struct TakenMount {
  HeldDescriptors held;
  // Call it once the cluster has answered. A process that is late for that is killed. It may block.
  std::function<Result<void>(MountLife&)> confirm = [](MountLife&) { return Result<void>(); };
};
// The new process. The mount has paused when this returns.
Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted, unsigned timeout_seconds);
// older_releases.cpp: if the answer has come with /dev/fuse.
Result<TakenMount> take_older_mount(int connection, const Buffer& answer, int device,
                                    const std::string& number);

}  // namespace claudefs::app
