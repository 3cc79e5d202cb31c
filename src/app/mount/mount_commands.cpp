#include "app/mount/mount_commands.h"

#include <unistd.h>

#include "app/mount/mount_caller.h"
#include "app/mount/mount_page_cache.h"
#include "app/mount/unmount_sync.h"
#include "base/log.h"
#include "client/loans.h"
#include "manage/local/mount_table.h"
#include "meta/squash.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

runtime::Task<Result<MountHandover>> prepare_handover(Mount& mount, std::string metrics) {
  MountHandover out = handover_of(mount, metrics);
  out.birth = mount.client->rpc().birth();
  out.allows_idmap = mount.session->stats().allows_idmap;
  co_await mount.client->files().prepare_handover();
  out.kernel = co_await mount.session->hand_over();
  Result<client::Handover> files = co_await mount.client->files().hand_over().result();
  if (!files) {
    mount.session->take_back();
    co_return fail(std::move(files.error()));
  }
  out.files = std::move(*files);
  co_return out;
}

runtime::Task<void> hand_over(Mount& mount, int connection) {
  const runtime::Instant began = mount.reactor.env().now();
  const std::string metrics = mount.metrics.address();
  Result<MountHandover> handover = co_await prepare_handover(mount, metrics).result();
  const bool ready = handover.has_value();
  Result<void> loss;
  if (!ready && handover.error().code == Errc::io_error) loss = fail(handover.error());
  if (!ready) handover = MountHandover{.refused = handover.error().text};
  if (ready) {  // the other process takes both places
    co_await close_socket(mount);
    co_await mount.metrics.stop();
    mount.recovery->dismiss();
    mount.client->files().offer_session([connection] { return is_taken_now(connection); });
  }
  bool taken = false;
  co_await mount.reactor.env().offload().run([&] {
    const Result<void> sent = send_handover(connection, mount.fuse, *handover);
    if (sent) loss = {};
    taken = ready && sent && is_taken(connection);
  });
  if (taken) {
    mount.client->files().complete_handover();
    say_released(connection);
  }
  ::close(connection);
  if (!taken) {
    log::warn("mount", "the mount stays with this process",
              {log::kv("why", ready ? "the other process did not take it" : handover->refused)});
    keep_unreported(mount, loss);
    mount.hands_over = false;
    if (!ready) co_return;
    mount.client->files().take_back();
    mount.session->take_back();
    (void)co_await mount.metrics.apply(mount.options.metrics).result();
    open_socket(mount);
    start_watchdog(mount);
    co_return;
  }
  log::info("mount", "another process serves the mount now",
            {log::kv("ms", (mount.reactor.env().now() - began) / 1ms)});
  mount.owns_session = false;
  mount.device.clear();
  mount.session->close();
}

search::Task<search::ResultPage> search_for_user(Mount& mount, AskedMount asked) {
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
  if (asked.question.locate)
    out.location = co_await answer_location(
        files, mount.options.failover ? std::nullopt : std::optional(mount.options.spec.id), asked.caller,
        std::move(*asked.question.locate));
  else if (asked.question.search)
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

void refuse_handover(int connection, std::string reason) {
  (void)send_handover(connection, -1, {.refused = std::move(reason)});
  ::close(connection);
}

runtime::Task<void> accept_unmount(Mount& mount, AskedMount asked) {
  if (asked.question.unmount == UnmountRequest::abandon) {
    mount.abandoned = true;
    set_mount_patience(mount, kLastPatience);
  }
  // If this was the last mount point, the connection stays open, so that the command sees this process exit.
  const int until_exit = ::dup(asked.connection);
  const auto sync = [&mount] { return sync_mount(mount); };
  co_await serve_unmount(mount.reactor.env(), sync, &mount.abandoned, asked.connection,
                         [&mount](const Result<void>& synced) { keep_unreported(mount, synced); });
  if (is_mounted(mount)) ::close(until_exit);
}

// The reply is far smaller than the socket's buffer, so this does not block.
void answer_survival(const Mount& mount, int connection) {
  constexpr std::array kNames{"nothing", "changes", "everything"};
  MountRecovery::Status status = recovery_status(mount);
  if (mount.recovery->can_oom_kill_watchdog())
    status.why +=
        fmt::format("{}not an OOM kill: memory.oom.group is set, and the mount lacks CAP_SYS_RESOURCE",
                    status.why.empty() ? "" : "; ");
  const MountAnswer told{
      .survival = MountSurvival{.cluster = mount.options.spec.id,
                                .failover_cluster = mount.options.failover ? mount.options.failover->spec.id
                                                                           : net::ClusterId{},
                                .survives = kNames[std::to_underlying(status.survives)],
                                .why = status.why,
                                .is_restarting = mount.recovery->is_successor() && status.pause == 0ns,
                                .restarts = status.restarts,
                                .pause_ms = static_cast<u64>(status.pause / 1ms)},
      .page_cache = page_cache_status(mount)};
  (void)send_message(connection, wire::encode(told));
  ::close(connection);
}

// A successor that has not reached the cluster yet.
void answer_while_connecting(const AskedMount& asked) {
  if (asked.question.hand_over)
    return refuse_handover(asked.connection,
                           "the mount is recovering from the death of its process: try again");
  ::close(asked.connection);
}

}  // namespace

MountHandover handover_of(const Mount& mount, const std::string& metrics) {
  const MountDaemonOptions& options = mount.options;
  MountHandover out;
  out.cluster_file = options.cluster_file;
  out.seeds = node_addresses(mount);
  out.volume = options.volume;
  out.mount_point = options.mount.mount_point;
  out.metrics = options.metrics;
  out.metrics.address = metrics;
  out.metrics_address = options.metrics.is_guarded() || metrics == "off" ? "" : metrics;
  out.cache_bytes = options.cache_bytes;
  out.dirty_bytes = options.dirty_bytes;
  out.reactors = options.reactors;
  out.pinning = options.pinning;
  out.transport = options.transport;
  out.cache_directory = options.disk_cache.path;
  out.disk_cache_bytes = options.disk_cache.bytes;
  out.passthrough = options.passthrough;
  out.kernel_tls = options.kernel_tls;
  out.squash_root = options.squash_root;
  out.keep_removed = options.keep_removed;
  out.access_times = static_cast<u8>(options.access_times);
  if (options.names) out.names = static_cast<u8>(*options.names);
  out.page_cache = options.page_cache;
  out.valid_ns = static_cast<u64>(options.session.entry_valid.count());
  out.kernel_writeback = options.session.kernel_writeback;
  out.log_file = options.log_file;
  out.log_level = options.log_level;
  out.pid_file = options.pid_file;
  out.tracing = options.tracing;
  out.recovers = options.recovers;
  out.waits_for_users = options.waits_for_users;
  return out;
}

void open_socket(Mount& mount) {
  Mount* at = &mount;
  mount.socket = MountSocket::open(mount.reactor.env().executor(), mount.device, [at](AskedMount asked) {
    const bool unmounts = asked.question.unmount != UnmountRequest::none;
    if (!is_mounted(*at) || ((asked.question.hand_over || unmounts) && !asked.may_take_over))
      ::close(asked.connection);
    else if (asked.question.survival)
      answer_survival(*at, asked.connection);
    else if (!at->session)
      answer_while_connecting(asked);
    else if (unmounts)
      at->unmount_requests.spawn(accept_unmount(*at, std::move(asked)));
    else if (!asked.question.hand_over)
      at->background.spawn(answer_user(*at, std::move(asked)));
    else if (at->session->stats().allows_idmap && !asked.question.supports_idmap)
      refuse_handover(
          asked.connection,
          "this mount allows ID mapping, which the older release cannot serve: unmount, and mount again");
    else if (at->passthrough && !asked.question.supports_passthrough)
      refuse_handover(
          asked.connection,
          "this mount uses passthrough, which the older release cannot serve: unmount, and mount again");
    else if (std::exchange(at->hands_over, true))
      refuse_handover(asked.connection,
                      "another `claudefs mount --replace` is taking this mount: wait for it");
    else
      at->background.spawn(hand_over(*at, asked.connection));
  });
}

runtime::Task<void> close_socket(Mount& mount) {
  co_await mount.reactor.env().offload().run([&mount] { mount.socket.reset(); });
}

}  // namespace claudefs::app
