#include "app/mount/mount_state.h"

#include <poll.h>

#include <fmt/format.h>

#include "app/mount/client_metrics.h"
#include "app/mount/mount_budgets.h"
#include "app/mount/mount_commands.h"
#include "app/mount/mount_page_cache.h"
#include "app/mount/unmount_sync.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "base/log.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

// A program that runs for days must not fail because the cluster was away for an hour, so operations wait
// until somebody interrupts them.
constexpr runtime::Duration kForever = std::chrono::hours(24 * 365);

Result<net::Credentials> issue_for_page(const MountDaemonOptions& options) {
  if (options.spec.enrolled)
    return fail(Errc::invalid_argument,
                "metrics-tls: only nodes can make a certificate for the page; give metrics-certificate and "
                "metrics-key");
  const std::string& address = options.metrics.address;
  return net::Authority::of(options.spec.id, options.spec.secret)
      .issue_for_hosts({address.substr(0, address.rfind(':')), host_name(), "localhost"});
}

// With --failover, the current client may be that of the second site.
bool is_at_first_site(const Mount& mount) {
  return mount.client->files().options().records == mount.recovery->records(0);
}

void save_settings(Mount& mount, SavedMount saved) {
  mount.recovery->save(std::move(saved));
  mount.client->files().commit_records();
  if (const auto records = mount.recovery->records(0); records && !is_at_first_site(mount)) records->commit();
}

}  // namespace

client::ClusterMount::Settings settings_of(const Mount& mount) {
  const MountDaemonOptions& options = mount.options;
  client::ClusterMount::Settings out;
  out.identity = identity_of(options.spec, NodeId{});
  out.seeds = options.seeds;
  out.routing.knows_cluster = options.taken.has_value();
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

void set_mount_patience(Mount& mount, runtime::Duration patience) {
  mount.client->set_patience(patience);
  if (mount.standby) mount.standby->set_patience(patience);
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
    collect_page_cache(*at, set);
    collect_transport(at->reactor.env(), set);
  };
  // Several mounts on one machine are normal.
  return {mount.reactor.env(), collect, "", [at] { return issue_for_page(at->options); }, true};
}

void start_watchdog(Mount& mount) {
  const MountDaemonOptions& options = mount.options;
  SavedMount saved{.settings = handover_of(mount, mount.metrics.address()),
                   .number = mount.device,
                   .spec = cluster::format_spec(options.spec),
                   .logs_to_standard_error = options.logs_to_standard_error};
  if (options.failover) {
    saved.failover_spec = cluster::format_spec(options.failover->spec);
    saved.failover_file = options.failover->cluster_file;
  }
  if (is_at_first_site(mount)) saved.settings.birth = mount.client->rpc().birth();
  saved.settings.allows_idmap = options.session.allow_idmap;
  save_settings(mount, std::move(saved));
  mount.recovery->guard(mount.fuse, options.mount.mount_namespace);
}

std::vector<std::string> node_addresses(const Mount& mount) {
  if (const auto& saved = mount.recovery->saved().settings.seeds; !is_at_first_site(mount))
    return saved.empty() ? mount.options.seeds : saved;
  std::vector<std::string> out;
  for (const cluster::NodeView& node : mount.client->router().map().nodes) out.push_back(node.address);
  return out;
}

void save_node_addresses(Mount& mount) {
  std::vector<std::string> addresses = node_addresses(mount);
  if (addresses == mount.recovery->saved().settings.seeds) return;
  SavedMount saved = mount.recovery->saved();
  saved.settings.seeds = std::move(addresses);
  save_settings(mount, std::move(saved));
}

bool is_mounted(const Mount& mount) {
  pollfd device{.fd = mount.fuse, .events = 0, .revents = 0};
  return !mount.device.empty() && ::poll(&device, 1, 0) <= 0;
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

void keep_unreported(Mount& mount, const Result<void>& synced) {
  if (!synced && synced.error().code != Errc::access_denied)
    mount.client->files().keep_unreported(synced.error());
}

}  // namespace claudefs::app
