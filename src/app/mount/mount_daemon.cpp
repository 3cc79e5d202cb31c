#include "app/mount/mount_daemon.h"

#include <poll.h>
#include <unistd.h>

#include <csignal>

#include <fmt/format.h>

#include "admin/activity.h"
#include "app/mount/client_metrics.h"
#include "app/mount/kernel_readahead.h"
#include "app/mount/mount_budgets.h"
#include "app/mount/mount_caller.h"
#include "app/mount/mount_failover.h"
#include "app/mount/mount_tracer.h"
#include "app/mount/mount_watchdog.h"
#include "app/mount/passthrough_directory.h"
#include "app/mount/restart_report.h"
#include "app/mount/thread_states.h"
#include "app/mount/unmount_sync.h"
#include "app/process/metrics_page.h"
#include "app/process/process.h"
#include "app/process/signals.h"
#include "app/process/transport.h"
#include "app/server/server_budgets.h"
#include "base/log.h"
#include "client/cluster_mount.h"
#include "client/loans.h"
#include "data/disk_cache.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/local/mount_socket.h"
#include "manage/local/mount_table.h"
#include "meta/squash.h"
#include "runtime/isolated_file.h"

namespace claudefs::app {
namespace {
using namespace std::chrono_literals;

struct Mount;
MetricsPage::Parts metrics_parts(Mount& mount);

// Members are in the order of their construction.
struct Mount {
  runtime::Reactor& reactor;
  MountDaemonOptions options;
  std::shared_ptr<MountRecovery> recovery =
      options.recovery
          ? options.recovery
          : MountRecovery::create(options.recovers ? "" : "the mount has the option recovery=off");
  MountTracer tracer{reactor.env()};
  std::unique_ptr<data::DiskCache> disk_cache;
  std::unique_ptr<objects::SignedGets> signed_gets;
  std::unique_ptr<client::ClusterMount> client;
  std::unique_ptr<client::ClusterMount> standby;  // with --failover; a move swaps it with `client`
  std::optional<SiteMonitor> sites;
  admin::ActivityMeter activity;
  std::optional<PassthroughDirectory> passthrough;
  std::unique_ptr<access::fuse::FuseSession> session;
  access::fuse::FailoverSession* failover = nullptr;  // `session`, with --failover
  MetricsPage metrics;
  // The kernel's number of the file system that this process serves; empty before and after that. The kernel
  // reuses the number for the next mount as soon as this one is gone.
  std::string device;
  int fuse = -1;  // another descriptor of the same /dev/fuse, to hand over
  bool owns_session =
      !options.taken || options.recovery;  // else another process does, and this one must not end it
  bool hands_over = false;
  bool has_failed = false;  // a successor has ended a mount that was still mounted
  bool abandoned = false;   // by `umount --force`: writes that cannot be committed are dropped
  std::unique_ptr<MountSocket> socket;
  std::unique_ptr<MountSocket> successor_socket;  // see successor_socket_name()
  std::vector<int> waiting_commands;              // its connections
  runtime::Promised<Result<void>> started;
  runtime::Scope background;
  std::optional<runtime::Scope> activity_reports;
  // The loop must go on until it has ended: see detach().
  runtime::Scope unmounting;
  runtime::Scope unmount_requests;

  Mount(runtime::Reactor& r, MountDaemonOptions o)
      : reactor(r),
        options(std::move(o)),
        metrics(metrics_parts(*this)),
        started(r.env().executor()),
        background(r.env().executor()),
        unmounting(r.env().executor()),
        unmount_requests(r.env().executor()) {}
};

// A program that runs for days must not fail because the cluster was away for an hour, so operations wait
// until somebody interrupts them.
constexpr runtime::Duration kForever = std::chrono::hours(24 * 365);
// Once all writes are durable or abandoned, operations of an ending mount wait only this long.
constexpr runtime::Duration kLastPatience = std::chrono::seconds(10);

client::ClusterMount::Settings settings_of(const Mount& mount) {
  const MountDaemonOptions& options = mount.options;
  client::ClusterMount::Settings out;
  out.identity = identity_of(options.spec, NodeId{});
  out.seeds = options.seeds;
  out.connect_within = options.connect_within;
  out.patience = kForever;
  out.chunks.cache_bytes = options.cache_bytes;
  const MountBudget budget = mount_budget(probe_hardware());
  out.chunks.pieces_bytes = budget.map_bytes;
  out.files.held_names_bytes = budget.names_bytes;
  out.chunks.disk = mount.disk_cache.get();
  out.chunks.signed_gets = mount.signed_gets.get();
  out.files.dirty_bytes_total = options.dirty_bytes;
  out.files.client_name = fmt::format("{}:{}", host_name(), options.mount.mount_point);
  out.files.volume = options.volume;
  out.files.squash_root = options.squash_root;
  out.files.keep_removed = options.keep_removed;
  out.files.access_times = options.access_times;
  out.files.names = options.names;
  out.files.records = mount.recovery->records(0);
  if (options.taken) out.session_birth = options.taken->handover.birth;
  if (options.taken && !options.recovery) out.goes_on = options.taken->handover.files;
  return out;
}

void renew_certificate(Mount& mount, const std::string& cluster_file, client::ClusterMount* client) {
  mount.background.spawn(
      keep_certificate(mount.reactor.env(), cluster_file,
                       [client](const net::Credentials& renewed) { return client->renew(renewed); }));
}

client::ClusterMount::Settings standby_settings_of(const Mount& mount) {
  const FailoverOptions& failover = *mount.options.failover;
  client::ClusterMount::Settings settings = settings_of(mount);
  settings.identity = identity_of(failover.spec, NodeId{});
  settings.seeds = addresses_of(failover.spec);
  settings.chunks.disk = nullptr;  // its chunks are encrypted with the first site's keys
  settings.files.records = mount.recovery->records(1);
  settings.session_birth = net::Birth::none;
  return settings;
}

void add_standby(Mount& mount) {
  const FailoverOptions& failover = *mount.options.failover;
  mount.standby = std::make_unique<client::ClusterMount>(mount.reactor.env(), standby_settings_of(mount));
  if (failover.spec.enrolled) renew_certificate(mount, failover.cluster_file, mount.standby.get());
  const SiteMonitor::Site first{.client = mount.client.get(), .cluster_file = mount.options.cluster_file};
  const SiteMonitor::Site second{.client = mount.standby.get(), .cluster_file = failover.cluster_file};
  mount.sites.emplace(mount.reactor.env(), std::array{first, second}, failover.after_seconds);
}

void set_mount_patience(Mount& mount, runtime::Duration patience) {
  mount.client->set_patience(patience);
  if (mount.standby) mount.standby->set_patience(patience);
}

// Includes the changes that wait for a site which the mount has left.
// The next unmount or handover reports it.
void keep_unreported(Mount& mount, const Result<void>& synced) {
  if (!synced && synced.error().code != Errc::access_denied)
    mount.client->files().keep_unreported(synced.error());
}

runtime::Task<Result<void>> sync_mount(Mount& mount) {
  runtime::Env& env = mount.reactor.env();
  const client::ClusterMount* first = mount.client.get();
  Result<void> synced = co_await sync_until_durable(env, mount.client->files(), &mount.abandoned).result();
  if (!mount.sites || !mount.sites->standby().was_used) co_return synced;
  if (!mount.sites->standby_has_changes() && !mount.sites->standby_answers() && first == mount.client.get())
    co_return synced;
  client::ClusterMount& other = first == mount.client.get() ? *mount.standby : *mount.client;
  if (mount.sites->standby_has_changes())
    log::warn("failover",
              "the unmount waits for the previous site; `claudefs umount --force` discards its changes");
  co_await sync_until_durable(env, other.files(), &mount.abandoned);
  co_return synced;
}

// Unmounts only this process's own mount, because somebody may have unmounted it and mounted again at the
// same place. The kernel may wait meanwhile until this loop has taken what is on its way to it.
runtime::Task<Result<void>> detach(Mount& mount) {
  Result<void> gone;
  const access::fuse::MountOptions& at = mount.options.mount;
  co_await mount.reactor.env().offload().run([&gone, &at, device = mount.device] {
    gone = access::fuse::unmount_only(at.mount_point, device, at.mount_namespace);
  });
  co_return gone;
}

// A lazy unmount waits for open files. After a request to stop, it waits at most this long.
runtime::Task<void> close_after(Mount& mount, runtime::Duration time) {
  co_await mount.reactor.env().executor().sleep(time);
  if (mount.session)
    mount.session->close();
  else
    mount.recovery->abort_connection();
}

runtime::Task<void> detach_and_close(Mount& mount, bool waits_for_users) {
  const Result<void> gone = co_await detach(mount).result();
  if (gone || gone.error().code == Errc::not_found) {  // the session ends when the kernel releases the mount
    if (!waits_for_users) mount.background.spawn(close_after(mount, 10s));
    co_return;
  }
  log::warn("mount", "unmount failed", {log::kv("error", gone.error().text)});
  mount.background.spawn(close_after(mount, 0s));
}

// Can be called at any time: before the cluster is found, while files are served, and while the last writes
// are sent.
void request_stop(Mount& mount, int signal) {
  log::info("mount", "unmounting", {log::kv("signal", signal)});
  if (!mount.options.recovery)
    mount.started.set(fail(Errc::cancelled, fmt::format("ended by signal {} before it was mounted", signal)));
  if (!mount.device.empty())
    mount.unmounting.spawn(detach_and_close(mount, mount.options.waits_for_users && signal == SIGTERM));
}

// Another mount may have the directory. Often it is one that was just unmounted and is about to end.
runtime::Task<void> start_disk_cache(Mount& mount) {
  const CacheDirectory& directory = mount.options.disk_cache;
  for (;;) {
    Result<bool> held = false;
    co_await mount.reactor.env().offload().run([&] { held = lock_cache_for_life(directory); });
    if (!held) log::warn("mount", "there is no disk cache", {log::kv("error", held.error().text)});
    if (!held) co_return;
    if (*held) break;
    co_await mount.reactor.env().executor().sleep(1s);
  }
  co_await mount.disk_cache->start();
}

void add_disk_cache(Mount& mount) {
  const CacheDirectory& directory = mount.options.disk_cache;
  if (!directory.warning.empty())
    log::warn("mount", "the disk cache is not as asked for", {log::kv("why", directory.warning)});
  if (directory.bytes == 0) return;
  runtime::Env& env = mount.reactor.env();
  const auto open_file = [&env](std::string path) {
    return runtime::open_isolated_file(env.executor(), std::move(path));
  };
  mount.disk_cache = data::DiskCache::create(
      env, {.path = directory.file(), .bytes = directory.bytes, .open_file = open_file});
  mount.background.spawn(start_disk_cache(mount));
}

// The client would skip such an address, and mount the cluster file's cluster under the other one's name.
runtime::Task<Result<void>> check_source_address(Mount& mount) {
  const MountDaemonOptions& options = mount.options;
  if (options.taken || options.seeds.empty() ||
      std::ranges::count(addresses_of(options.spec), options.seeds.front()) != 0)
    co_return Result<void>();
  const ClusterClient source =
      connect_cluster(mount.reactor.env(), options.spec, std::vector(1, options.seeds.front()), 0s);
  const Result<void> found = co_await source.router->refresh().result();
  co_await source.rpc->stop();
  const bool is_foreign =  // TLS refuses before the handshake names the cluster
      !found && (found.error().code == Errc::wrong_cluster || found.error().code == Errc::access_denied);
  co_return is_foreign ? found : Result<void>();
}

runtime::Task<void> start_client(Mount& mount) {
  Result<void> started = co_await check_source_address(mount).result();
  if (started) started = co_await mount.client->start().result();
  mount.started.set(std::move(started));
}

// Each step of the start has its own time limit; the user's limit is for all steps together.
runtime::Task<Result<void>> find_cluster(Mount& mount) {
  runtime::Env& env = mount.reactor.env();
  runtime::Scope starting(env.executor());  // its destructor cancels a start that is still under way
  starting.spawn(start_client(mount));
  // With 0 the client asks the nodes only once, but that attempt needs time too.
  const runtime::Duration limit = mount.options.connect_within == 0s ? 30s : mount.options.connect_within;
  std::optional<Result<void>> done = co_await mount.started.wait_until(env.now() + limit);
  if (done) co_return std::move(*done);
  co_return fail(Errc::unavailable,
                 fmt::format("the cluster does not serve within {} s: `claudefs status` says which nodes are "
                             "missing; {}",
                             std::chrono::duration_cast<std::chrono::seconds>(limit).count(),
                             mount.options.taken ? "the old process keeps the mount"
                                                 : "--timeout sets how long a mount waits"));
}

Result<net::Credentials> issue_for_page(const MountDaemonOptions& options) {
  if (options.spec.enrolled)
    return fail(Errc::invalid_argument,
                "metrics-tls: only nodes can make a certificate for the page; give metrics-certificate and "
                "metrics-key");
  const std::string& address = options.metrics.address;
  return net::Authority::of(options.spec.id, options.spec.secret)
      .issue_for_hosts({address.substr(0, address.rfind(':')), host_name(), "localhost"});
}

MountRecovery::Status recovery_status(const Mount& mount) {
  // A successor that does not serve yet has had the kernel resend.
  return mount.recovery->status(mount.session ? mount.session->stats()
                                              : access::fuse::SessionStats{.can_resend = true});
}

MetricsPage::Parts metrics_parts(Mount& mount) {
  const Mount* at = &mount;
  const auto collect = [at](admin::MetricSet& set) {
    std::optional<data::DiskCacheStats> disk_cache;
    if (at->disk_cache) disk_cache = at->disk_cache->stats();
    collect_client(*at->client, at->session ? at->session->stats() : access::fuse::SessionStats(), disk_cache,
                   set);
    at->activity.collect(at->options.volume, set);
    if (at->failover != nullptr) at->sites->collect(at->failover->failover_stats(), set);
    at->tracer.collect(set);
    collect_recovery(recovery_status(*at), set);
    collect_transport(at->reactor.env(), set);
  };
  // Several mounts on one machine are normal.
  return {mount.reactor.env(), collect, "", [at] { return issue_for_page(at->options); }, true};
}

// Whoever renews the certificate or the token of the page sends SIGHUP.
runtime::Task<void> read_metrics_files_again(Mount& mount) {
  const std::unique_ptr<runtime::PacketDevice> hangups = mount.reactor.packet_device(watch_hangups());
  Buffer count = Buffer::allocate(sizeof(u64));
  while (co_await hangups->read(count.mutable_span()).result()) {
    const Result<void> done = co_await mount.metrics.apply(mount.options.metrics).result();
    if (!done)
      log::error("mount", "the page of the metrics stays as it was", {log::kv("error", done.error().text)});
  }
}

// A mount that is taken over goes on without a page rather than end.
runtime::Task<Result<void>> open_metrics(Mount& mount) {
  const MetricsOptions& options = mount.options.metrics;
  const Result<void> opened = co_await mount.metrics.apply(options).result();
  if (!opened && !mount.options.taken) co_return fail(opened.error());
  if (!opened) log::error("mount", "the metrics have no page", {log::kv("error", opened.error().text)});
  if (options.is_guarded()) mount.background.spawn(read_metrics_files_again(mount));
  co_return Result<void>();
}

// The dead process keeps its port until its last thread has ended, which may wait for this one's answer.
runtime::Task<void> reopen_metrics(Mount& mount) {
  runtime::Env& env = mount.reactor.env();
  const runtime::Instant deadline = env.now() + 5s;
  const std::string& wanted = mount.options.metrics.address;
  (void)co_await open_metrics(mount).result();
  while (wanted != "off" && mount.metrics.address() != wanted && env.now() < deadline) {
    co_await mount.metrics.stop();
    co_await env.executor().sleep(100ms);
    (void)co_await mount.metrics.apply(mount.options.metrics).result();
  }
}

// `metrics`: where the page is now.
MountHandover describe(const MountDaemonOptions& options, const std::string& metrics) {
  MountHandover out;
  out.cluster_file = options.cluster_file;
  out.seeds = options.seeds;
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

runtime::Task<Result<MountHandover>> prepare_handover(Mount& mount, std::string metrics) {
  MountHandover out = describe(mount.options, metrics);
  out.birth = mount.client->rpc().birth();
  out.allows_idmap = mount.session->stats().allows_idmap;
  co_await mount.client->files().flush_all();  // so that programs wait for little
  out.kernel = co_await mount.session->hand_over();
  Result<client::Handover> files = co_await mount.client->files().hand_over().result();
  if (!files) {
    mount.session->take_back();
    co_return fail(std::move(files.error()));
  }
  out.files = std::move(*files);
  co_return out;
}

runtime::Task<void> hand_over(Mount& mount, int connection);

search::Task<search::ResultPage> search_for_user(Mount& mount, AskedMount asked) {
  if (!asked.may_take_over && !admits_others(mount.device))
    co_return fail(Errc::access_denied, "only the user who mounted this may use it");
  search::QueryRequest& request = *asked.question.search;
  request.volume = mount.client->files().volume().id;
  request.caller = asked.caller;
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
  if (asked.question.search)
    out.search = co_await search_for_user(mount, std::move(asked));
  else if (asked.question.quota.asked)
    out.quota = co_await answer_quota(files, asked.caller, std::move(asked.question.quota));
  else if (!asked.question.flash.paths.empty())
    out.flash = co_await answer_flash(env, files, asked.caller, std::move(asked.question.flash));
  else if (asked.question.empty_trash)
    out.trash = co_await empty_trash(env, files, asked.caller, *asked.question.empty_trash);
  else
    out.trash = co_await answer_trash(files, asked.caller, std::move(asked.question.trash));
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

// After an unmount, a question is meant for the next mount that has got the same number.
bool is_mounted(const Mount& mount) {
  pollfd device{.fd = mount.fuse, .events = 0, .revents = 0};
  return !mount.device.empty() && ::poll(&device, 1, 0) <= 0;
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
  const MountRecovery::Status status = recovery_status(mount);
  const MountAnswer told{
      .survival = MountSurvival{
          .cluster = mount.options.spec.id,
          .failover_cluster = mount.options.failover ? mount.options.failover->spec.id : net::ClusterId{},
          .survives = kNames[std::to_underlying(status.survives)],
          .why = status.why,
          .is_restarting = mount.recovery->is_successor() && status.pause == 0ns,
          .restarts = status.restarts,
          .pause_ms = static_cast<u64>(status.pause / 1ms)}};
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

runtime::Task<void> release_waiting_commands(Mount& mount) {
  co_await close_successor_socket(mount);
  for (const int connection : std::exchange(mount.waiting_commands, {})) ::close(connection);
}

runtime::Task<void> report_when_served(Mount& mount) {
  while (recovery_status(mount).pause == 0ns) co_await mount.reactor.env().executor().sleep(100ms);
  co_await report_own_restart(mount, mount.client.get(), false);
}

// A command that follows `mount` at once must reach this process.
runtime::Task<void> wait_for_socket(Mount* mount) {
  runtime::Env& env = mount->reactor.env();
  const runtime::Instant deadline = env.now() + 3s;
  while (mount->socket && !mount->socket->is_listening() && env.now() < deadline)
    co_await env.executor().sleep(10ms);
}

void start_watchdog(Mount& mount) {
  const MountDaemonOptions& options = mount.options;
  SavedMount saved{.settings = describe(options, mount.metrics.address()),
                   .number = mount.device,
                   .spec = cluster::format_spec(options.spec),
                   .logs_to_standard_error = options.logs_to_standard_error};
  if (options.failover) {
    saved.failover_spec = cluster::format_spec(options.failover->spec);
    saved.failover_file = options.failover->cluster_file;
  }
  // With --failover, the current client may be that of the second site.
  const bool is_first_site = mount.client->files().options().records == mount.recovery->records(0);
  if (is_first_site) saved.settings.birth = mount.client->rpc().birth();
  saved.settings.allows_idmap = options.session.allow_idmap;
  mount.recovery->save(std::move(saved));
  mount.client->files().commit_records();
  if (const auto records = mount.recovery->records(0); records && !is_first_site) records->commit();
  mount.recovery->guard(mount.fuse, options.mount.mount_namespace);
}

runtime::Task<void> poll_recovery(Mount& mount) {
  for (;;) {
    mount.recovery->poll(mount.session->stats());
    co_await mount.reactor.env().executor().sleep(mount.recovery->is_settled() ? 1s : 10ms);
  }
}

// That may take two seconds, if somebody has connected and says nothing.
runtime::Task<void> close_socket(Mount& mount) {
  co_await mount.reactor.env().offload().run([&mount] { mount.socket.reset(); });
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
  }
  bool taken = false;
  co_await mount.reactor.env().offload().run([&] {
    const Result<void> sent = send_handover(connection, mount.fuse, *handover);
    if (sent) loss = {};
    taken = ready && sent && is_taken(connection);
    ::close(connection);
  });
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

// If the statfs of umount(8) fails, it runs our helper, which must report the same error.
runtime::Task<Result<void>> sync_for_umount8(Mount& mount) {
  const Result<void> synced = co_await sync_mount(mount).result();
  keep_unreported(mount, synced);
  co_return synced;
}

void connect_session_options(Mount& mount) {
  access::fuse::SessionOptions& session = mount.options.session;
  if (!mount.sites) session.records = mount.recovery->records(0);
  session.isolate_for = mount.recovery->isolate_for();
  session.kernel_release = kernel_release();
  session.page_bytes = static_cast<u32>(::sysconf(_SC_PAGESIZE));
  session.kernel_checks_permissions = mount.options.mount.default_permissions;
  session.groups_of = groups_of_thread;
  session.identity_of = identity_of_thread;
  session.is_being_killed = [](u32 thread) { return is_ending(thread).value_or(false); };
  session.walk_to = [&mount](std::vector<std::string> names) {
    return start_walk(mount.options.mount, mount.device, std::move(names));
  };
  session.refresh = [&mount](u64 node, u32 generation) {
    return start_refresh(mount.options.mount, mount.device, node, generation);
  };
  session.on_operation = [&mount](const client::OperationSample& sample) { mount.activity.record(sample); };
  session.begin_trace = [&mount](u32 thread, u32 uid) { return mount.tracer.begin(thread, uid); };
  session.traces_all = [&mount] { return mount.tracer.has_watchers(); };
  session.before_unmount = [&mount] { return sync_for_umount8(mount); };
}

void add_passthrough(Mount& mount) {
  MountDaemonOptions& options = mount.options;
  const PassthroughSettings& settings = options.passthrough;
  if (settings.directory.empty()) return;
  mount.passthrough.emplace(
      mount.reactor.env(), settings.directory, mount.fuse,
      PassthroughStatus::Mount{options.spec.id, mount.device, options.mount.mount_point});
  options.session.passthrough = {&*mount.passthrough, options.spec.id, settings.max_bytes,
                                 settings.close_to_open};
}

void report_mount_activity(Mount& mount) {
  runtime::Env& env = mount.reactor.env();
  mount.activity_reports.emplace(env.executor());
  mount.activity_reports->spawn(mount.activity.report(
      {env, mount.client->rpc(), mount.client->router(), settings_of(mount).files.client_name,
       mount.options.volume, [&mount] { return mount.client->files().lease_stats().recalls; },
       [&mount] { return mount.client->files().lease_stats().last_recalled; }, job_of_thread}));
}

void create_fuse_session(Mount& mount, int device) {
  runtime::Env& env = mount.reactor.env();
  if (!mount.sites) {
    mount.session = access::fuse::FuseSession::create(env, mount.reactor.packet_device(device),
                                                      mount.client->files(), mount.options.session);
    return;
  }
  auto session =
      access::fuse::FailoverSession::create(env, mount.reactor.packet_device(device), mount.sites->current(),
                                            mount.client->files(), mount.options.session);
  mount.failover = session.get();
  mount.session = std::move(session);
  mount.sites->watch([&mount] {
    std::swap(mount.client, mount.standby);
    mount.failover->move_to(mount.client->files());
    report_mount_activity(mount);
  });
}

runtime::Task<bool> set_readahead(Mount& mount, u64 bytes) {
  bool is_set = false;
  co_await mount.reactor.env().offload().run(
      [&is_set, bytes, device = mount.device] { is_set = set_kernel_readahead(device, bytes); });
  co_return is_set;
}

runtime::Task<void> adapt_readahead(Mount& mount) {
  for (data::ChunkIoStats before; !mount.device.empty() && mount.owns_session;) {
    const data::ChunkIo* chunks = mount.client->chunks();
    const data::ChunkIoStats now = chunks != nullptr ? chunks->stats() : before;
    // A new session counts from zero.
    if (now.chunks_read < before.chunks_read || now.parts_read < before.parts_read) before = {};
    if (const auto bytes =
            readahead_for(now.chunks_read - before.chunks_read, now.parts_read - before.parts_read)) {
      (void)co_await set_readahead(mount, *bytes);
      before = now;
    }
    co_await mount.reactor.env().executor().sleep(1s);
  }
}

runtime::Task<Result<void>> attach_and_serve(Mount& mount) {
  const std::optional<TakenMount>& taken = mount.options.taken;
  const bool is_successor = mount.recovery->is_successor();
  if (is_successor)
    mount.background.spawn(reopen_metrics(mount));
  else
    co_await open_metrics(mount);
  const Result<void> exports =
      mount.tracer.export_to(mount.options.tracing, settings_of(mount).files.client_name);
  if (!exports && !is_successor) co_return exports;
  if (taken && !is_successor) {
    co_await say_taken(*taken);
    ::close(taken->connection);
    mount.owns_session = true;
  }
  const int device = taken ? taken->device : co_await access::fuse::mount(mount.options.mount);
  if (!is_successor) mount.fuse = ::dup(device);
  if (taken)  // another file system may be at the first mount point by now
    mount.device = taken->number;
  else if (const auto here =
               access::fuse::find_mount(mount.options.mount.mount_point, mount.options.mount.mount_namespace))
    mount.device = here->device;
  connect_session_options(mount);
  add_passthrough(mount);
  report_mount_activity(mount);
  create_fuse_session(mount, device);
  if (!is_successor) {
    if (taken) mount.session->take_over(taken->handover.kernel);
    open_socket(mount);
    start_watchdog(mount);
  }
  mount.background.spawn(poll_recovery(mount));
  runtime::Scope reporting(mount.reactor.env().executor());
  if (is_successor) {
    mount.unmounting.spawn(release_waiting_commands(mount));
    reporting.spawn(report_when_served(mount));
  }
  if (taken || co_await set_readahead(mount, kStreamReadahead))
    mount.background.spawn(adapt_readahead(mount));
  if (!is_successor) co_await wait_for_socket(&mount);
  log::info("mount", taken ? "took over the mount" : "mounted",
            {log::kv("volume", mount.options.volume), log::kv("at", mount.options.mount.mount_point),
             log::kv("metrics", mount.metrics.address())});
  if (!is_successor && mount.options.on_mounted && !mount.options.on_mounted()) {
    (void)co_await detach(mount).result();
    co_return fail(Errc::cancelled, "whoever asked for this mount has ended");
  }
  const Result<void> served = co_await mount.session->run().result();
  // If the device failed, the kernel still has the mount, and no process would answer its requests.
  if (!served) (void)co_await detach(mount).result();
  mount.device.clear();
  if (mount.owns_session)
    mount.recovery->abort_connection();  // nobody answers any more, so a notice could wait for ever
  co_return served;
}

runtime::Task<void> report_pending_writes(Mount& mount) {
  for (runtime::Duration delay = 3s;; delay = 60s) {
    co_await mount.reactor.env().executor().sleep(delay);
    log::warn("mount",
              "unmounted, but writes are not durable yet: this process stays until they are; to discard "
              "them, kill it and its watchdog",
              {log::kv("pid", ::getpid()), log::kv("at", mount.options.mount.mount_point)});
  }
}

// Programs were told that these writes succeeded, so no outage is a reason to exit without them.
runtime::Task<Result<void>> drain_and_stop(Mount& mount) {
  Result<void> drained;
  if (mount.session && !mount.abandoned) {
    runtime::Scope reporting(mount.reactor.env().executor());
    reporting.spawn(report_pending_writes(mount));
    drained = co_await sync_mount(mount).result();
    set_mount_patience(mount, kLastPatience);
  }
  co_await mount.unmount_requests.join();
  co_await mount.client->stop();
  co_return drained;
}

runtime::Task<void> stop_standby_client(Mount& mount, runtime::Event* done) {
  (void)co_await mount.standby->stop();  // sync_mount() has reported its errors
  done->set();
}

// Its changes are durable or abandoned by now, so a site that is down must not delay the exit.
runtime::Task<void> stop_standby(Mount& mount) {
  runtime::Env& env = mount.reactor.env();
  mount.standby->set_patience(1s);
  runtime::Event done(env.executor());
  runtime::Scope stopping(env.executor());
  stopping.spawn(stop_standby_client(mount, &done));
  (void)co_await done.wait_until(env.now() + 2s);
}
// Errors: cancelled (nothing is left to do, or the user has given up), and those that waiting cannot mend.
runtime::Task<Result<void>> reconnect(Mount& mount, client::ClusterMount* client) {
  runtime::Env& env = mount.reactor.env();
  const runtime::Instant began = env.now();
  for (;;) {
    Result<void> started = co_await client->start().result();
    if (started) co_return started;
    const Errc code = started.error().code;
    if (code == Errc::wrong_cluster || code == Errc::not_found || code == Errc::stale) co_return started;
    // Programs would get errors from a mount that nodes refuse, too.
    if (code == Errc::access_denied && env.now() - began > 30s) mount.recovery->abort_connection();
    co_await env.executor().sleep(200ms);
  }
}

runtime::Task<void> set_reconnected(Mount& mount, client::ClusterMount* client,
                                    runtime::Promised<Result<void>>* to) {
  to->set(co_await reconnect(mount, client).result());
}

runtime::Task<Result<void>> wait_for_cluster(Mount& mount, client::ClusterMount* client) {
  runtime::Env& env = mount.reactor.env();
  runtime::Promised<Result<void>> done(env.executor());
  runtime::Scope connecting(env.executor());
  connecting.spawn(set_reconnected(mount, client, &done));
  for (unsigned round = 1;; ++round) {
    if (std::optional<Result<void>> outcome = co_await done.wait_until(env.now() + 250ms)) co_return *outcome;
    mount.recovery->note_progress();  // whatever kills this process now is not its own work
    if (mount.abandoned || (!is_mounted(mount) && !mount.recovery->has_pending_changes()))
      co_return fail(Errc::cancelled, "it was unmounted before the cluster answered");
    if (round % 240 == 12)
      log::warn("mount", "the mount's process had died, and this one waits for the cluster",
                {log::kv("pid", ::getpid()), log::kv("at", mount.options.mount.mount_point)});
  }
}

runtime::Task<void> recover_without_kernel(client::ClusterMount* client, runtime::Event* done) {
  if (client->files().is_recovering()) co_await client->files().recover({});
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

// Returns true if this process is to serve the mount.
runtime::Task<Result<bool>> succeed_dead_process(Mount& mount) {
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

runtime::Task<Result<void>> serve_mount(runtime::Reactor& reactor, MountDaemonOptions options) {
  Mount mount(reactor, std::move(options));
  add_disk_cache(mount);
  mount.signed_gets = objects::open_signed_gets(reactor.env());
  mount.client = std::make_unique<client::ClusterMount>(reactor.env(), settings_of(mount));
  Mount* at = &mount;
  if (mount.options.spec.enrolled) renew_certificate(mount, mount.options.cluster_file, mount.client.get());
  if (mount.options.failover && !mount.options.recovery) add_standby(mount);
  reactor.on_signal([at](int signal) { request_stop(*at, signal); });
  if (mount.options.recovery) {
    const Result<bool> serves = co_await succeed_dead_process(mount).result();
    if (!serves && mount.recovery->has_pending_changes())
      log::error("mount", "some writes could not be written back",
                 {log::kv("error", serves.error().to_string())});
    if (!serves.value_or(false)) {
      mount.recovery->abort_connection();
      co_await close_socket(mount);
      co_await close_successor_socket(mount);
      reactor.on_signal(nullptr);
      co_await mount.unmounting.join();
      log::info("mount", "ended", {log::kv("at", mount.options.mount.mount_point)});
      co_return serves ? Result<void>() : fail(serves.error());
    }
  }
  Result<void> outcome;
  if (!mount.options.recovery) outcome = co_await find_cluster(mount).result();
  const bool is_down =
      !outcome && (outcome.error().code == Errc::unavailable || outcome.error().code == Errc::timed_out);
  if (is_down && mount.sites && mount.sites->begin_at_second()) {
    std::swap(mount.client, mount.standby);
    outcome = {};
  }
  if (outcome)
    outcome = co_await attach_and_serve(mount).result();
  else
    mount.client->set_patience(1s);  // there is nothing to write back, and the user has waited long enough
  if (mount.sites) mount.sites->stop();
  co_await mount.metrics.stop();
  co_await close_socket(mount);
  if (mount.fuse >= 0) ::close(std::exchange(mount.fuse, -1));
  Result<void> flushed;
  if (mount.owns_session) flushed = co_await drain_and_stop(mount).result();
  co_await mount.unmount_requests.join();
  if (mount.standby) co_await stop_standby(mount);
  if (mount.disk_cache) co_await mount.disk_cache->stop();
  reactor.on_signal(nullptr);
  co_await mount.unmounting.join();
  if (!outcome && mount.session) log::error("mount", outcome.error().text);
  if (!flushed) {
    log::error("mount", "some writes could not be written back",
               {log::kv("error", flushed.error().to_string())});
    if (outcome) outcome = flushed;
  }
  log::info("mount", "ended", {log::kv("at", mount.options.mount.mount_point)});
  co_return outcome;
}

}  // namespace claudefs::app
