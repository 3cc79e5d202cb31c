// `claudefs mount --replace`, a planned restart with another executable: docs/architecture/handover.md.
#pragma once

#include "app/mount/mount_daemon.h"
#include "manage/local/mount_socket.h"

namespace claudefs::app {

// Identifies this process's root directory. An executable from another one may need that one's libraries.
std::string root_directory_id();

struct RequestedUpgrade {
  int new_process = -1;  // a socket, from which it reads `options`, and where it reports as a Daemonizer does
  bool is_from_older_release = false;  // of 0.4.0 or earlier
};
// The command. The mount's supervisor starts this executable; if it cannot, this process does.
Result<RequestedUpgrade> request_upgrade(const access::fuse::Mounted& mounted, const std::string& mount_point,
                                         unsigned timeout_seconds, const Buffer& options);

// The supervisor, when `held[kHeldUpgradesIn]` is readable.
void accept_upgrade(const HeldDescriptors& held, const std::string& mount_point,
                    const std::vector<std::string>& environment);

// To MountQuestion::hand_over. The first comes before the pause. After the second, the HeldDescriptors
// follow.
struct HandoverAnswer {
  std::string refusal;
  Buffer options = {};  // RecordKind::mount
  SessionId session{};
  static auto fields(auto& self) { return field_list(self.refusal, self.options, self.session); }
};
inline std::string secret_of(const cluster::ClusterSpec& spec) {
  return spec.enrolled ? spec.enrolled->key : spec.secret;
}

struct TakenMount {
  HeldDescriptors held;
  decltype(MountDaemonOptions::confirm_upgrade) confirm = [](MountLife&) { return Result<void>(); };
};
using OptionsFromSaved = std::function<Result<MountDaemonOptions>(const Buffer&)>;
// The new process. It first tries the cluster with its options. The mount has paused when this returns.
// Errors: io_error (an older release reports a loss, and does so only once).
Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted, unsigned timeout_seconds,
                                 const OptionsFromSaved& options_from);
// Gets the map from the seeds, and asks these shards. The second also asks shard 0, and blocks.
runtime::Task<Result<void>> ask_shards(runtime::Env& env, MountDaemonOptions options, SessionId session,
                                       std::set<ShardId> shards, runtime::Duration patience);
Result<void> try_cluster(const MountDaemonOptions& options, SessionId session, std::set<ShardId> shards);
// older_releases.cpp: if the answer has come with /dev/fuse.
Result<TakenMount> take_older_mount(int connection, const Buffer& answer, int device,
                                    const std::string& number, const OptionsFromSaved& options_from);

}  // namespace claudefs::app
