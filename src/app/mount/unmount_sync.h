// Makes a mount's acknowledged writes durable around an unmount, of which Linux tells a FUSE server nothing.
//
// The command sends UnmountRequest::sync to the mount's socket, and gets three replies: an acknowledgement,
// the result of a sync and, after it has unmounted and shut down its side, the result of a second sync.
#pragma once

#include "app/manage.h"
#include "client/file_system.h"
#include "manage/local/mount_socket.h"

namespace claudefs::app {

constexpr int kMayBeLost = 3, kRevoked = 4;  // exit statuses with --detailed-status

bool has_input_within(int connection, double seconds);  // or its end

// In the mount process. Waits through any outage, until `*abandoned`.
runtime::Task<Result<void>> sync_until_durable(runtime::Env& env, client::FileSystem& files,
                                               const bool* abandoned);

// A successor that does not serve yet, or only commits, has a socket for MountSocket::open() under this name.
// It keeps connections open until it serves or exits, and replies only if the cluster refuses its pending
// changes. The mount's own name would not do: after an unmount it belongs to the next mount with that number.
std::string successor_socket_name(const std::string& device, const std::string& mount_point);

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
  // After abandon() and the unmount: if the process had died, ends its successor.
  void abandon_successor();
  // Returns when no successor is starting or committing. Errors: timed_out, access_denied.
  Result<void> wait_for_successor() const;

 private:
  Result<void> request(UnmountRequest kind, double deadline);
  Result<void> receive_sync_result();
  Result<void> sync_through_mount();
  Result<int> ask_successor(UnmountRequest kind) const;

  std::string mount_point_;
  access::fuse::Mounted mounted_;
  double timeout_;
  int connection_ = -1;
  bool is_accepted_ = false;
  bool has_died_ = false;  // the process, during a sync or before abandon()
};

}  // namespace claudefs::app
