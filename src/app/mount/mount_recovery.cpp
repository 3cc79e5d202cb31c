#include "app/mount/mount_recovery.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <fstream>

#include "access/fuse/recovery.h"
#include "app/process/signals.h"
#include "base/log.h"
#include "bootstrap/hardware.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

constexpr u32 kMaxCrashes = 10;
constexpr runtime::Duration kHealthyAfter = 30s;
constexpr runtime::Duration kFirstIsolation = 100ms;

}  // namespace

std::shared_ptr<MountRecovery> MountRecovery::create(bool recovers) {
  auto out = std::make_shared<MountRecovery>();
  Result<MountMemory> memory = MountMemory::create(true);  // an upgrade needs the records too
  if (!memory) {
    out->why_off_ = memory.error().text;
    if (recovers)
      log::warn("mount", "the mount will not survive the death of its process",
                {log::kv("why", out->why_off_)});
    memory = MountMemory::create(false);
  }
  if (memory) out->memory_ = *memory;
  out->life().ends_with_server = !recovers || !out->memory_.has_records();
  return out;
}

Result<std::shared_ptr<MountRecovery>> MountRecovery::succeed(const HeldDescriptors& held, pid_t supervisor,
                                                              const std::string& mount_point) {
  auto out = std::make_shared<MountRecovery>();
  TRY_ASSIGN(out->memory_, MountMemory::open(held[kHeldMemory]));
  MountLife& life = out->life();
  if (life.phase == MountPhase::restarting) {
    ++life.restarts;
    ++life.failed_restarts;
    const int fault = life.fault.exchange(0);
    out->last_signal_ = fault == 0 ? SIGKILL : fault;
    life.crashes = fault == 0 ? 0 : life.crashes + 1;
    if (life.crashes >= kMaxCrashes)
      life.failed_restarts = std::max<u32>(life.failed_restarts, MountLife::kMaxFailedRestarts);
  } else {
    life.restarts = life.failed_restarts = life.crashes = 0;
  }
  note_faults_in(&life.fault);
  // No earlier error may end the connection, since the supervisor will try again.
  if (held[kHeldLink] >= 0) {
    TRY_ASSIGN(out->supervisor_,
               SupervisorLink::start(held, life.supervisor, launch_environment(mount_point), supervisor));
    ::dup2(STDOUT_FILENO, held[kHeldLink]);  // only the link's thread may hold it
  }
  out->held_ = held;
  out->held_[kHeldLink] = -1;
  out->mount_point_ = mount_point;
  if (!out->supervisor_) TRY(out->start_supervisor(false));
  if (out->has_given_up()) out->abort_connection();
  for (unsigned site = 0; site < MountMemory::kSites; ++site)
    out->has_pending_changes_ |= client::has_pending_changes(*out->records(site));
  std::vector<client::RecordStore::Found> found = out->records(0)->take(client::RecordKind::mount);
  if (found.empty())
    return fail(Errc::corrupt, "the settings of the mount are damaged; pending changes are lost");
  out->options_ = found.back().body;
  out->options_record_ = std::move(found.back().record);
  return out;
}

// After a failed upgrade, the link closes only with this process, and the supervisor starts the old
// executable.
MountRecovery::~MountRecovery() {
  if (life().phase == MountPhase::upgrading) std::ignore = supervisor_.release();
  supervisor_.reset();
  abort_connection();
  note_faults_in(nullptr);
}

bool MountRecovery::save_options(Buffer options) {
  if (options.text() == options_.text()) return false;
  options_ = std::move(options);
  options_record_ = records(0)->put(client::RecordKind::mount, options_);
  return true;
}

// With this process's executable. The new one first, so that there is always one.
Result<void> MountRecovery::start_supervisor(bool has_libraries) {
  if (held_[kHeldMemory] < 0) return fail(Errc::no_space, why_off_);
  // The file itself, because an upgrade may replace the one at its path.
  ::close(std::exchange(held_[kHeldProgram], ::open("/proc/self/exe", O_PATH | O_CLOEXEC)));
  const u32 number = ++life().last_supervisor;
  // A search path can lead into the mount through a link. Once all libraries are open, only those in use
  // stay.
  const auto keeps = has_libraries ? holds_loaded_library : nullptr;
  TRY_ASSIGN(auto started, SupervisorLink::start(held_, number, launch_environment(mount_point_, keeps)));
  life().server = ::getpid();
  life().supervisor = number;
  supervisor_ = std::move(started);
  return {};
}

void MountRecovery::guard(HeldDescriptors held, const std::string& mount_point) {
  held_ = held;
  held_[kHeldMemory] = memory_.descriptor();
  held_[kHeldDevice] = ::dup(held[kHeldDevice]);
  mount_point_ = mount_point;
  const Result<void> started = start_supervisor();
  life().enter(MountPhase::serving);
  note_faults_in(&life().fault);
  if (!started) why_off_ = started.error().text;
  if (started && (held[kHeldAbortFile] >= 0 || !life().ends_with_server)) return;
  log::warn("mount",
            "there is no supervisor: if this process dies, programs may hang until root runs `claudefs "
            "umount --force`",
            {log::kv("error", started ? "root must run `mount -t fusectl none /sys/fs/fuse/connections`"
                                      : started.error().text)});
}

int MountRecovery::open_upgrades() {
  const pid_t pid = supervisor_ ? supervisor_->pid() : 0;
  if (pid > 0) ::kill(pid, SIGCONT);  // somebody may have stopped it
  return pid > 0 ? held_[kHeldUpgradesOut] : -1;
}

bool MountRecovery::can_start_again() const {
  HeldDescriptors only;
  only[kHeldProgram] = held_[kHeldProgram];
  const Result<pid_t> pid = launch(only, {"claudefs", "--version"}, launch_environment(mount_point_));
  int status = 0;
  return pid && TEMP_FAILURE_RETRY(::waitpid(*pid, &status, 0)) == *pid && status == 0;
}

void MountRecovery::leave_to(int connection, pid_t next, bool may_return) {
  records(0)->freeze();
  life().enter(MountPhase::upgrading);
  life().server = next;
  supervisor_->leave_to(connection, may_return);
}

// Without the abort file, the connection ends with its last descriptor.
void MountRecovery::abort_connection() {
  if (life().phase == MountPhase::starting || life().phase == MountPhase::upgrading) return;
  const bool had_device = ::close(std::exchange(held_[kHeldDevice], -1)) == 0;
  if (held_[kHeldAbortFile] >= 0)
    (void)!::write(held_[kHeldAbortFile], "1", 1);
  else if (supervisor_ && had_device)
    (void)start_supervisor();
}

void MountRecovery::note_refusal() {
  constexpr auto kAbortRefusedAfter = 30s, kRefusalGapMax = 10s;
  const auto now = std::chrono::steady_clock::now();
  if (now - std::exchange(last_refusal_, now) > kRefusalGapMax) first_refusal_ = now;
  if (now - first_refusal_ < kAbortRefusedAfter || has_given_up()) return;
  if (life().phase == MountPhase::upgrading) ::_exit(1);  // the old executable may be admitted
  life().failed_restarts = MountLife::kMaxFailedRestarts;
  log::error("mount",
             "the cluster refuses the mount's new process, so the mount ends: check this client's rights "
             "and release, unmount, and mount again");
  abort_connection();
}

Result<void> MountRecovery::check_resumable(bool has_failover) {
  if (has_given_up()) return fail(Errc::io_error, "its restarts have failed repeatedly");
  pollfd device{.fd = held_[kHeldDevice], .events = 0, .revents = 0};
  if (device.fd < 0 || ::poll(&device, 1, 0) != 0) return fail(Errc::connection_lost, "it is unmounted");
  if (has_failover) return fail(Errc::unsupported, "it has --failover");
  return access::fuse::check_resumable(*records(0));
}

// One crash may have any cause. After the next, a request that takes long to crash gets ever more time.
runtime::Duration MountRecovery::isolate_for() const {
  const u32 crashes = life().crashes;
  return crashes < 2 ? 0ms : kFirstIsolation * (1 << std::min<u32>(crashes - 2, 6));
}

void MountRecovery::note_progress() {
  if (!has_given_up()) life().failed_restarts = 0;
}

void MountRecovery::poll(const access::fuse::SessionStats& session, bool has_failover) {
  if (supervisor_ && supervisor_->take_deaths() != 0)
    log::warn("mount", "the mount's supervisor was killed, and another one runs now");
  if (!memory_.has_records()) return;
  for (unsigned site = 0; site < (has_failover ? MountMemory::kSites : 1); ++site) records(site)->trim();
  const runtime::Duration lived = std::chrono::steady_clock::now() - began_;
  if (lived >= kHealthyAfter) life().crashes = 0;
  if (lived >= kHealthyAfter) note_progress();
  if (life().is_settled() || session.is_recovering) return;
  if (pause_ == 0ns) {
    pause_ = lived;
    if (last_signal_ != 0)
      log::warn("mount", "the mount's process had died, and this one serves it now",
                {log::kv("signal", last_signal_), log::kv("restarts", life().restarts.load()),
                 log::kv("ms", pause_ / 1ms)});
  } else if (!session.has_resent_requests) {  // they were read after the first call
    if (life().phase == MountPhase::upgrading && !start_supervisor()) return;
    life().enter(MountPhase::serving);
    note_progress();
  }
}

bool MountRecovery::can_oom_kill_supervisor() const {
  if (!supervisor_ || life().ends_with_server || !bootstrap::is_in_oom_group()) return false;
  int adjustment = 0;
  std::ifstream(fmt::format("/proc/{}/oom_score_adj", supervisor_->pid())) >> adjustment;
  return adjustment != -1000;
}

MountRecovery::Status MountRecovery::status(const access::fuse::SessionStats& session, bool has_failover) {
  Status out{Survival::changes, {}, life().restarts, last_signal_, last_signal_ == 0 ? 0ns : pause_};
  for (unsigned site = 0; memory_.has_records() && site < (has_failover ? MountMemory::kSites : 1); ++site)
    out.memory_bytes += records(site)->used_bytes();
  if (!why_off_.empty() || life().ends_with_server)
    out.why = why_off_.empty() ? "the mount has the option recovery=off" : why_off_,
    out.survives = Survival::nothing;
  else if (has_failover)
    out.why = "the mount has --failover";
  else if (session.over_uring)
    out.why = "requests come over io_uring; mount with -o uring=off";
  else if (!session.can_resend)
    out.why = "the kernel cannot resend requests; Linux 6.9 and later can";
  else
    out.survives = Survival::everything;
  return out;
}

}  // namespace claudefs::app
