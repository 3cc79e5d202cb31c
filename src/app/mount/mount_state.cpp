#include "app/mount/mount_state.h"

#include <poll.h>

#include <fmt/format.h>

#include "app/mount/client_metrics.h"
#include "app/mount/mount_page_cache.h"
#include "app/mount/unmount_sync.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "base/log.h"
#include "bootstrap/mount_budgets.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;

// A program that runs for days must not fail because the cluster was away for an hour, so operations wait
// until somebody interrupts them.
constexpr runtime::Duration kForever = std::chrono::hours(24 * 365);

void collect_mount(const Mount& mount, admin::MetricSet& set) {
  collect_client(*mount.client, mount.session ? mount.session->stats() : access::fuse::SessionStats(),
                 mount.disk_cache ? std::optional(mount.disk_cache->stats()) : std::nullopt, set);
  mount.activity.collect(mount.options.volume, set);
  if (mount.failover != nullptr) mount.sites->collect(mount.failover->failover_stats(), set);
  mount.tracer.collect(set);
  const MountRecovery::Status status = recovery_status(mount);
  set.gauge("claudefs_mount_survival",
            "What survives the death of the process: 0 nothing, 1 changes, 2 everything.",
            std::to_underlying(status.survives));
  set.counter("claudefs_mount_restarts_total",
              "Restarts after the death of the process, since the mount or its handover.", status.restarts);
  set.gauge("claudefs_mount_restart_pause_seconds", "Time that the last restart took.",
            std::chrono::duration<double>(status.pause).count());
  set.gauge("claudefs_mount_recovery_bytes", "Shared memory that holds the state for a restart.",
            status.memory_bytes);
  collect_page_cache(mount, set);
  collect_transport(mount.reactor.env(), set);
}

}  // namespace

client::ClusterMount::Settings settings_of(const Mount& mount) {
  const MountDaemonOptions& options = mount.options;
  client::ClusterMount::Settings out;
  out.identity = identity_of(options.spec, NodeId{});
  out.seeds = options.seeds;
  out.routing.knows_cluster = options.recovery != nullptr;
  out.connect_within = options.connect_within;
  out.patience = kForever;
  out.chunks.cache_bytes = options.cache_bytes;
  const bootstrap::MountBudget budget = bootstrap::mount_budget(bootstrap::probe_hardware());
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
  out.session_birth = options.birth;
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
  // A successor that does not serve yet has found that the kernel can resend.
  return mount.recovery->status(
      mount.session ? mount.session->stats() : access::fuse::SessionStats{.can_resend = true},
      mount.options.failover.has_value());
}

MetricsPage::Parts metrics_parts(Mount& mount) {
  // Several mounts on one machine are normal.
  return {mount.reactor.env(), std::bind_front(collect_mount, std::cref(mount)), "",
          [&mount] { return issue_for_page(mount.options.spec, mount.options.metrics); }, true};
}

void save_options(Mount& mount) {
  MountDaemonOptions& options = mount.options;
  const std::shared_ptr<client::RecordStore> records = mount.recovery->records(0);
  if (!records) return;
  // With --failover, the current client may be that of the second site.
  const bool is_at_first_site = mount.client->files().options().records == records;
  if (is_at_first_site) {
    // A successor asks them in turn, and a machine that is off costs it a second.
    std::vector<cluster::NodeView> nodes = mount.client->router().map().nodes;
    std::ranges::stable_partition(nodes,
                                  [](const auto& node) { return node.state == cluster::NodeState::up; });
    options.seeds.clear();
    for (const cluster::NodeView& node : nodes) options.seeds.push_back(node.address);
    options.birth = mount.client->rpc().birth();
  }
  if (!mount.recovery->save_options(wire::encode(options))) return;
  mount.client->files().commit_records();
  if (!is_at_first_site) records->commit();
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
