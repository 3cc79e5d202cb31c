// How a mount outlives its process: docs/architecture/crash-recovery.md.
#pragma once

#include "access/fuse/session.h"
#include "app/mount/mount_memory.h"
#include "app/mount/supervisor.h"

namespace claudefs::app {

// What a mount keeps if its process dies.
enum class Survival : u8 {
  nothing,
  changes,  // acknowledged ones; programs get ENOTCONN until it is mounted again
  everything,
};

// It owns the memory, the supervisor, and the right to end the kernel's connection.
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

  static std::shared_ptr<MountRecovery> create(bool recovers);  // for a new mount
  // After a crash or for an upgrade. `supervisor`: its process ID, or 0.
  static Result<std::shared_ptr<MountRecovery>> succeed(const HeldDescriptors& held, pid_t supervisor,
                                                        const std::string& mount_point);
  ~MountRecovery();

  MountLife& life() const { return memory_.life(); }
  HeldDescriptors& held() { return held_; }                               // for the next supervisor
  void set_mount_point(const std::string& path) { mount_point_ = path; }  // likewise
  std::shared_ptr<client::RecordStore> records(unsigned site) {
    return memory_.records(site);
  }  // may be null
  bool has_pending_changes() const { return has_pending_changes_; }  // that the dead process has left
  const Buffer& saved_options() const { return options_; }
  bool save_options(Buffer options);  // false: they have not changed

  // From now on a successor continues a new mount. The records must be committed.
  void guard(HeldDescriptors held, const std::string& mount_point);
  int open_upgrades();  // the supervisor's socket, which stays this object's; -1: there is none
  bool can_restart() const { return memory_.has_records() && supervisor_; }
  // False if the executable does not run any more, for example without its libraries. It blocks.
  bool can_start_again() const;
  // The records must be committed. `may_return`: if the next process fails, this executable starts again.
  [[noreturn]] void leave_to(int connection, pid_t next, bool may_return);
  void abort_connection();  // a successor then only commits what is pending

  // Of a successor. Errors say why the mount cannot continue: connection_lost if it is unmounted.
  Result<void> check_resumable(bool has_failover);
  runtime::Duration isolate_for() const;  // SessionOptions::isolate_for
  void note_progress();                   // this restart has not failed
  // Aborts the connection if nodes refuse this process for long. Programs would get errors from any other
  // mount.
  void note_refusal();

  // Call it often while the mount has not settled, and then once a second.
  void poll(const access::fuse::SessionStats& session, bool has_failover);
  Status status(const access::fuse::SessionStats& session, bool has_failover);
  bool can_oom_kill_supervisor() const;  // together with this process; it reads a few files

 private:
  Result<void> start_supervisor(bool has_libraries = true);
  bool has_given_up() const { return life().failed_restarts >= MountLife::kMaxFailedRestarts; }

  MountMemory memory_;
  std::string why_off_, mount_point_;
  Buffer options_;
  client::Record options_record_;
  HeldDescriptors held_;  // without the link
  std::unique_ptr<SupervisorLink> supervisor_;
  bool has_pending_changes_ = false;
  int last_signal_ = 0;
  std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point first_refusal_, last_refusal_;  // of the latest series
  runtime::Duration pause_{};
};

}  // namespace claudefs::app
