// How a mount outlives its process: docs/architecture/crash-recovery.md.
#pragma once

#include <memory>
#include <string>

#include "access/fuse/session.h"
#include "app/mount/handover.h"
#include "app/mount/mount_watchdog.h"

namespace claudefs::app {

// What a successor needs to start. Only the same executable reads it.
struct SavedMount {
  MountHandover settings;
  std::string number;  // the kernel's number of the file system
  // The cluster files, for the case that they are gone by then. They hold secrets, as the process does.
  std::string spec, failover_spec;
  std::string failover_file;
  bool logs_to_standard_error = false;
  static auto fields(auto& self) {
    return field_list(self.settings, self.number, self.spec, self.failover_spec, self.failover_file,
                      self.logs_to_standard_error);
  }
};

// What a mount keeps if its process dies.
enum class Survival : u8 {
  nothing,
  changes,  // acknowledged ones; programs get ENOTCONN until it is mounted again
  everything,
};

// It owns the memory, the watchdog, and the right to end the kernel's connection.
class MountRecovery {
 public:
  struct Status {
    Survival survives = Survival::nothing;
    std::string why;  // it is not everything
    u64 restarts = 0;
    int last_signal = 0;        // that ended the previous process; 0: there was none
    runtime::Duration pause{};  // from the start of this process until it served
    u64 memory_bytes = 0;
  };

  // For a new mount, or one that is handed over. `why_off`: empty unless the user wants no recovery.
  static std::shared_ptr<MountRecovery> create(std::string why_off);
  // In the process that the watchdog has started. `caller` is its PID:NUMBER. Null: another watchdog has
  // replaced that one.
  static Result<std::shared_ptr<MountRecovery>> succeed(const std::string& caller,
                                                        const std::string& mount_point);
  ~MountRecovery();

  std::shared_ptr<client::RecordStore> records(unsigned site) const;  // null if recovery is off
  bool has_pending_changes() const { return has_pending_changes_; }   // that the dead process has left

  // From now on a successor continues. The records must be committed.
  void save(SavedMount saved);
  void guard(int device, int mount_namespace);
  void dismiss();           // another process may take the connection
  void abort_connection();  // a successor then only commits what is pending

  // Of a successor.
  bool is_successor() const { return is_successor_; }
  const SavedMount& saved() const { return saved_; }
  // Takes /dev/fuse, and has the kernel queue the unanswered requests again. Errors say why the mount cannot
  // continue.
  Result<int> take_device();
  bool was_unmounted() const { return was_unmounted_; }  // as take_device() has found
  int mount_namespace() const { return mount_namespace_; }
  runtime::Duration isolate_for() const;  // SessionOptions::isolate_for
  void note_progress();                   // this restart has not failed

  // Aborts the connection if nodes refuse this process for long. Programs would get errors from any other
  // mount.
  void note_refusal();

  // Call it ten times a second while `is_settled()` is false, and then once a second.
  void poll(const access::fuse::SessionStats& session);
  bool is_settled() const { return is_settled_; }
  Status status(const access::fuse::SessionStats& session) const;
  bool can_oom_kill_watchdog() const;  // together with this process; it reads a few files

 private:
  Result<void> start_watchdog(int device);

  std::shared_ptr<MountMemory> memory_;
  std::string why_off_;
  SavedMount saved_;
  client::Record saved_record_;
  std::unique_ptr<MountWatchdog> watchdog_;
  int abort_file_ = -1, device_ = -1, mount_namespace_ = -1;
  bool is_successor_ = false, has_pending_changes_ = false, is_settled_ = true, has_given_up_ = false;
  bool was_unmounted_ = false;
  int last_signal_ = 0;
  u64 watchdogs_replaced_ = 0;
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point first_refusal_, last_refusal_;  // of the latest series
  runtime::Duration pause_{};
};

}  // namespace claudefs::app
