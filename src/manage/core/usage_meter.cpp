#include "manage/core/usage_meter.h"

#include <algorithm>
#include <set>

#include "events/usage.h"
#include "manage/core/residence_sample.h"
#include "manage/core/tenant_admin.h"
#include "meta/directory_pages.h"
#include "meta/feed.h"
#include "meta/tier.h"
#include "runtime/periodic.h"

namespace claudefs::manage {
namespace {

constexpr i64 kUsagePeriodSeconds = i64{4} * 3600;  // divides a day, so that a month is complete when it ends
constexpr i64 kMaxUsageGapSeconds = i64{7} * 86'400;  // a longer one may be a wrong clock
constexpr i64 kUsageRetrySeconds = 300;
constexpr std::size_t kMaxProjectDepth = 2048;

i64 wall_seconds_of(runtime::Env& env) { return env.wall_now().ns / 1'000'000'000; }

// Finds the paths of directories without a session. It lists each ancestor once.
class ProjectPaths {
 public:
  explicit ProjectPaths(cluster::Router& router) : router_(router) {}

  // Returns an empty path for a directory that is gone.
  runtime::Task<Result<std::string>> path_of(InodeId directory) {
    std::string path;
    for (std::size_t depth = 0; depth < kMaxProjectDepth; ++depth) {
      if (!entries_.contains(directory)) {
        const Result<bool> has_parent = co_await list_parent_of(directory).result();
        if (!has_parent && has_parent.error().code != Errc::stale) co_return fail(has_parent.error());
        if (has_parent && !*has_parent) co_return path.empty() ? "/" : path;
        if (!entries_.contains(directory)) break;
      }
      const meta::EntryName& entry = entries_.at(directory);
      path.insert(0, "/" + entry.name);
      directory = entry.directory;
    }
    co_return std::string();
  }

  // The directory itself and those above it, as far as path_of() has found them.
  std::vector<InodeId> chain_of(InodeId directory) const {
    std::vector<InodeId> chain(1, directory);
    while (entries_.contains(chain.back()) && chain.size() < kMaxProjectDepth)
      chain.push_back(entries_.at(chain.back()).directory);
    return chain;
  }

 private:
  runtime::Task<Result<bool>> list_parent_of(InodeId directory) {
    const InodeId parent =
        (co_await router_.call(directory.shard(), meta::GetAttributes(directory))).inode.parent;
    if (parent == InodeId{}) co_return false;
    if (!listed_.insert(parent).second) co_return true;
    for (meta::DirectoryPages pages(router_, parent, false); !pages.at_end();)
      for (auto& entry : co_await pages.next())
        if (entry.dentry.type == meta::FileType::directory)
          entries_[entry.dentry.inode] = {parent, std::move(entry.dentry.name)};
    co_return true;
  }

  cluster::Router& router_;
  std::set<InodeId> listed_;
  std::map<InodeId, meta::EntryName> entries_;
};

class UsageMeter {
 public:
  explicit UsageMeter(admin::Cluster cluster) : cluster_(cluster), router_(cluster.router), paths_(router_) {}

  runtime::Task<Result<std::vector<events::UsageReading>>> measure() {
    if (router_.shard_count() == 0) co_await router_.refresh();
    for (ShardId shard{0}; shard.value < router_.shard_count(); ++shard.value) co_await add_usage_of(shard);
    co_await add_names();
    co_await add_residence();
    std::vector<events::UsageReading> all;
    for (auto& [subject, reading] : readings_) all.push_back(std::move(reading));
    co_return all;
  }

 private:
  using Kind = meta::QuotaKind;

  // Skips the users' rows, which are the most.
  runtime::Task<Result<void>> add_usage_of(ShardId shard) {
    const meta::QuotaSubject after_users{Kind::user, VolumeId{UINT32_MAX}, UINT64_MAX};
    meta::ListQuota ask;
    for (meta::ListQuotaReply page; !page.end;) {
      page = co_await router_.call(shard, ask);
      for (const auto& [subject, use] : page.rows) {
        ask.after = subject.kind == Kind::user ? after_users : subject;
        if (subject.kind == Kind::user || subject.kind == Kind::tenant || use.bytes <= 0) continue;
        readings_[subject].subject = subject;
        readings_[subject].bytes += static_cast<u64>(use.bytes);
      }
    }
    co_return Result<void>();
  }

  runtime::Task<Result<void>> add_names() {
    const TenantAdmin tenants{router_};
    auto owners = co_await tenants.owners();
    std::map<VolumeId, std::string> volumes;
    for (const meta::Volume& volume : (co_await router_.call(ShardId{0}, meta::ListVolumes())).whole())
      if (volume.state == meta::VolumeState::active) volumes[volume.id] = volume.name;
    std::erase_if(readings_, [&](const auto& each) { return !volumes.contains(each.first.volume); });
    for (auto& [subject, reading] : readings_) {
      reading.names = {owners[subject.volume].tenant, volumes[subject.volume]};
      if (subject.kind == Kind::directory) reading.names.path = co_await paths_.path_of(InodeId{subject.id});
    }
    co_return Result<void>();
  }

  // A volume that cannot be sampled is still charged in full.
  runtime::Task<Result<void>> add_residence() {
    const bool had_store = (co_await router_.call(ShardId{0}, meta::FindTier())).version != 0;
    std::set<VolumeId> sampled;
    const meta::ListFeeds::Reply listed = co_await router_.call(ShardId{0}, meta::ListFeeds());
    for (const meta::Feed& feed : listed.feeds) {
      const auto volume = readings_.find({Kind::volume, feed.volume});
      if (!had_store || volume == readings_.end() || !feed.consumers.contains(meta::kIndexConsumer)) continue;
      const auto sample = co_await sample_residence(cluster_, feed.volume, volume->second.bytes).result();
      if (!runtime::report_outcome("usage_sample", sample)) continue;
      sampled.insert(feed.volume);
      for (const auto& [cell, bytes] : *sample) add_sampled(feed.volume, cell.first, cell.second, bytes);
    }
    for (auto& [subject, reading] : readings_) {
      reading.is_sampled = !had_store || sampled.contains(subject.volume);
      if (!had_store) reading.flash = reading.bytes;
    }
    co_return Result<void>();
  }

  void add_sampled(VolumeId volume, u32 gid, InodeId project, SampledBytes bytes) {
    std::vector<meta::QuotaSubject> subjects = {{Kind::volume, volume}, {Kind::group, volume, gid}};
    for (const InodeId directory : paths_.chain_of(project))
      subjects.push_back({Kind::directory, volume, directory.value});
    for (const meta::QuotaSubject& subject : subjects)
      if (const auto found = readings_.find(subject); found != readings_.end()) {
        found->second.flash += bytes.flash;
        found->second.bucket += bytes.bucket;
      }
  }

  admin::Cluster cluster_;
  cluster::Router& router_;
  ProjectPaths paths_;
  std::map<meta::QuotaSubject, events::UsageReading> readings_;
};

runtime::Task<Result<i64>> usage_recorded_through(cluster::Router* router) {
  co_return (co_await router->call(ShardId{0}, events::ReadUsage())).through;
}

// Returns when the next measurement is due.
runtime::Task<Result<i64>> record_usage_if_due(admin::Cluster cluster) {
  const i64 period = wall_seconds_of(cluster.env) / kUsagePeriodSeconds;
  const i64 through = co_await usage_recorded_through(&cluster.router);
  if (through / kUsagePeriodSeconds < period) co_await record_usage(cluster);
  co_return (period + 1) * kUsagePeriodSeconds;
}

}  // namespace

runtime::Task<Result<void>> record_usage(admin::Cluster cluster) {
  const i64 through = co_await usage_recorded_through(&cluster.router);
  const i64 now = wall_seconds_of(cluster.env);
  if (through >= now) co_return Result<void>();
  if (through == 0) {
    co_await cluster.router.call(ShardId{0}, events::RecordUsage{now, now, {}, true});
    co_return Result<void>();
  }
  UsageMeter meter(cluster);
  const std::vector<events::UsageReading> readings = co_await meter.measure();
  for (i64 from = std::max(through, now - kMaxUsageGapSeconds); from < now;) {
    events::RecordUsage op{from, std::min(now, events::month_begin(events::month_at(from) + 1))};
    for (std::span rest(readings); !op.is_last;) {
      const std::span part = rest.first(std::min(rest.size(), events::kMaxUsageRows));
      rest = rest.subspan(part.size());
      op.readings.assign(part.begin(), part.end());
      op.is_last = rest.empty();
      co_await cluster.router.call(ShardId{0}, op);
    }
    from = op.to;
  }
  co_return Result<void>();
}

runtime::Task<void> record_usage_periodically(admin::Cluster cluster, std::function<bool()> leads) {
  for (i64 due_at = 0;;) {
    co_await runtime::sleep_until_round(cluster.env.executor(), std::chrono::seconds(10));
    if (!leads() || wall_seconds_of(cluster.env) < due_at) continue;
    const Result<i64> next = co_await record_usage_if_due(cluster).result();
    if (!next && next.error().code == Errc::unsupported) continue;
    runtime::report_outcome("usage_history", next);
    due_at = next.value_or(wall_seconds_of(cluster.env) + kUsageRetrySeconds);
  }
}

}  // namespace claudefs::manage
