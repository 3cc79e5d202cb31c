#include "admin/activity.h"

#include <algorithm>
#include <utility>

#include "base/crc32c.h"

namespace claudefs::admin {
namespace {

constexpr std::size_t kMaxNameBytes = 255;
constexpr runtime::Duration kMountExpiry = kReportInterval * 3 / 2;
constexpr runtime::Duration kVolumeExpiry = std::chrono::hours(1);
constexpr u32 kFirstFormatWithReports = 3;

// Mounts of a volume choose the same node, so the number of series does not multiply by that of the nodes.
std::string collector_address(const cluster::ClusterMap& map, u64 choice) {
  for (std::size_t step = 0; step < map.nodes.size(); ++step) {
    const std::size_t i = (choice + step) % map.nodes.size();
    const bool is_older = i >= map.formats.size() || map.formats[i].reads < kFirstFormatWithReports;
    if (map.nodes[i].state == cluster::NodeState::up && !is_older) return map.nodes[i].address;
  }
  // The map may be older than an upgrade. A node that does not know the method ignores the report.
  return map.nodes.empty() ? "" : map.nodes[choice % map.nodes.size()].address;
}

// The name becomes a label, and one that is not UTF-8 would fail the whole scrape.
bool is_label_safe(const std::string& volume) {
  return !volume.empty() && volume.size() <= kMaxNameBytes &&
         std::ranges::all_of(volume, [](char c) { return c > ' ' && c <= '~'; });
}

runtime::Task<Result<net::TypedReply<net::Empty>>> take_report(ActivityTable* table, ReportActivity report) {
  co_await table->add(std::move(report));
  co_return net::TypedReply<net::Empty>();
}

runtime::Task<Result<net::TypedReply<ListActivity::Reply>>> list_mounts(ActivityTable* table) {
  co_return net::TypedReply<ListActivity::Reply>{{table->active_mounts()}, {}};
}

}  // namespace

void ActivityTotals::add(const ReportActivity& report) {
  for (std::size_t i = 0; i < report.latencies.size(); ++i)  // classes of a newer release count as `other`
    latencies[i < latencies.size() ? i : 0].merge(report.latencies[i]);
  for (const auto& [uid, load] : report.activity.users) {
    read_bytes += load.read_bytes;
    written_bytes += load.written_bytes;
  }
}

void ActivityMeter::record(const client::OperationSample& sample) {
  current_.latencies[std::to_underlying(sample.operation)].record(sample.latency);
  std::map<u32, Load>& users = current_.activity.users;
  Load& load =
      users[users.size() < kMaxUsersPerReport || users.contains(sample.uid) ? sample.uid : kOtherUsers];
  ++load.operations;
  load.latency_ns += static_cast<u64>(sample.latency.count());
  (sample.operation == client::OperationClass::read ? load.read_bytes : load.written_bytes) += sample.bytes;
}

runtime::Task<void> ActivityMeter::report(Source source) {
  runtime::Env& env = source.env;
  const u64 id = env.random().next();
  u64 choice = crc32c(as_bytes(source.volume));
  u64 recalls = source.lease_recalls();
  for (runtime::Instant now = env.now();;) {
    co_await env.executor().sleep(kReportInterval);
    const runtime::Instant began = std::exchange(now, env.now());
    const u64 earlier_recalls = std::exchange(recalls, source.lease_recalls());
    if (current_.activity.users.empty()) continue;
    ReportActivity report = std::exchange(current_, empty_report());
    earlier_.add(report);
    report.activity.mount = id;
    report.activity.name = source.name.substr(0, kMaxNameBytes);
    report.activity.volume = source.volume;
    report.activity.interval_ms = static_cast<u64>((now - began) / std::chrono::milliseconds(1));
    report.activity.lease_recalls = recalls - std::min(recalls, earlier_recalls);
    if (source.last_recalled) report.activity.last_recalled = source.last_recalled();
    const std::string address = collector_address(source.router.map(), choice);
    if (!co_await net::send(source.rpc, address, std::move(report), kReportInterval)) ++choice;
  }
}

void ActivityTable::register_methods(net::MethodTable& methods) {
  methods.on<ReportActivity>(
      [this](ReportActivity report, net::Request) { return take_report(this, std::move(report)); },
      net::Subject::Kind::client);
  methods.on<ListActivity>([this](ListActivity, net::Request) { return list_mounts(this); });
}

Result<void> ActivityTable::add(ReportActivity report) {
  MountActivity& activity = report.activity;
  if (!is_label_safe(activity.volume) || activity.name.size() > kMaxNameBytes || activity.interval_ms == 0 ||
      activity.users.size() > kMaxUsersPerReport + 1)
    return fail(Errc::invalid_argument, "malformed activity report");
  if (env_.now() >= next_expiry_) expire();
  const bool has_series = volumes_.size() < kMaxVolumesPerNode || volumes_.contains(activity.volume);
  const std::string label = has_series ? activity.volume : kOtherVolumes;
  volumes_[label].add(report);
  volume_last_used_[label] = env_.now();
  if (const u64 id = activity.mount; mounts_.size() < kMaxMountsPerNode || mounts_.contains(id))
    mounts_[id] = {env_.now(), std::move(activity)};
  return {};
}

std::vector<MountActivity> ActivityTable::active_mounts() {
  expire();
  std::vector<MountActivity> all;
  all.reserve(mounts_.size());
  for (const auto& [id, entry] : mounts_) all.push_back(entry.activity);
  return all;
}

void ActivityTable::expire() {
  const runtime::Instant now = env_.now();
  next_expiry_ = now + kReportInterval;
  std::erase_if(mounts_, [&](const auto& mount) { return now - mount.second.received > kMountExpiry; });
  std::erase_if(volume_last_used_, [&](const auto& volume) { return now - volume.second > kVolumeExpiry; });
  std::erase_if(volumes_, [&](const auto& volume) { return !volume_last_used_.contains(volume.first); });
}

}  // namespace claudefs::admin
