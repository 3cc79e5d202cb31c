#include "app/mount/upgrade.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "app/manage.h"
#include "app/mount/mount_paths.h"
#include "app/mount/unmount_sync.h"
#include "manage/core/cluster_access.h"
#include "meta/operations.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

// A process cannot serve the mount from which it reads its own code.
Result<int> executable_outside(const access::fuse::Mounted& mounted) {
  const int program = ::open("/proc/self/exe", O_PATH | O_CLOEXEC);
  if (program < 0) return fail_errno(errno, "open /proc/self/exe");
  if (!lies_on(program, mounted.device)) return program;
  ::close(program);
  const int file = ::open("/proc/self/exe", O_RDONLY | O_CLOEXEC),
            copy = ::memfd_create("claudefs", MFD_CLOEXEC);
  ssize_t copied = 0;
  while ((copied = ::sendfile(copy, file, nullptr, 1 << 30)) > 0) {
  }
  const int error = errno;
  ::close(file);
  if (copied < 0 || ::fchmod(copy, 0500) != 0)
    return fail_errno(error, "copy this executable out of the mount");
  return copy;
}

Result<Buffer> receive_from_old_process(int connection, unsigned timeout_seconds, int* descriptor) {
  if (timeout_seconds != 0 && !has_input_within(connection, timeout_seconds))
    return fail(
        Errc::timed_out,
        fmt::format("the mount's process has not committed its changes within {} s, and keeps the mount: "
                    "see `claudefs status`, or give a longer --timeout",
                    timeout_seconds));
  return receive_message(connection, descriptor);
}

Result<HandoverAnswer> accepted(const Buffer& body) {
  TRY_ASSIGN(HandoverAnswer answer, wire::decode<HandoverAnswer>(body));
  if (!answer.refusal.empty()) return fail(Errc::busy, answer.refusal);
  return answer;
}

bool is_library_path(const std::string& variable) { return variable.starts_with("LD_LIBRARY_PATH="); }

void start_new_process(int command, const std::string& mount_point, std::vector<std::string> environment) {
  HeldDescriptors held;
  held[kHeldLink] = held[kHeldStandardError] = command;  // the dynamic linker may have something to say
  const Result<Buffer> libraries = receive_message(command, &held[kHeldProgram]);
  if (!libraries) return;
  if (!libraries->empty()) {
    std::erase_if(environment, is_library_path);
    environment.emplace_back(libraries->text());
  }
  const Result<pid_t> started = launch(held, {"claudefs", "mount", "--take-over", mount_point}, environment);
  if (!started) (void)::send(command, started.error().text.data(), started.error().text.size(), MSG_NOSIGNAL);
  ::close(held[kHeldProgram]);
}

}  // namespace

std::string root_directory_id() {
  struct stat root{};
  (void)::stat("/", &root);
  return fmt::format("{}:{}", root.st_dev, root.st_ino);
}

Result<RequestedUpgrade> request_upgrade(const access::fuse::Mounted& mounted, const std::string& mount_point,
                                         unsigned timeout_seconds, const Buffer& options) {
  TRY_ASSIGN(const int program, executable_outside(mounted));
  // An older release sees one of the two queries. Without them it would list the whole trash.
  TRY_ASSIGN(
      const int connection,
      ask_mount(mounted, {.quota = {.asked = true}, .survival = true, .upgrade_from = root_directory_id()}));
  int upgrades = -1;  // none comes from a mount of an older release or of another container
  TRY_ASSIGN(const Buffer body, receive_from_old_process(connection, timeout_seconds, &upgrades));
  const Result<MountAnswer> answer = wire::decode<MountAnswer>(body);
  const bool is_older = !answer || answer->code != Errc::ok || !answer->quota.empty() || answer->survival;
  const auto environment = launch_environment(mount_point, [&](std::string_view directory) {
    return directory.starts_with('/') && !leads_into(mount_point, std::string(directory));
  });
  const auto libraries = std::ranges::find_if(environment, is_library_path);
  int ends[2];
  if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) return fail_errno(errno, "socketpair");
  // Both are in the socket before the supervisor gets it, so that it never waits for this process.
  TRY(send_message(ends[0], libraries == environment.end() ? Buffer() : Buffer::copy_of(as_bytes(*libraries)),
                   program));
  TRY(send_message(ends[0], options));
  if (upgrades >= 0)
    TRY(send_message(upgrades, {}, ends[1]));
  else
    start_new_process(ends[1], mount_point, environment);
  for (const int descriptor : {program, connection, upgrades, ends[1]}) ::close(descriptor);
  return RequestedUpgrade{ends[0], is_older};
}

void accept_upgrade(const HeldDescriptors& held, const std::string& mount_point,
                    const std::vector<std::string>& environment) {
  int command = -1;
  if (receive_message(held[kHeldUpgradesIn], &command)) start_new_process(command, mount_point, environment);
  ::close(command);
}

// The query has no effect. It bears the session, because the rights of a new certificate may not cover that.
runtime::Task<Result<void>> ask_shards(runtime::Env& env, MountDaemonOptions options, SessionId session,
                                       std::set<ShardId> shards, runtime::Duration patience) {
  const ClusterClient cluster = connect_cluster(env, options.spec, options.seeds, patience);
  Result<void> outcome = co_await cluster.router->refresh().result();
  for (auto shard = shards.begin(); outcome && shard != shards.end(); ++shard) {
    const meta::GetAttributes query(InodeId::make({}, *shard, 0));
    const auto reply =
        co_await cluster.router->call_for_leases(*shard, query.kKind, {session, 0, 0}, wire::encode(query))
            .result();
    if (!reply) outcome = fail(reply.error());
  }
  co_await cluster.rpc->stop();
  co_return outcome;
}

Result<void> try_cluster(const MountDaemonOptions& options, SessionId session, std::set<ShardId> shards) {
  shards.insert(ShardId{0});
  const auto ask = [&](runtime::Reactor& reactor) {
    return ask_shards(reactor.env(), options, session, shards, std::chrono::seconds(5));
  };
  return run_on_reactor(ask, {.reactors = 1});
}

Result<TakenMount> ask_for_mount(const access::fuse::Mounted& mounted, unsigned timeout_seconds,
                                 const OptionsFromSaved& options_from) {
  TRY_ASSIGN(const int connection, ask_mount(mounted, {.hand_over = true,
                                                       .supports_idmap = true,
                                                       .supports_passthrough = true,
                                                       .state_versions = {client::kMountStateVersion}}));
  int device = -1;
  TRY_ASSIGN(const Buffer body, receive_from_old_process(connection, timeout_seconds, &device));
  if (device < 0) {
    TRY_ASSIGN(const HandoverAnswer offer, accepted(body));
    TRY_ASSIGN(const MountDaemonOptions options, options_from(offer.options));
    TRY(try_cluster(options, offer.session, {}));
    TRY(send_message(connection, Buffer::copy_of(as_bytes(secret_of(options.spec)))));
    TRY_ASSIGN(const Buffer paused, receive_from_old_process(connection, timeout_seconds, nullptr));
    TRY(accepted(paused));
  }
  // Programs wait now. The kernel's timer also ends a process that hangs or is stopped. It must do
  // so before the silent session can be fenced, unless an older release still keeps that alive.
  sigevent expiry{.sigev_signo = SIGKILL, .sigev_notify = SIGEV_SIGNAL};
  const itimerspec limit{.it_value = {.tv_sec = device >= 0 ? 20 : 5}};
  timer_t timer{};
  if (::timer_create(CLOCK_MONOTONIC, &expiry, &timer) != 0 ||
      ::timer_settime(timer, 0, &limit, nullptr) != 0)
    return fail_errno(errno, "start a timer");
  TakenMount out;
  if (device >= 0) {
    TRY_ASSIGN(out, take_older_mount(connection, body, device, mounted.device, options_from));
  } else {
    TRY(send_message(connection, {}));
    for (int& descriptor : out.held) TRY(receive_message(connection, &descriptor));
    ::close(connection);
  }
  return TakenMount{out.held, [timer, confirm = out.confirm](MountLife& life) {
                      ::timer_delete(timer);
                      return confirm(life);
                    }};
}

}  // namespace claudefs::app
