// `claudefs umount MNT`: also behind umount(8) and systemd (as umount.fuse.claudefs).
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>

#include <cerrno>
#include <cstdio>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "access/fuse/mount.h"
#include "app/cli.h"
#include "app/mount/mount_users.h"
#include "app/mount/unmount_sync.h"
#include "app/process/process.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct UmountFlags {
  std::string where;
  bool lazy = false;
  bool force = false;
  bool detailed_status = false;
  unsigned timeout_seconds = 60;  // less than the 90 s that systemd gives a stop by default
  // Flags that umount(8) passes to its helpers.
  bool read_only = false;
  bool verbose = false;
  std::string mount_namespace;
  std::string type;
};

constexpr std::size_t kUsersShown = 5;
// A program that has just ended may still hold the mount for a moment.
constexpr int kTries = 10;
constexpr double kBetweenTries = 0.05;

std::string busy_text(const std::string& where) {
  std::vector<std::string> users = users_of_mount(where);
  const std::size_t more = users.size() - std::min(users.size(), kUsersShown);
  users.resize(users.size() - more);
  if (more != 0) users.push_back(fmt::format("{} more", more));
  return fmt::format("'{}' is in use{}{}; end that first, or detach it now with --lazy", where,
                     users.empty() ? "" : " by ", fmt::join(users, ", "));
}

Result<void> unmount_when_idle(const std::string& where) {
  Result<void> done;
  for (int tried = 0; tried < kTries; ++tried) {
    done = access::fuse::unmount_idle(where);
    if (done || done.error().code != Errc::busy) return done;
    sleep_seconds(kBetweenTries);
  }
  return fail(Errc::busy, busy_text(where));
}

Result<void> unmount_durably(const std::string& where, UnmountSync& sync, unsigned timeout_seconds,
                             int* status) {
  const auto timed_out = [&](std::string_view state, std::string_view advice) {
    return fail(Errc::timed_out,
                fmt::format("'{}' {}: its writes are not durable after {} s; see `claudefs status`, {}",
                            where, state, timeout_seconds, advice));
  };
  Result<void> synced = sync.before_unmount();
  if (!synced && synced.error().code == Errc::timed_out)
    return timed_out("is still mounted", "and try again, or discard them with --force");
  if (!synced && synced.error().code == Errc::access_denied) {
    // Nodes of all releases say so in these words, and have no error code for it.
    if (synced.error().text.contains("was revoked")) *status = kRevoked;
    return fail(
        Errc::access_denied,
        fmt::format("'{}' is still mounted: the cluster refuses its writes ({}); --force discards them",
                    where, synced.error().text));
  }
  if (!synced && synced.error().code == Errc::connection_lost) {
    *status = kMayBeLost;
    fmt::print(stderr, "warning: the process of '{}' had died; writes that were not synced may be lost\n",
               where);
    return access::fuse::unmount_by_force(where);  // a normal unmount could wait for ever
  }
  const Result<void> unmounted = unmount_when_idle(where);
  if (synced && !unmounted) return fail(unmounted.error());
  if (synced) synced = sync.after_unmount();
  if (synced) return {};
  if (synced.error().code == Errc::timed_out)
    return timed_out("is unmounted", "and leave its process running until it exits");
  *status = kMayBeLost;
  return fail(Errc::io_error,
              fmt::format("writes to '{}' may be lost: {}; {}", where, synced.error().text,
                          unmounted ? "it is unmounted; see the mount's log" : unmounted.error().text));
}

Result<void> enter_mount_namespace(const std::string& path) {
  const int target = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (target < 0 || ::unshare(CLONE_FS) != 0 || ::setns(target, CLONE_NEWNS) != 0)
    return fail_errno(errno, "-N " + path);
  return {};
}

Result<void> run(const UmountFlags& options, int* status) {
  const std::string where = absolute_path(options.where);
  if (!options.mount_namespace.empty()) TRY(enter_mount_namespace(options.mount_namespace));
  TRY_ASSIGN(const access::fuse::Mounted mounted, access::fuse::find_mount(where));
  if (options.verbose) fmt::print("unmounting {}\n", where);
  UnmountSync sync(where, mounted, options.timeout_seconds);
  if (options.force) {
    fmt::print(stderr, "warning: writes to '{}' that are not durable yet may be lost\n", where);
    sync.abandon();
    TRY(access::fuse::unmount_by_force(where));
    sync.abandon_successor();
    *status = kMayBeLost;
    return {};
  }
  if (options.lazy)
    return may_be_served(mounted.device) ? access::fuse::unmount(where)
                                         : access::fuse::unmount_by_force(where);
  Result<void> done = unmount_durably(where, sync, options.timeout_seconds, status);
  if (done || done.error().code != Errc::busy || !options.read_only) return done;
  fmt::print(stderr, "warning: '{}' is in use; remounting it read-only\n", where);
  return access::fuse::remount(where, mounted.flags | MS_RDONLY);
}

}  // namespace

void add_umount(Cli& cli) {
  auto options = std::make_shared<UmountFlags>();
  CLI::App* command =
      add_command(cli, "umount", "commit all writes and unmount; also removes a dead mount", [options, &cli] {
        Result<void> done = run(*options, &cli.exit_code);
        if (!options->detailed_status) cli.exit_code = 0;
        if (done || cli.exit_code == 0) return done;
        fmt::print(stderr, "claudefs: {}\n", done.error().text);
        return Result<void>();
      });
  command->add_option("mountpoint", options->where, "where it is mounted")->required();
  command->add_flag("--lazy,-l", options->lazy,
                    "detach it at once, even if it is in use; writes are committed in the background");
  command->add_flag("--force,-f", options->force,
                    "end what waits for an answer with an error; what is not written back yet is lost");
  command
      ->add_option("--timeout", options->timeout_seconds,
                   "seconds to wait for writes to become durable; 0: no limit")
      ->capture_default_str();
  command
      ->add_flag("--detailed-status", options->detailed_status,
                 "exit with 3 if writes may be lost, and with 4 if the mount's certificate was revoked")
      ->excludes("--lazy");
  command->add_flag("--read-only,-r", options->read_only, "if it is in use, remount it read-only");
  command->add_flag("--verbose,-v", options->verbose, "print what is unmounted");
  command->add_flag("--no-mtab,-n")->description("accepted for umount(8); there is no mtab to write");
  command->add_option("--namespace,-N", options->mount_namespace,
                      "unmount in another mount namespace: a file such as /proc/PID/ns/mnt");
  command->add_option("--types,-t", options->type, "accepted for umount(8), and ignored");
}

}  // namespace claudefs::app
