#include "app/mount/mount_recovery.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "app/process/signals.h"
#include "base/log.h"
#include "manage/local/hardware.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

constexpr u32 kMaxFailedRestarts = 20, kMaxCrashes = 10;
constexpr u32 kAttemptsToCommit = 3;  // after that, without the kernel
constexpr runtime::Duration kHealthyAfter = 30s;
constexpr runtime::Duration kThreadsEndWithin = 10s;
constexpr runtime::Duration kFirstIsolation = 100ms;

// A thread of a killed process may be within a read of /dev/fuse. One that sleeps in its exit, or on a lock
// of the kernel, touches neither requests nor records any more.
bool may_still_act(const std::filesystem::path& thread) {
  constexpr unsigned long kExiting = 0x4, kSignaled = 0x400;  // PF_EXITING and PF_SIGNALED
  std::string line;
  std::getline(std::ifstream(thread / "stat"), line);
  std::istringstream fields(line.substr(std::min(line.rfind(')') + 1, line.size())));
  char state = 'X';
  long skipped = 0;
  unsigned long flags = 0;
  fields >> state >> skipped >> skipped >> skipped >> skipped >> skipped >> flags;
  return state == 'R' || (state == 'S' && (flags & (kExiting | kSignaled)) == 0);
}

// Its exit may wait for the answer to a request, so this cannot wait for that.
void wait_for_threads(pid_t process) {
  const auto deadline = std::chrono::steady_clock::now() + kThreadsEndWithin;
  while (process != 0 && process != ::getpid() && std::chrono::steady_clock::now() < deadline) {
    std::error_code gone;
    std::filesystem::directory_iterator thread(fmt::format("/proc/{}/task", process), gone);
    while (!gone && thread != std::filesystem::directory_iterator() && !may_still_act(*thread))
      thread.increment(gone);
    if (gone || thread == std::filesystem::directory_iterator()) return;
    std::this_thread::sleep_for(500us);
  }
}

int inherited_descriptor(int number) { return ::fcntl(number, F_SETFD, FD_CLOEXEC) == 0 ? number : -1; }

// The watchdog knows the executable only as /proc/self/fd/N.
void restore_process_name() {
  constexpr std::string_view kName = "claudefs";
  ::prctl(PR_SET_NAME, kName.data());
  const std::span argument(program_invocation_name, std::strlen(program_invocation_name));
  if (argument.size() < kName.size()) return;
  std::ranges::fill(argument, ' ');
  std::ranges::copy(kName, argument.end() - std::ssize(kName));
}

}  // namespace

std::shared_ptr<MountRecovery> MountRecovery::create(std::string why_off) {
  auto out = std::make_shared<MountRecovery>();
  out->why_off_ = std::move(why_off);
  if (!out->why_off_.empty()) return out;
  if (Result<std::shared_ptr<MountMemory>> memory = MountMemory::create()) {
    out->memory_ = std::move(*memory);
    out->memory_->life().process = ::getpid();
    note_faults_in(&out->memory_->life().fault);
  } else {
    out->why_off_ = memory.error().text;
    log::warn("mount", "the mount will not survive the death of its process",
              {log::kv("why", out->why_off_)});
  }
  return out;
}

Result<std::shared_ptr<MountRecovery>> MountRecovery::succeed(const std::string& caller,
                                                              const std::string& mount_point) {
  auto out = std::make_shared<MountRecovery>();
  // All before anything else is opened, because a number may be unused.
  const int device = inherited_descriptor(kHeldDevice), abort_file = inherited_descriptor(kHeldAbortFile);
  out->mount_namespace_ = inherited_descriptor(kHeldNamespace);
  if (::fcntl(kHeldMemory, F_GET_SEALS) < 0)
    return fail(Errc::invalid_argument, "--recover is for a mount's own watchdog");
  TRY_ASSIGN(out->memory_, MountMemory::open(inherited_descriptor(kHeldMemory)));
  ::close(kHeldProgram);
  MountLife& life = out->memory_->life();
  pid_t watchdog = 0;
  char colon = 0;
  u64 number = 0;
  if (!(std::istringstream(caller) >> watchdog >> colon >> number) || life.watchdog != number) return nullptr;
  restore_process_name();
  wait_for_threads(life.process);
  life.process = ::getpid();
  ++life.restarts;
  ++life.failed_restarts;
  const int fault = life.fault.exchange(0);
  life.crashes = fault == 0 ? 0 : life.crashes + 1;
  note_faults_in(&life.fault);
  out->last_signal_ = fault == 0 ? SIGKILL : fault;
  out->is_successor_ = true;
  out->is_settled_ = false;
  out->device_ = device;
  out->abort_file_ = abort_file;
  if (life.crashes >= kMaxCrashes)
    life.failed_restarts = std::max<u32>(life.failed_restarts, kMaxFailedRestarts);
  out->has_given_up_ = life.failed_restarts >= kMaxFailedRestarts;
  out->saved_.settings.mount_point = mount_point;
  out->saved_.logs_to_standard_error = true;  // it is /dev/null otherwise
  if (life.failed_restarts < kMaxFailedRestarts + kAttemptsToCommit) {
    // Nothing may end the connection here, since the old watchdog will try again.
    if (const Result<void> guarded = out->start_watchdog(device); !guarded) {
      out->abort_file_ = -1;
      return fail(guarded.error());
    }
  } else {
    life.watchdog = 0;
  }
  if (::getppid() == watchdog) ::kill(watchdog, SIGKILL);
  if (out->has_given_up_) out->abort_connection();
  for (unsigned site = 0; site < MountMemory::kSites; ++site)
    out->has_pending_changes_ |= client::has_pending_changes(*out->records(site));
  std::vector<client::RecordStore::Found> found = out->records(0)->take(client::RecordKind::mount);
  if (found.empty())
    return fail(Errc::corrupt, "the settings of the mount are damaged; pending changes are lost");
  TRY_ASSIGN(out->saved_, wire::decode<SavedMount>(found.back().body));
  out->saved_record_ = std::move(found.back().record);
  return out;
}

MountRecovery::~MountRecovery() {
  watchdog_.reset();
  abort_connection();
  if (abort_file_ >= 0) ::close(abort_file_);
}

std::shared_ptr<client::RecordStore> MountRecovery::records(unsigned site) const {
  return memory_ ? memory_->records(site) : nullptr;
}

void MountRecovery::save(SavedMount saved) {
  saved_ = std::move(saved);
  if (memory_) saved_record_ = records(0)->put(client::RecordKind::mount, wire::encode(saved_));
}

// The new one first, so that there is always one.
Result<void> MountRecovery::start_watchdog(int device) {
  TRY_ASSIGN(watchdog_, MountWatchdog::start({memory_, memory_ ? device : -1, abort_file_, mount_namespace_,
                                              saved_.logs_to_standard_error, saved_.settings.mount_point}));
  watchdogs_replaced_ = 0;
  return {};
}

void MountRecovery::guard(int device, int mount_namespace) {
  mount_namespace_ = mount_namespace;
  const Result<int> abort_file = open_abort_file(saved_.number);
  abort_file_ = abort_file.value_or(-1);
  Result<void> started = abort_file || memory_ ? start_watchdog(device) : fail(abort_file.error());
  if (started) return;
  why_off_ = started.error().text;
  log::warn("mount",
            "there is no watchdog: if this process dies, programs may hang until root runs `claudefs "
            "umount --force`",
            {log::kv("error", started.error().text)});
}

void MountRecovery::dismiss() {
  watchdog_.reset();
  if (abort_file_ >= 0) ::close(std::exchange(abort_file_, -1));
}

// Without the abort file, the connection ends with its last descriptor.
void MountRecovery::abort_connection() {
  if (device_ >= 0) ::close(std::exchange(device_, -1));
  if (abort_file_ >= 0)
    (void)!::write(abort_file_, "1", 1);
  else if (watchdog_ && !start_watchdog(-1))
    watchdog_.reset();
}

void MountRecovery::note_refusal() {
  constexpr auto kAbortRefusedAfter = 30s, kRefusalGapMax = 10s;
  const auto now = std::chrono::steady_clock::now();
  if (now - std::exchange(last_refusal_, now) > kRefusalGapMax) first_refusal_ = now;
  if (now - first_refusal_ < kAbortRefusedAfter || std::exchange(has_given_up_, true)) return;
  log::error("mount",
             "the cluster refuses the mount's new process, so the mount ends: check this client's rights "
             "and release, unmount, and mount again");
  abort_connection();
}

Result<int> MountRecovery::take_device() {
  if (has_given_up_) return fail(Errc::io_error, "its restarts have failed repeatedly");
  pollfd device{.fd = device_, .events = 0, .revents = 0};
  was_unmounted_ = device_ < 0 || ::poll(&device, 1, 0) != 0;
  if (was_unmounted_) return fail(Errc::connection_lost, "it is unmounted");
  if (!saved_.failover_file.empty()) return fail(Errc::unsupported, "it has --failover");
  if (access::fuse::was_over_uring(*records(0)))
    return fail(Errc::unsupported, "its requests come over io_uring");
  TRY(access::fuse::resend_requests(device_));
  return std::exchange(device_, -1);
}

// One crash may have any cause. After the next, a request that takes long to crash gets ever more time.
runtime::Duration MountRecovery::isolate_for() const {
  const u32 crashes = memory_ ? memory_->life().crashes.load() : 0;
  return crashes < 2 ? 0ms : kFirstIsolation * (1 << std::min<u32>(crashes - 2, 6));
}

void MountRecovery::note_progress() {
  if (memory_ && !has_given_up_) memory_->life().failed_restarts = 0;
}

void MountRecovery::poll(const access::fuse::SessionStats& session) {
  if (watchdog_ && std::exchange(watchdogs_replaced_, watchdog_->replaced()) != watchdog_->replaced())
    log::warn("mount", "the mount's watchdog was killed, and another one runs now");
  if (!memory_) return;
  for (unsigned site = 0; site < (saved_.failover_file.empty() ? 1 : MountMemory::kSites); ++site)
    records(site)->trim();
  const runtime::Duration lived = std::chrono::steady_clock::now() - began_;
  if (lived >= kHealthyAfter) memory_->life().crashes = 0;
  if (lived >= kHealthyAfter) note_progress();
  if (is_settled_ || session.is_recovering) return;
  if (pause_ == 0ns) {
    pause_ = lived;
    log::warn("mount", "the mount's process had died, and this one serves it now",
              {log::kv("signal", last_signal_), log::kv("restarts", memory_->life().restarts.load()),
               log::kv("ms", pause_ / 1ms)});
  } else if (!session.has_resent_requests) {  // they were read after the first call at the latest
    is_settled_ = true;
    note_progress();
  }
}

bool MountRecovery::can_oom_kill_watchdog() const {
  if (!memory_ || !watchdog_ || !manage::is_in_oom_group()) return false;
  int adjustment = 0;
  std::ifstream(fmt::format("/proc/{}/oom_score_adj", watchdog_->pid())) >> adjustment;
  return adjustment != -1000;
}

MountRecovery::Status MountRecovery::status(const access::fuse::SessionStats& session) const {
  Status out{Survival::changes, {}, memory_ ? memory_->life().restarts.load() : 0, last_signal_, pause_};
  for (unsigned site = 0; memory_ && site < (saved_.failover_file.empty() ? 1 : MountMemory::kSites); ++site)
    out.memory_bytes += records(site)->used_bytes();
  if (!why_off_.empty())
    out.why = why_off_, out.survives = Survival::nothing;
  else if (!saved_.failover_file.empty())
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
