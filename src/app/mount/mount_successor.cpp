#include "app/mount/mount_successor.h"

#include <unistd.h>

#include "access/fuse/recovery.h"
#include "app/mount/mount_commands.h"
#include "app/mount/restart_report.h"
#include "app/mount/thread_states.h"
#include "app/mount/unmount_sync.h"
#include "base/log.h"
#include "wire/codec.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

void open_successor_socket(Mount& mount) {
  const std::string name = successor_socket_name(mount.options.number, mount.options.mount.mount_point);
  mount.successor_socket =
      MountSocket::open(mount.reactor.env().executor(), name, [at = &mount](AskedMount asked) {
        if (!asked.may_take_over || at->session) return (void)::close(asked.connection);
        at->waiting_commands.push_back(asked.connection);
        if (asked.question.unmount != UnmountRequest::abandon) return;
        at->abandoned = true;
        set_mount_patience(*at, 1s);
      });
}

// As a serving process does, so that an unmount can tell a refusal from an outage. This does not block.
void report_refusal(Mount& mount, const Error& refusal) {
  if (mount.abandoned || !mount.recovery->has_pending_changes()) return;
  if (mount.standby) return;  // the other site may still commit its changes
  for (const int connection : std::exchange(mount.waiting_commands, {})) {
    (void)send_message(connection, wire::encode(MountAnswer{.code = refusal.code, .error = refusal.text}));
    ::close(connection);
  }
}

// Retries until the client has started, or has failed in a way that waiting cannot mend.
runtime::Task<void> reconnect(Mount& mount, client::ClusterMount* client,
                              runtime::Promised<Result<void>>* done, std::string* last_error) {
  runtime::Env& env = mount.reactor.env();
  for (;;) {
    Result<void> started = co_await client->start().result();
    const Errc code = started ? Errc::ok : started.error().code;
    if (code == Errc::access_denied || code == Errc::wrong_version) mount.recovery->note_refusal();
    if (code == Errc::access_denied) report_refusal(mount, started.error());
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

// Most successors connect at once, and then the kernel resends only to their session.
runtime::Task<void> release_killed_until(Mount& mount, runtime::Event* connected) {
  runtime::Env& env = mount.reactor.env();
  if (co_await connected->wait_until(env.now() + 500ms)) co_return;
  if (!is_mounted(mount)) co_return;
  // An older release may serve again, and must find its requests as it has left them.
  if (mount.recovery->life().phase == MountPhase::starting || !access::fuse::resend_requests(mount.fuse))
    co_return;
  std::unique_ptr<runtime::PacketDevice> device = mount.reactor.packet_device(::dup(mount.fuse));
  co_await access::fuse::release_killed_programs(env, std::move(device), is_being_killed, connected);
}

runtime::Task<Result<void>> connect_mounted(Mount& mount) {
  runtime::Event connected(mount.reactor.env().executor());
  runtime::Scope releasing(mount.reactor.env().executor());
  releasing.spawn(release_killed_until(mount, &connected));
  const Result<void> outcome = co_await wait_for_cluster(mount, mount.client.get()).result();
  connected.set();
  co_await releasing.join();
  co_return outcome;
}

// For a mount that cannot continue. Also gives back the locks and leases of its session.
runtime::Task<Result<void>> commit_what_is_left(Mount& mount, client::ClusterMount* client, bool is_connected,
                                                bool has_failed) {
  runtime::Env& env = mount.reactor.env();
  if (!is_connected) co_await wait_for_cluster(mount, client);
  const auto recovered = std::make_shared<runtime::Event>(env.executor());
  runtime::Scope running(env.executor());
  if (client->files().is_recovering())
    running.spawn(runtime::set_after(client->files().recover(), recovered));
  while (client->files().is_recovering()) {
    if (co_await recovered->wait_until(env.now() + kLastPatience)) break;
    if (mount.abandoned || !mount.recovery->has_pending_changes())
      co_return fail(Errc::cancelled, "it was unmounted before the cluster answered");
  }
  co_await sync_until_durable(env, client->files(), &mount.abandoned);
  if (has_failed && !mount.abandoned) {
    const auto reported = std::make_shared<runtime::Event>(env.executor());
    runtime::Scope reporting(env.executor());
    reporting.spawn(runtime::set_after(report_own_restart(mount, client, true), reported));
    (void)co_await reported->wait_until(env.now() + 3s);
  }
  co_return co_await client->stop().result();
}

runtime::Task<Result<void>> end_after_crash(Mount& mount, bool is_connected, bool has_failed) {
  co_await close_socket(mount, mount.socket);  // the next mount may get this number
  mount.recovery->abort_connection();
  if (mount.fuse >= 0) ::close(std::exchange(mount.fuse, -1));
  mount.device.clear();
  std::vector<runtime::Task<Result<void>>> sites;
  const auto is_used = [&](unsigned site) {
    return !mount.recovery->records(site)->found(client::RecordKind::session).empty();
  };
  if (is_connected || is_used(0))
    sites.push_back(commit_what_is_left(mount, mount.client.get(), is_connected, has_failed));
  if (mount.options.failover && is_used(1)) {
    mount.standby = std::make_unique<client::ClusterMount>(mount.reactor.env(), standby_settings_of(mount));
    sites.push_back(commit_what_is_left(mount, mount.standby.get(), false, has_failed));
  }
  for (const Result<void>& done :
       co_await runtime::join_all(mount.reactor.env().executor(), std::move(sites)))
    if (!done && mount.recovery->has_pending_changes()) co_return done;
  if (mount.recovery->has_pending_changes())
    log::info("mount", "the changes of the dead process are durable");
  co_return Result<void>();
}

// After an error of a new executable, the old one takes the mount back.
runtime::Task<Result<bool>> continue_or_end(Mount& mount, Result<void> resumable) {
  const auto& confirm_upgrade = mount.options.confirm_upgrade;
  if (confirm_upgrade) co_await Result<void>(resumable);
  open_successor_socket(mount);
  if (resumable) {
    open_socket(mount);
    co_await connect_mounted(mount);
    Result<void> confirmed;
    if (confirm_upgrade)
      co_await mount.reactor.env().offload().run(
          [&] { confirmed = confirm_upgrade(mount.recovery->life()); });
    co_await std::move(confirmed);
    if (is_mounted(mount) && mount.client->files().is_recovering()) co_return true;
    if (is_mounted(mount)) resumable = fail(Errc::corrupt, "its state is damaged");
  }
  const bool has_failed = !resumable && resumable.error().code != Errc::connection_lost;
  if (has_failed)
    log::error("mount",
               "the mount's process has died, and the mount cannot continue: unmount it, and mount again",
               {log::kv("why", resumable.error().text), log::kv("at", mount.options.mount.mount_point)});
  co_await end_after_crash(mount, mount.fuse >= 0, has_failed);
  co_return false;
}

}  // namespace

runtime::Task<Result<bool>> succeed_dead_process(Mount& mount, Result<void> resumable) {
  Result<bool> serves = co_await continue_or_end(mount, std::move(resumable)).result();
  if (serves.value_or(false)) co_return true;
  if (!serves && mount.recovery->has_pending_changes())
    log::error("mount", "some writes could not be written back",
               {log::kv("error", serves.error().to_string())});
  mount.recovery->abort_connection();
  co_await close_socket(mount, mount.socket);
  co_await close_socket(mount, mount.successor_socket);
  co_return serves;
}

runtime::Task<void> release_waiting_commands(Mount& mount) {
  co_await close_socket(mount, mount.successor_socket);
  for (const int connection : std::exchange(mount.waiting_commands, {})) ::close(connection);
}

runtime::Task<void> report_own_restart(Mount& mount, client::ClusterMount* client, bool has_ended) {
  const MountRecovery::Status status = recovery_status(mount);
  return report_restart(mount.reactor.env(), client->rpc(), client->router(),
                        {settings_of(mount).files.client_name, mount.options.volume, status.restarts,
                         static_cast<u32>(::getpid()), static_cast<u64>(status.pause / 1ms), has_ended});
}

}  // namespace claudefs::app
