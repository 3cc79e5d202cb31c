#include "admin/activity.h"

#include <algorithm>
#include <utility>

#include "base/crc32c.h"
#include "runtime/scope.h"

namespace claudefs::admin {
namespace {

constexpr std::size_t kMaxNameBytes = 255;
constexpr std::size_t kMaxThreadsPerInterval = 8192;  // further ones count towards no job
constexpr runtime::Duration kMountExpiry = kReportInterval * 3 / 2;
constexpr runtime::Duration kVolumeExpiry = std::chrono::hours(1);

// Mounts of a volume choose the same node, so the number of series does not multiply by that of the nodes.
std::string collector_address(const cluster::ClusterMap& map, u64 choice) {
  for (std::size_t step = 0; step < map.nodes.size(); ++step) {
    const std::size_t i = (choice + step) % map.nodes.size();
    if (map.nodes[i].state == cluster::NodeState::up) return map.nodes[i].address;
  }
  // The map may be out of date.
  return map.nodes.empty() ? "" : map.nodes[choice % map.nodes.size()].address;
}

// The name becomes a label, and one that is not UTF-8 would fail the whole scrape.
bool is_label_safe(const std::string& volume) {
  return !volume.empty() && volume.size() <= kMaxNameBytes &&
         std::ranges::all_of(volume, [](char c) { return c > ' ' && c <= '~'; });
}

bool is_bounded(const LoadOfJobs& jobs) {
  return jobs.size() <= kMaxJobsPerReport + 1 &&
         std::ranges::all_of(jobs, [](const auto& job) { return job.first.size() <= kMaxJobNameBytes; });
}

runtime::Task<Result<net::TypedReply<net::Empty>>> take_report(ActivityTable* table, ReportActivity report) {
  co_await table->add(std::move(report));
  co_return net::TypedReply<net::Empty>();
}

runtime::Task<Result<net::TypedReply<ListActivity::Reply>>> list_mounts(ActivityTable* table) {
  ListActivity::Reply reply{table->active_mounts(), {}};
  for (MountActivity& mount : reply.mounts) reply.jobs.push_back(std::move(mount.jobs));
  co_return net::TypedReply<ListActivity::Reply>{std::move(reply), {}};
}

}  // namespace

void Load::add(const client::OperationSample& sample) {
  ++operations;
  latency_ns += static_cast<u64>(sample.latency.count());
  (sample.operation == client::OperationClass::read ? read_bytes : written_bytes) += sample.bytes;
}

void Load::add(const Load& other) {
  operations += other.operations;
  latency_ns += other.latency_ns;
  read_bytes += other.read_bytes;
  written_bytes += other.written_bytes;
}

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
  const bool has_row = users.size() < kMaxUsersPerReport || users.contains(sample.uid);
  users[has_row ? sample.uid : kOtherUsers].add(sample);
  if (!new_thread_ || sample.thread == 0) return;
  auto thread = threads_.find(sample.thread);
  if (thread == threads_.end()) {
    if (threads_.size() >= kMaxThreadsPerInterval) return;
    thread = threads_.try_emplace(sample.thread).first;
    unnamed_threads_.push_back(sample.thread);
    new_thread_->notify_one();
  }
  thread->second.load.add(sample);
}

// At once, because a short process has ended by the time of the report.
runtime::Task<void> ActivityMeter::name_jobs(Source source) {
  for (;;) {
    while (unnamed_threads_.empty()) co_await new_thread_->wait();
    const std::vector<u32> threads = std::exchange(unnamed_threads_, {});
    std::vector<std::string> jobs(threads.size());
    co_await source.env.offload().run([&] { std::ranges::transform(threads, jobs.begin(), source.job_of); });
    for (std::size_t i = 0; i < threads.size(); ++i)
      if (const auto found = threads_.find(threads[i]); found != threads_.end())
        found->second.job = jobs[i].substr(0, kMaxJobNameBytes);
  }
}

LoadOfJobs ActivityMeter::take_jobs() {
  LoadOfJobs jobs;
  unnamed_threads_.clear();
  for (const auto& [id, thread] : std::exchange(threads_, {})) {
    const bool has_row = jobs.size() < kMaxJobsPerReport || jobs.contains(thread.job);
    if (!thread.job.empty()) jobs[has_row ? thread.job : kOtherJobs].add(thread.load);
  }
  return jobs;
}

runtime::Task<void> ActivityMeter::report(Source source) {
  runtime::Env& env = source.env;
  const u64 id = env.random().next();
  u64 choice = crc32c(as_bytes(source.volume));
  u64 recalls = source.lease_recalls();
  runtime::Scope naming(env.executor());
  if (source.job_of) {
    if (!new_thread_) new_thread_.emplace(env.executor());
    naming.spawn(name_jobs(source));
  }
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
    report.activity.jobs = take_jobs();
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
      activity.users.size() > kMaxUsersPerReport + 1 || !is_bounded(activity.jobs))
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
