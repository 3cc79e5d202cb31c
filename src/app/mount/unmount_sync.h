// Makes a mount's acknowledged writes durable around an unmount, of which Linux tells a FUSE server nothing.
//
// The command sends UnmountRequest::sync to the mount's socket, and gets three replies: an acknowledgement,
// the result of a sync and, after it has unmounted and shut down its side, the result of a second sync.
#pragma once

#include "app/manage.h"
#include "client/file_system.h"
#include "manage/local/mount_socket.h"

namespace claudefs::app {

// In the mount process. Waits through any outage, until `*abandoned`.
runtime::Task<Result<void>> sync_until_durable(runtime::Env& env, client::FileSystem& files,
                                               const bool* abandoned);
// Replies to an UnmountRequest, and closes `connection`. `undelivered` gets a result that no user has seen.
runtime::Task<void> serve_unmount(runtime::Env& env, std::function<runtime::Task<Result<void>>()> sync,
                                  const bool* abandoned, int connection,
                                  std::function<void(const Result<void>&)> undelivered);

// In the command. These block.
class UnmountSync {
 public:
  // A timeout of 0 means none.
  UnmountSync(std::string mount_point, access::fuse::Mounted mounted, unsigned timeout_seconds);
  ~UnmountSync();
  UnmountSync(const UnmountSync&) = delete;
  UnmountSync& operator=(const UnmountSync&) = delete;

  // Errors: timed_out or access_denied (nothing is lost yet), io_error (writes are lost), connection_lost
  // (the mount process was already dead).
  Result<void> before_unmount();
  // Covers what was written since before_unmount(). Errors: timed_out, io_error.
  Result<void> after_unmount();
  // Allows the mount process to exit with writes that it cannot commit.
  void abandon();

 private:
  Result<void> request(UnmountRequest kind, double deadline);
  Result<MountAnswer> receive(double deadline);
  Result<void> receive_sync_result();
  Result<void> sync_through_mount();

  std::string mount_point_;
  access::fuse::Mounted mounted_;
  double timeout_;
  int connection_ = -1;
  bool is_accepted_ = false;
};

}  // namespace claudefs::app
