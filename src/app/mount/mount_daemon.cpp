#include "app/mount/mount_daemon.h"

#include <unistd.h>

#include <csignal>

#include <fmt/format.h>

#include "access/fuse/recovery.h"
#include "app/mount/kernel_readahead.h"
#include "app/mount/mount_caller.h"
#include "app/mount/mount_commands.h"
#include "app/mount/mount_page_cache.h"
#include "app/mount/mount_paths.h"
#include "app/mount/mount_successor.h"
#include "app/mount/thread_states.h"
#include "app/mount/upgrade.h"
#include "app/process/process.h"
#include "app/process/signals.h"
#include "base/log.h"
#include "client/site_identity.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/core/unrecorded_reads.h"
#include "manage/local/mount_table.h"
#include "runtime/deadline.h"
#include "runtime/isolated_file.h"

namespace claudefs::app {
namespace {
using namespace std::chrono_literals;

void renew_certificate(Mount& mount, const std::string& cluster_file, client::ClusterMount* client) {
  if (leads_into(mount.options.mount.mount_point, cluster_file))
    return log::warn("mount", "the mount covers its cluster file, so the certificate is not renewed",
                     {log::kv("file", cluster_file)});
  mount.background.spawn(
      keep_certificate(mount.reactor.env(), cluster_file,
                       [client](const net::Credentials& renewed) { return client->renew(renewed); }));
}

void add_standby(Mount& mount) {
  const FailoverOptions& failover = *mount.options.failover;
  const std::string& file = mount.options.failover_file;
  mount.standby = std::make_unique<client::ClusterMount>(mount.reactor.env(), standby_settings_of(mount));
  if (failover.spec.enrolled) renew_certificate(mount, file, mount.standby.get());
  const SiteMonitor::Site first{.client = mount.client.get(), .cluster_file = mount.options.cluster_file};
  const SiteMonitor::Site second{.client = mount.standby.get(), .cluster_file = file};
  mount.sites.emplace(mount.reactor.env(), std::array{first, second}, failover.after_seconds);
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
  mount.stop_signal = signal;
  mount.recovery->life().stop = signal;
  if (!mount.options.recovery)
    mount.started.set(fail(Errc::cancelled, fmt::format("ended by signal {} before it was mounted", signal)));
  if (!mount.device.empty())
    mount.unmounting.spawn(detach_and_close(mount, mount.options.waits_for_users && signal == SIGTERM));
}

// The signal may have gone to an earlier process of the mount.
void handle_earlier_stop(Mount& mount) {
  if (const int signal = mount.recovery->life().stop; signal != 0 && mount.stop_signal == 0)
    request_stop(mount, signal);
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

runtime::Task<void> start_client(Mount& mount) {
  MountDaemonOptions source = mount.options;
  source.seeds.resize(1);
  // The client would skip another cluster's address, and mount the cluster file's cluster under that name.
  if (std::ranges::count(addresses_of(source.spec), source.seeds.front()) == 0) {
    const Result<void> found = co_await ask_shards(mount.reactor.env(), source, {}, {}, 0s).result();
    // TLS refuses before the handshake names the cluster.
    if (!found && (found.error().code == Errc::wrong_cluster || found.error().code == Errc::access_denied))
      co_return (void) mount.started.set(found);
  }
  mount.started.set(co_await mount.client->start().result());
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
                             "missing; --timeout sets how long a mount waits",
                             std::chrono::duration_cast<std::chrono::seconds>(limit).count()));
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
  if (!opened && !mount.options.recovery) co_return fail(opened.error());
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

runtime::Task<void> poll_recovery(Mount& mount) {
  for (;;) {
    mount.recovery->poll(mount.session->stats(), mount.options.failover.has_value());
    handle_earlier_stop(mount);
    if (mount.recovery->life().is_settled())
      save_options(mount);  // not earlier: a failed upgrade must leave the old ones
    else if (mount.client->files().is_recovering() && mount.client->files().is_refused())
      mount.recovery->note_refusal();
    co_await mount.reactor.env().executor().sleep(mount.recovery->life().is_settled() ? 1s : 10ms);
  }
}

// If the statfs of umount(8) fails, it runs our helper, which must report the same error.
runtime::Task<Result<void>> sync_for_umount8(Mount& mount) {
  const Result<void> synced = co_await sync_mount(mount).result();
  keep_unreported(mount, synced);
  co_return synced;
}

runtime::Task<Buffer> describe_site(Mount* mount) {
  client::SiteIdentity site = co_await client::identify_site(mount->client.get());
  if (mount->options.failover) site.cluster.reset();  // it can move to another at any time
  co_return wire::encode(site);
}

void connect_session_options(Mount& mount) {
  access::fuse::SessionOptions& session = mount.options.session;
  if (!mount.sites) session.records = mount.recovery->records(0);
  session.entry_valid = session.attributes_valid = runtime::Duration(mount.options.valid_ns);
  session.isolate_for = mount.recovery->isolate_for();
  session.page_cache = [&mount] { return wanted_page_cache(mount); };
  session.kernel_release = kernel_release();
  session.page_bytes = static_cast<u32>(::sysconf(_SC_PAGESIZE));
  session.kernel_checks_permissions = mount.options.mount.default_permissions;
  session.groups_of = groups_of_thread;
  session.identity_of = identity_of_thread;
  session.job_of = job_of_thread;
  session.is_being_killed = is_being_killed;
  session.walk_to = [&mount](std::vector<std::string> names) {
    return start_walk(mount.options.mount, mount.device, std::move(names));
  };
  session.on_operation = [&mount](const client::OperationSample& sample) { mount.activity.record(sample); };
  session.begin_trace = [&mount](u32 thread, u32 uid) { return mount.tracer.begin(thread, uid); };
  session.traces_all = [&mount] { return mount.tracer.has_watchers(); };
  session.before_unmount = [&mount] { return sync_for_umount8(mount); };
  session.describe_site = [&mount] { return describe_site(&mount); };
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
  if (mount.options.access_times == client::AccessTimes::none || !mount.options.passthrough.directory.empty())
    mount.activity_reports->spawn(
        report_unrecorded_reads(&env, &mount.client->router(),
                                {mount.client->files().volume().id, settings_of(mount).files.client_name}));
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
  for (data::ChunkIoStats before; !mount.device.empty();) {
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

Result<void> attach(Mount& mount) {
  MountDaemonOptions& options = mount.options;
  TRY_ASSIGN(mount.fuse, access::fuse::mount(options.mount));
  if (const auto here = access::fuse::find_mount(options.mount.mount_point, options.mount.mount_namespace))
    mount.device = options.number = here->device;
  options.metrics.address = mount.metrics.address();
  save_options(mount);
  HeldDescriptors held = HeldDescriptors::of_mount(mount.fuse, -1, mount.device);
  held[kHeldNamespace] = options.mount.mount_namespace;
  if (options.logs_to_standard_error) held[kHeldStandardError] = STDERR_FILENO;
  mount.recovery->guard(held, options.mount.mount_point);
  return {};
}

// No successor could continue before the kernel's first request is answered.
runtime::Task<void> announce(Mount& mount, Result<void>* outcome) {
  runtime::Env& env = mount.reactor.env();
  while (!mount.session->stats().is_initialised || !mount.recovery->life().is_settled())
    co_await env.executor().sleep(mount.options.recovery ? 10ms : 1ms);
  // A command that follows `mount` at once must reach this process.
  for (const runtime::Instant end = env.now() + 3s;
       mount.socket && !mount.socket->is_listening() && env.now() < end;)
    co_await env.executor().sleep(10ms);
  log::info("mount", mount.options.recovery ? "took over the mount" : "mounted",
            {log::kv("volume", mount.options.volume), log::kv("at", mount.options.mount.mount_point),
             log::kv("metrics", mount.metrics.address())});
  if (mount.options.on_mounted && !mount.options.on_mounted()) {
    *outcome = fail(Errc::cancelled, "whoever asked for this mount has ended");
    mount.unmounting.spawn(detach_and_close(mount, false));
  }
  if (mount.options.recovery && !mount.options.confirm_upgrade)
    co_await report_own_restart(mount, mount.client.get(), false);
}

runtime::Task<Result<void>> attach_and_serve(Mount& mount) {
  const bool is_successor = mount.options.recovery != nullptr;
  const Result<void> exports =
      mount.tracer.export_to(mount.options.tracing, settings_of(mount).files.client_name);
  if (is_successor) {
    mount.background.spawn(reopen_metrics(mount));
  } else {
    co_await Result<void>(exports);
    co_await open_metrics(mount);
    co_await attach(mount);
  }
  connect_session_options(mount);
  add_passthrough(mount);
  report_mount_activity(mount);
  create_fuse_session(mount, ::dup(mount.fuse));
  if (!is_successor) open_socket(mount);
  mount.background.spawn(poll_recovery(mount));
  mount.background.spawn(report_page_cache_fallback(mount));
  if (is_successor || co_await set_readahead(mount, kStreamReadahead))
    mount.background.spawn(adapt_readahead(mount));
  Result<void> announced;
  runtime::Scope reporting(mount.reactor.env().executor());
  reporting.spawn(announce(mount, &announced));
  if (is_successor) {
    mount.unmounting.spawn(release_waiting_commands(mount));
    // Not earlier: before Linux commit f8fce75fedf7, a fatal signal can free a resent request that is unread.
    (void)access::fuse::resend_requests(mount.fuse);
  }
  const Result<void> served = co_await mount.session->run().result();
  // If the device failed, the kernel still has the mount, and no process would answer its requests.
  if (!served) (void)co_await detach(mount).result();
  mount.device.clear();
  if (!mount.recovery->life().is_settled()) mount.recovery->life().enter(MountPhase::serving);  // no way back
  mount.recovery->abort_connection();  // nobody answers any more, so a notice could wait for ever
  co_return served ? announced : served;
}

runtime::Task<void> report_pending_writes(Mount& mount) {
  for (runtime::Duration delay = 3s;; delay = 60s) {
    co_await mount.reactor.env().executor().sleep(delay);
    log::warn("mount",
              "unmounted, but writes are not durable yet: this process stays until they are; to discard "
              "them, kill it and its supervisor",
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

runtime::Task<Result<void>> connect_and_serve(Mount& mount) {
  runtime::Env& env = mount.reactor.env();
  if (mount.options.recovery) {
    const Result<void> resumable = mount.recovery->check_resumable(mount.options.failover.has_value());
    if (resumable) {
      mount.device = mount.options.number;
      mount.fuse = ::dup(mount.recovery->held()[kHeldDevice]);
    }
    handle_earlier_stop(mount);
    if (const bool serves = co_await succeed_dead_process(mount, resumable); !serves)
      co_return Result<void>();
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
  co_await close_socket(mount, mount.socket);
  if (mount.fuse >= 0) ::close(std::exchange(mount.fuse, -1));
  const Result<void> flushed = co_await drain_and_stop(mount).result();
  if (mount
          .standby) {  // its changes are durable or abandoned, so a site that is down must not delay the exit
    mount.standby->set_patience(1s);
    (void)co_await runtime::with_deadline(env.executor(), env.now() + 2s, mount.standby->stop()).result();
  }
  if (mount.disk_cache) co_await mount.disk_cache->stop();
  if (!outcome && mount.session) log::error("mount", outcome.error().text);
  if (!flushed) {
    log::error("mount", "some writes could not be written back",
               {log::kv("error", flushed.error().to_string())});
    if (outcome) outcome = flushed;
  }
  co_return outcome;
}

}  // namespace

runtime::Task<Result<void>> serve_mount(runtime::Reactor& reactor, MountDaemonOptions options) {
  Mount mount{reactor, std::move(options)};
  add_disk_cache(mount);
  mount.signed_gets = objects::open_signed_gets(reactor.env());
  mount.client = std::make_unique<client::ClusterMount>(reactor.env(), settings_of(mount));
  if (mount.options.spec.enrolled) renew_certificate(mount, mount.options.cluster_file, mount.client.get());
  if (mount.options.failover && !mount.options.recovery) add_standby(mount);
  reactor.on_signal([&mount](int signal) { request_stop(mount, signal); });
  const sigset_t blocked = launch_signals();
  ::pthread_sigmask(SIG_UNBLOCK, &blocked, nullptr);
  const Result<void> outcome = co_await connect_and_serve(mount).result();
  reactor.on_signal(nullptr);
  co_await mount.unmounting.join();
  log::info("mount", "ended", {log::kv("at", mount.options.mount.mount_point)});
  co_return outcome;
}

}  // namespace claudefs::app
