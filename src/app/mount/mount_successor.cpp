#include "app/mount/mount_successor.h"

#include <unistd.h>

#include "app/mount/mount_commands.h"
#include "app/mount/restart_report.h"
#include "app/mount/unmount_sync.h"
#include "base/log.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

void open_successor_socket(Mount& mount) {
  const std::string name =
      successor_socket_name(mount.options.taken->number, mount.options.mount.mount_point);
  mount.successor_socket =
      MountSocket::open(mount.reactor.env().executor(), name, [at = &mount](AskedMount asked) {
        if (!asked.may_take_over || at->session) return (void)::close(asked.connection);
        at->waiting_commands.push_back(asked.connection);
        if (asked.question.unmount != UnmountRequest::abandon) return;
        at->abandoned = true;
        set_mount_patience(*at, 1s);
      });
}

runtime::Task<void> close_successor_socket(Mount& mount) {
  co_await mount.reactor.env().offload().run([&mount] { mount.successor_socket.reset(); });
}

runtime::Task<void> report_own_restart(Mount& mount, client::ClusterMount* client, bool has_ended) {
  const MountRecovery::Status status = recovery_status(mount);
  return report_restart(mount.reactor.env(), client->rpc(), client->router(),
                        {settings_of(mount).files.client_name, mount.options.volume, status.restarts,
                         static_cast<u32>(::getpid()), static_cast<u64>(status.pause / 1ms), has_ended});
}

// Retries until the client has started, or has failed in a way that waiting cannot mend.
runtime::Task<void> reconnect(Mount& mount, client::ClusterMount* client,
                              runtime::Promised<Result<void>>* done, std::string* last_error) {
  runtime::Env& env = mount.reactor.env();
  for (;;) {
    Result<void> started = co_await client->start().result();
    const Errc code = started ? Errc::ok : started.error().code;
    if (code == Errc::access_denied || code == Errc::wrong_version) mount.recovery->note_refusal();
    if (started || code == Errc::wrong_cluster || code == Errc::not_found || code == Errc::stale) {
      done->set(std::move(started));
      co_return;
    }
    *last_error = started.error().to_string();
    co_await env.executor().sleep(200ms);
  }
}

// Errors: cancelled (nothing is left to do, or the user has given up), and those of reconnect().
runtime::Task<Result<void>> wait_for_cluster(Mount& mount, client::ClusterMount* client) {
  runtime::Env& env = mount.reactor.env();
  runtime::Promised<Result<void>> done(env.executor());
  std::string last_error = "no answer yet";
  runtime::Scope connecting(env.executor());
  connecting.spawn(reconnect(mount, client, &done, &last_error));
  for (unsigned round = 1;; ++round) {
    if (std::optional<Result<void>> outcome = co_await done.wait_until(env.now() + 250ms)) co_return *outcome;
    mount.recovery->note_progress();  // whatever kills this process now is not its own work
    if (mount.abandoned || (!is_mounted(mount) && !mount.recovery->has_pending_changes()))
      co_return fail(Errc::cancelled, "it was unmounted before the cluster answered");
    if (round % 240 == 12)
      log::warn("mount", "the mount's process had died, and this one waits for the cluster",
                {log::kv("pid", ::getpid()), log::kv("at", mount.options.mount.mount_point),
                 log::kv("error", last_error)});
  }
}

runtime::Task<void> recover_without_kernel(client::ClusterMount* client, runtime::Event* done) {
  if (client->files().is_recovering()) co_await client->files().recover();
  done->set();
}

runtime::Task<void> report_end(Mount& mount, client::ClusterMount* client, runtime::Event* done) {
  co_await report_own_restart(mount, client, true);
  done->set();
}

// For a mount that cannot continue. Also gives back the locks and leases of its session.
runtime::Task<Result<void>> commit_what_is_left(Mount& mount, client::ClusterMount* client,
                                                bool is_connected) {
  runtime::Env& env = mount.reactor.env();
  if (!is_connected) co_await wait_for_cluster(mount, client);
  runtime::Event recovered(env.executor());
  runtime::Scope recovering(env.executor());
  recovering.spawn(recover_without_kernel(client, &recovered));
  while (!co_await recovered.wait_until(env.now() + kLastPatience))
    if (mount.abandoned || !mount.recovery->has_pending_changes())
      co_return fail(Errc::cancelled, "it was unmounted before the cluster answered");
  co_await sync_until_durable(env, client->files(), &mount.abandoned);
  if (mount.has_failed && !mount.abandoned) {
    runtime::Event reported(env.executor());
    runtime::Scope reporting(env.executor());
    reporting.spawn(report_end(mount, client, &reported));
    (void)co_await reported.wait_until(env.now() + 3s);
  }
  co_return co_await client->stop().result();
}

runtime::Task<Result<void>> end_after_crash(Mount& mount, bool is_connected) {
  mount.recovery->abort_connection();
  if (const int device = mount.options.taken->device; device >= 0) ::close(device);
  if (mount.fuse >= 0) ::close(std::exchange(mount.fuse, -1));
  mount.device.clear();
  std::vector<runtime::Task<Result<void>>> sites;
  const auto is_used = [&](unsigned site) {
    return !mount.recovery->records(site)->found(client::RecordKind::session).empty();
  };
  if (is_connected || is_used(0))
    sites.push_back(commit_what_is_left(mount, mount.client.get(), is_connected));
  if (mount.options.failover && is_used(1)) {
    mount.standby = std::make_unique<client::ClusterMount>(mount.reactor.env(), standby_settings_of(mount));
    sites.push_back(commit_what_is_left(mount, mount.standby.get(), false));
  }
  for (const Result<void>& done :
       co_await runtime::join_all(mount.reactor.env().executor(), std::move(sites)))
    if (!done && mount.recovery->has_pending_changes()) co_return done;
  if (mount.recovery->has_pending_changes())
    log::info("mount", "the changes of the dead process are durable");
  co_return Result<void>();
}

runtime::Task<Result<bool>> continue_or_end(Mount& mount) {
  const TakenMount& taken = *mount.options.taken;
  open_successor_socket(mount);
  if (taken.device >= 0) {
    mount.device = taken.number;
    mount.fuse = ::dup(taken.device);
    open_socket(mount);
    co_await wait_for_cluster(mount, mount.client.get());
    if (is_mounted(mount) && mount.client->files().is_recovering()) co_return true;
    if (is_mounted(mount)) log::error("mount", "the state of the dead process is damaged: the mount ends");
  }
  mount.has_failed = taken.device >= 0 ? is_mounted(mount) : !mount.recovery->was_unmounted();
  co_await close_socket(mount);  // the next mount may get this number
  co_await end_after_crash(mount, taken.device >= 0);
  co_return false;
}

}  // namespace

runtime::Task<Result<bool>> succeed_dead_process(Mount& mount) {
  Result<bool> serves = co_await continue_or_end(mount).result();
  if (serves.value_or(false)) co_return true;
  if (!serves && mount.recovery->has_pending_changes())
    log::error("mount", "some writes could not be written back",
               {log::kv("error", serves.error().to_string())});
  mount.recovery->abort_connection();
  co_await close_socket(mount);
  co_await close_successor_socket(mount);
  co_return serves;
}

runtime::Task<void> release_waiting_commands(Mount& mount) {
  co_await close_successor_socket(mount);
  for (const int connection : std::exchange(mount.waiting_commands, {})) ::close(connection);
}

runtime::Task<void> report_when_served(Mount& mount) {
  while (recovery_status(mount).pause == 0ns) co_await mount.reactor.env().executor().sleep(100ms);
  co_await report_own_restart(mount, mount.client.get(), false);
}

}  // namespace claudefs::app
