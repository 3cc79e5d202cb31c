#include "manage/cluster_monitor.h"

#include <algorithm>

namespace claudefs::manage {
using namespace std::chrono_literals;
namespace {

constexpr std::size_t kHistorySamples = 300;  // ten minutes
constexpr std::size_t kMaxVolumeSeries = 100;

}  // namespace

ClusterMonitor::ClusterMonitor(runtime::Env& env, const cluster::ClusterSpec& spec)
    : env_(env),
      cluster_(connect_cluster(env, spec, {}, 3s)),
      stopping_(env.executor()),
      polls_(env.executor()) {
  view_.status_at = env.now();
  polls_.spawn(repeat(&ClusterMonitor::poll_status, 5s));
  polls_.spawn(repeat(&ClusterMonitor::poll_load, admin::kReportInterval));
  polls_.spawn(repeat(&ClusterMonitor::poll_volumes, 15s));
  polls_.spawn(repeat(&ClusterMonitor::poll_tenants, 15s));
  polls_.spawn(repeat(&ClusterMonitor::poll_sites, 5s));
}

runtime::Task<void> ClusterMonitor::stop() {
  stopping_.set();
  co_await cluster_.rpc->stop();
  co_await polls_.join();
}

runtime::Task<void> ClusterMonitor::repeat(Poll poll, runtime::Duration interval) {
  while (!stopping_.is_set()) {
    (void)co_await (this->*poll)();  // the status says why a poll fails
    co_await stopping_.wait_until(env_.now() + interval);
  }
}

runtime::Task<Result<void>> ClusterMonitor::poll_status() {
  view_.status = co_await ask_status(env_, *cluster_.rpc, *cluster_.router).result();
  view_.status_at = env_.now();
  co_return Result<void>();
}

runtime::Task<Result<void>> ClusterMonitor::poll_sites() {
  view_.pairs = (co_await site::Admin(env_, *cluster_.router).status().result())
                    .value_or(std::vector<site::PairStatus>());
  co_return Result<void>();
}

runtime::Task<Result<void>> ClusterMonitor::poll_load() {
  view_.load = (co_await admin::ask_load(env_, *cluster_.rpc, *cluster_.router).result())
                   .value_or(admin::LoadReport());
  view_.history.push_back({env_.wall_now(), view_.load.total});
  if (view_.history.size() > kHistorySamples) view_.history.pop_front();
  co_return Result<void>();
}

runtime::Task<Result<void>> ClusterMonitor::poll_volumes() {
  const std::vector<VolumeInfo> volumes = co_await describe_volumes(*cluster_.router);
  std::map<VolumeId, VolumeUsage> usage = co_await read_volume_usage(*cluster_.router);
  auto& largest = view_.largest_volumes;
  largest.clear();
  for (const VolumeInfo& info : volumes)
    if (info.volume.state == meta::VolumeState::active)
      largest.emplace_back(info.volume.name, usage[info.volume.id]);
  std::ranges::sort(largest, std::greater(), [](const auto& entry) { return entry.second.used.bytes; });
  largest.resize(std::min(largest.size(), kMaxVolumeSeries));
  co_return Result<void>();
}

runtime::Task<Result<void>> ClusterMonitor::poll_tenants() {
  const TenantAdmin admin{*cluster_.router};
  const std::vector<TenantUsage> totals = co_await admin.totals();
  SnapshotSpaceOfTenants snapshots = co_await admin.snapshot_space();
  view_.tenants.clear();
  for (const TenantUsage& each : totals) view_.tenants.emplace_back(each, snapshots[each.tenant.id]);
  co_return Result<void>();
}

}  // namespace claudefs::manage
