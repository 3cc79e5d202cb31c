#include "app/mount/mount_commands.h"

#include <unistd.h>

#include "app/mount/mount_page_cache.h"
#include "app/mount/thread_states.h"
#include "app/mount/unmount_sync.h"
#include "app/mount/upgrade.h"
#include "base/log.h"
#include "client/loans.h"
#include "manage/local/mount_table.h"
#include "meta/squash.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

const Error kNotTaken{Errc::cancelled, "the other process did not take it"};

// Returns the new process's reply.
runtime::Task<Result<Buffer>> offer(Mount& mount, int connection, HandoverAnswer answer) {
  Result<Buffer> reply = fail(kNotTaken);
  co_await mount.reactor.env().offload().run([&] {
    if (send_message(connection, wire::encode(answer))) reply = receive_message(connection);
  });
  co_return reply ? reply : fail(kNotTaken);
}

// Programs pause only after both processes have reached the cluster.
runtime::Task<Result<void>> pause_for_upgrade(Mount& mount, int connection, bool is_trusted) {
  co_await mount.client->router().refresh();
  save_options(mount);
  MountDaemonOptions options = mount.options;
  if (!is_trusted) options.saved_spec.clear();  // it must know the secret, which the records would tell it
  const Buffer secret =
      co_await offer(mount, connection, {{}, wire::encode(options), mount.client->session()});
  if (!is_trusted && secret.text() != secret_of(options.spec))
    co_return fail(Errc::not_permitted,
                   "the cluster file has changed: run this in the mount's PID namespace");
  co_await mount.client->files().prepare_handover();
  co_await mount.session->hand_over();
  Result<void> ready = co_await mount.client->files().prepare_handover().result();
  // The new process confirms that it has started its timer, so it cannot keep the link for ever.
  if (ready && !co_await offer(mount, connection, {}).result()) ready = fail(kNotTaken);
  if (!ready) mount.session->take_back();
  co_return ready;
}

// Returns only if the mount stays with this process.
runtime::Task<Result<void>> leave_mount(Mount& mount, AskedMount asked) {
  runtime::Env& env = mount.reactor.env();
  MountLife& life = mount.recovery->life();
  if (std::ranges::count(asked.question.state_versions, client::kMountStateVersion) == 0)
    co_return fail(Errc::unsupported, "an older release cannot take this mount: unmount, and mount again");
  const bool is_trusted = asked.pid != 0;  // otherwise it is in a PID namespace that this process cannot see
  if (is_trusted && !has_own_capabilities(asked.pid))
    co_return fail(Errc::not_permitted, "this command lacks capabilities that the mount's process has");
  if (mount.sites) co_await mount.session->hand_over();  // it says why it cannot
  if (!mount.recovery->can_restart())
    co_return fail(Errc::unsupported, recovery_status(mount).why + ": unmount, and mount again");
  for (const runtime::Instant until = env.now() + 5s; !life.is_settled() && env.now() < until;)
    co_await env.executor().sleep(10ms);
  if (life.phase != MountPhase::serving)
    co_return fail(Errc::busy, "the mount is being restarted or replaced: try again");
  life.enter(MountPhase::pausing);
  // Whoever has the descriptors decides what the supervisor runs, and with which options.
  bool may_return = false;
  co_await env.offload().run([&] { may_return = is_trusted && mount.recovery->can_start_again(); });
  if (Result<void> paused = co_await pause_for_upgrade(mount, asked.connection, is_trusted).result();
      !paused) {
    life.enter(MountPhase::serving);
    co_return paused;
  }
  // The exit may wait for the next process, which needs both addresses.
  co_await close_socket(mount, mount.socket);
  co_await mount.metrics.stop();
  mount.client->files().commit_records();
  log::info("mount", "another process serves the mount now", {log::kv("may_return", may_return)});
  mount.recovery->leave_to(asked.connection, static_cast<pid_t>(asked.pid), may_return);
}

runtime::Task<void> hand_over(Mount& mount, AskedMount asked) {
  const std::string why = (co_await leave_mount(mount, asked).result()).error().text;
  log::warn("mount", "the mount stays with this process", {log::kv("why", why)});
  (void)send_message(asked.connection,
                     wire::encode(HandoverAnswer{why.empty() ? "the mount cannot pause" : why}));
  ::close(asked.connection);
}

void answer_upgrade(Mount& mount, const AskedMount& asked) {
  const bool can_start =
      *asked.question.upgrade_from == root_directory_id() && has_own_capabilities(asked.pid);
  (void)send_message(asked.connection, wire::encode(MountAnswer()),
                     can_start ? mount.recovery->open_upgrades() : -1);
  ::close(asked.connection);
}

runtime::Task<Result<search::ResultPage>> search_for_user(Mount& mount, AskedMount asked) {
  if (!asked.may_take_over && !admits_others(mount.device))
    co_return fail(Errc::access_denied, "only the user who mounted this may use it");
  search::QueryRequest& request = *asked.question.search;
  request.volume = mount.client->files().volume().id;
  request.caller = asked.caller;
  request.query.gid = asked.question.search_gid;
  if (mount.options.squash_root) meta::squash(request.caller);
  co_return co_await search::fetch_page(mount.client->rpc(), mount.client->router(), std::move(request));
}

runtime::Task<Result<MountAnswer>> answer(Mount& mount, AskedMount asked) {
  runtime::Env& env = mount.reactor.env();
  client::FileSystem& files = mount.client->files();
  MountAnswer out;
  if (asked.question.trace != TraceRequest::none) {
    out.trace = co_await mount.tracer.answer(asked.question.trace, asked.pid, asked.caller.uid);
    files.lending().settle();  // which ends the loans
    co_return out;
  }
  const auto& speaks_for = mount.options.session.speaks_for;
  if (speaks_for && !speaks_for(asked.caller.uid)) asked.caller = {meta::kNobody, meta::kNobody, {}};
  if (asked.question.locate) {
    const auto cluster_id = mount.options.failover ? std::nullopt : std::optional(mount.options.spec.id);
    out.location =
        co_await answer_location(files, cluster_id, asked.caller, std::move(*asked.question.locate));
  } else if (asked.question.search)
    out.search = co_await search_for_user(mount, std::move(asked));
  else if (asked.question.quota.asked)
    out.quota = co_await answer_quota(env, files, asked.caller, std::move(asked.question.quota));
  else if (!asked.question.flash.paths.empty())
    out.flash = co_await answer_flash(env, files, asked.caller, std::move(asked.question.flash));
  else if (asked.question.empty_trash)
    out.trash =
        co_await empty_trash(env, files, mount.client->router(), asked.caller, *asked.question.empty_trash);
  else
    out.trash =
        co_await answer_trash(files, mount.client->router(), asked.caller, std::move(asked.question.trash));
  co_return out;
}

// For a user of this machine who may not read the cluster file.
runtime::Task<void> answer_user(Mount& mount, AskedMount asked) {
  const Result<MountAnswer> done = co_await answer(mount, asked).result();
  const MountAnswer told = done ? *done : MountAnswer{done.error().code, done.error().text, {}, {}, {}};
  co_await mount.reactor.env().offload().run([&] {
    (void)send_message(asked.connection, wire::encode(told));
    ::close(asked.connection);
  });
}

runtime::Task<void> accept_unmount(Mount& mount, AskedMount asked) {
  if (asked.question.unmount == UnmountRequest::abandon) {
    mount.abandoned = true;
    set_mount_patience(mount, kLastPatience);
  }
  // The replies are far smaller than the socket's buffer, so this does not block.
  const auto report = [&](const Result<void>& synced) {
    MountAnswer reply{.unmount_accepted = true};
    if (!synced) {
      log::error("mount", "some writes could not be written back",
                 {log::kv("error", synced.error().to_string())});
      reply.code = synced.error().code;
      reply.error = synced.error().text;
    }
    const bool sent = send_message(asked.connection, wire::encode(reply)).has_value();
    if (!sent) keep_unreported(mount, synced);  // the command may have timed out, and its next run must fail
    return sent;
  };
  report({});
  if (report(co_await sync_mount(mount).result())) {
    while (!mount.abandoned && !has_input_within(asked.connection, 0))
      co_await mount.reactor.env().executor().sleep(5ms);
    if (!mount.abandoned) report(co_await sync_mount(mount).result());
  }
  // If this was the last mount point, the connection stays open, so that the command sees this process exit.
  if (is_mounted(mount)) ::close(asked.connection);
}

// The reply is far smaller than the socket's buffer, so this does not block.
void answer_survival(const Mount& mount, int connection) {
  constexpr std::array kNames{"nothing", "changes", "everything"};
  MountRecovery::Status status = recovery_status(mount);
  if (mount.recovery->can_oom_kill_supervisor())
    status.why +=
        fmt::format("{}not an OOM kill: memory.oom.group is set, and the mount lacks CAP_SYS_RESOURCE",
                    status.why.empty() ? "" : "; ");
  const MountAnswer told{
      .survival = MountSurvival{.cluster = mount.options.spec.id,
                                .failover_cluster = mount.options.failover ? mount.options.failover->spec.id
                                                                           : net::ClusterId{},
                                .survives = kNames[std::to_underlying(status.survives)],
                                .why = status.why,
                                .is_restarting = status.last_signal != 0 && status.pause == 0ns,
                                .restarts = status.restarts,
                                .pause_ms = static_cast<u64>(status.pause / 1ms)},
      .page_cache = page_cache_status(mount)};
  (void)send_message(connection, wire::encode(told));
  ::close(connection);
}

}  // namespace

void open_socket(Mount& mount) {
  mount.socket =
      MountSocket::open(mount.reactor.env().executor(), mount.device, [at = &mount](AskedMount asked) {
        const MountQuestion& question = asked.question;
        const bool unmounts = question.unmount != UnmountRequest::none;
        if (!is_mounted(*at) ||
            ((question.hand_over || question.upgrade_from || unmounts) && !asked.may_take_over))
          return (void)::close(asked.connection);
        if (question.upgrade_from)
          answer_upgrade(*at, asked);
        else if (question.survival)
          answer_survival(*at, asked.connection);
        else if (question.hand_over && !unmounts)
          at->background.spawn(hand_over(*at, std::move(asked)));
        else if (!at->session)  // a successor that has not reached the cluster yet
          ::close(asked.connection);
        else if (unmounts)
          at->unmount_requests.spawn(accept_unmount(*at, std::move(asked)));
        else
          at->background.spawn(answer_user(*at, std::move(asked)));
      });
}

runtime::Task<void> close_socket(Mount& mount, std::unique_ptr<MountSocket>& socket) {
  co_await mount.reactor.env().offload().run([&socket] { socket.reset(); });
}

}  // namespace claudefs::app
