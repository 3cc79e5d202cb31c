#include "app/mount/unmount_sync.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cmath>
#include <cstring>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "app/mount/mount_users.h"
#include "app/mount/thread_states.h"
#include "app/process/process.h"
#include "base/crc32c.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {
using namespace std::chrono_literals;

constexpr double kMountProbeSeconds = 2;  // for a mount process that is probably dead or hung
constexpr double kExitSeconds = 3;
constexpr double kSuccessorSeconds = 10;  // for a successor to start, or to end

bool may_sync_later(const client::FileSystem& files, Errc code) {
  const client::ChangeCounts changes = files.changes();
  const bool has_pending = files.dirty_bytes() != 0 || changes.durable < changes.made;
  return has_pending && (code == Errc::timed_out || code == Errc::unavailable ||
                         code == Errc::connection_lost || code == Errc::no_space);
}

Result<MountAnswer> receive_answer(int connection, double deadline) {
  if (!has_input_within(connection, deadline - monotonic_seconds())) return fail(Errc::timed_out);
  TRY_ASSIGN(const Buffer body, receive_message(connection));
  return wire::decode<MountAnswer>(body);
}

// Returns an errno. Uses a child process, because a call into a hung mount cannot be cancelled.
int fsync_with_timeout(const std::string& path, double seconds) {
  const pid_t child = ::fork();
  if (child < 0) return errno;
  if (child == 0) {
    ::closefrom(0);  // whoever reads our output must not wait for this process
    const int file = ::open(path.c_str(), O_RDONLY | O_NONBLOCK);
    ::_exit(file >= 0 && ::fsync(file) == 0 ? 0 : errno);
  }
  const double deadline = monotonic_seconds() + seconds;
  int status = 0;
  pid_t ended = 0;
  while ((ended = ::waitpid(child, &status, WNOHANG)) == 0 && monotonic_seconds() < deadline)
    sleep_seconds(0.005);
  if (ended < 0) return errno;
  if (ended == child) return WIFEXITED(status) ? WEXITSTATUS(status) : EINTR;
  ::kill(child, SIGKILL);
  return ETIMEDOUT;
}

}  // namespace

bool has_input_within(int connection, double seconds) {
  pollfd watched{.fd = connection, .events = POLLIN, .revents = 0};
  const int milliseconds = seconds > 1e6 ? -1 : static_cast<int>(std::ceil(std::max(seconds, 0.0) * 1000));
  return TEMP_FAILURE_RETRY(::poll(&watched, 1, milliseconds)) > 0;
}

runtime::Task<Result<void>> sync_until_durable(runtime::Env& env, client::FileSystem& files,
                                               const bool* abandoned) {
  for (;;) {
    Result<void> synced = co_await files.sync_all().result();
    if (synced || *abandoned || !may_sync_later(files, synced.error().code)) co_return synced;
    co_await env.executor().sleep(1s);
  }
}

std::string successor_socket_name(const std::string& device, const std::string& mount_point) {
  return fmt::format("{}-{:08x}", device, crc32c(as_bytes(mount_point)));
}

UnmountSync::UnmountSync(std::string mount_point, access::fuse::Mounted mounted, unsigned timeout_seconds)
    : mount_point_(std::move(mount_point)),
      mounted_(std::move(mounted)),
      timeout_(timeout_seconds == 0 ? std::numeric_limits<double>::infinity() : timeout_seconds) {}

UnmountSync::~UnmountSync() {
  if (connection_ >= 0) ::close(connection_);
}

Result<void> UnmountSync::before_unmount() {
  const double deadline = monotonic_seconds() + timeout_;
  Result<void> interrupted;
  for (bool is_synced = false;;) {
    Result<void> requested = request(UnmountRequest::sync, deadline);
    if (is_accepted_) {
      Result<void> synced = receive_sync_result();
      if (!std::exchange(has_died_, false)) return synced;
      interrupted = std::move(synced);
      is_synced = false;
      continue;
    }
    if (is_synced || (!requested && requested.error().code == Errc::timed_out))
      return is_synced ? Result<void>() : requested;
    // This also waits through a restart. The successor can then be asked, for after_unmount().
    Result<void> synced = sync_through_mount();
    is_synced = synced.has_value();
    if (is_synced) continue;
    if (synced.error().code != Errc::connection_lost) return synced;
    TRY(wait_for_successor());  // that of a mount which cannot continue still commits the pending changes
    return interrupted ? synced : interrupted;
  }
}

Result<int> UnmountSync::ask_successor(UnmountRequest kind) const {
  return ask_mount({.device = successor_socket_name(mounted_.device, mount_point_), .owner = mounted_.owner},
                   {.unmount = kind});
}

Result<void> UnmountSync::wait_for_successor() const {
  const double deadline = monotonic_seconds() + timeout_;
  while (const Result<int> connection = ask_successor(UnmountRequest::sync)) {
    const Result<MountAnswer> refusal = receive_answer(*connection, deadline);
    ::close(*connection);
    if (refusal) return fail(refusal->code, refusal->error);
    if (monotonic_seconds() >= deadline)
      return fail(Errc::timed_out,
                  "the mount's process had died, and its successor still waits for the cluster");
    sleep_seconds(0.02);
  }
  return {};
}

Result<void> UnmountSync::after_unmount() {
  if (!is_accepted_) return {};
  ::shutdown(connection_, SHUT_WR);
  TRY(receive_sync_result());
  // If the process were killed before it has ended its session, other clients would wait for its leases.
  (void)has_input_within(connection_, kExitSeconds);
  return {};
}

void UnmountSync::abandon() {
  const Result<void> requested = request(UnmountRequest::abandon, monotonic_seconds() + kMountProbeSeconds);
  has_died_ = !requested && requested.error().code != Errc::timed_out;
}

void UnmountSync::abandon_successor() {
  for (const double deadline = monotonic_seconds() + kSuccessorSeconds; has_died_; sleep_seconds(0.02)) {
    if (const Result<int> connection = ask_successor(UnmountRequest::abandon)) {
      (void)has_input_within(*connection, kSuccessorSeconds);
      ::close(*connection);
      return;
    }
    if (!has_supervisor(mount_point_) || monotonic_seconds() >= deadline) return;
  }
}

Result<void> UnmountSync::request(UnmountRequest kind, double deadline) {
  if (connection_ >= 0) ::close(std::exchange(connection_, -1));
  is_accepted_ = false;
  // An older release sees a quota query. Without one it would list the whole trash.
  const MountQuestion question{.quota = {.asked = true}, .unmount = kind};
  TRY_ASSIGN(connection_, ask_mount(mounted_, question));
  Result<MountAnswer> reply =
      receive_answer(connection_, std::min(deadline, monotonic_seconds() + kMountProbeSeconds));
  if (!reply && reply.error().code == Errc::timed_out) {
    // A killed process keeps its socket while one of its threads hangs in the kernel.
    if (is_being_killed(peer_of(connection_))) return fail(Errc::connection_lost);
    reply = receive_answer(connection_, deadline);
  }
  if (!reply) return fail(reply.error());
  is_accepted_ = reply->unmount_accepted;
  return {};
}

Result<void> UnmountSync::receive_sync_result() {
  const Result<MountAnswer> reply = receive_answer(connection_, monotonic_seconds() + timeout_);
  if (!reply && reply.error().code == Errc::timed_out) return fail(reply.error());
  has_died_ = !reply;
  if (!reply) return fail(Errc::io_error, "the mount process ended before it had committed them");
  if (reply->code == Errc::access_denied) return fail(reply->code, reply->error);
  if (reply->code != Errc::ok) return fail(Errc::io_error, reply->error);
  return {};
}

// For a mount process of an older release or in another network namespace. An fsync commits all closed files.
Result<void> UnmountSync::sync_through_mount() {
  const bool may_live = may_be_served(mounted_.device);
  const int error = fsync_with_timeout(mount_point_, may_live ? timeout_ : kMountProbeSeconds);
  if (error == ENOTCONN || error == ECONNABORTED) return fail(Errc::connection_lost);
  if (error == ETIMEDOUT)
    return fail(may_live || may_be_served(mounted_.device) ? Errc::timed_out : Errc::connection_lost);
  if (error == 0 || error == ESTALE) return {};  // ESTALE: the volume was deleted
  return fail(Errc::io_error, std::string("fsync: ") + std::strerror(error));
}

}  // namespace claudefs::app
