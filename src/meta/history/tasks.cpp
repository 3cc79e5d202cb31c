#include "meta/history/tasks.h"

#include <set>

#include <fmt/chrono.h>

#include "meta/detail/volumes.h"
#include "meta/history/catalog.h"
#include "meta/history/commands.h"
#include "meta/history/tenant_space.h"
#include "meta/hlc.h"
#include "meta/recovery_points.h"
#include "meta/retention/checks.h"
#include "meta/warming.h"
#include "runtime/backoff.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"
#include "runtime/scope.h"

namespace claudefs::meta::history {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr runtime::Duration kFreezeTimeout = 5s;
constexpr runtime::Duration kScheduleInterval = 5s;
constexpr runtime::Duration kScheduleRetryMin = 2s, kScheduleRetryMax = 1min;
constexpr runtime::Duration kExpiryInterval = 10min;
constexpr runtime::Duration kMeasureIntervalMin = 10s;
constexpr int kMeasurePauseFactor = 10;  // times the duration of a pass
constexpr i64 kTemporarySeconds = 86'400;
constexpr ShardId kCatalogShard{0};

// Expiry goes by count and not by age, so neither an outage nor a wrong clock deletes the last snapshots.
std::vector<SnapshotId> expired_snapshots(const ReadContext& state, VolumeId volume, i64 now) {
  std::map<u32, i64> to_keep;
  for (const ScheduleRule& rule : load_catalog(state, volume).schedule)
    to_keep[rule.interval_seconds] = rule.keep;
  const bool orphaned = is_deleted(state, volume);
  std::vector<Snapshot> all = all_snapshots(state, volume);
  std::ranges::reverse(all);
  std::vector<SnapshotId> expired;
  for (const Snapshot& snapshot : all) {
    if (snapshot.state != SnapshotState::ready || !check_deletable(snapshot) ||
        !retention::check_snapshot_deletable(state, snapshot))
      continue;
    const auto rule = to_keep.find(snapshot.interval_seconds);
    const bool is_point_source = snapshot.name.starts_with(kPointSourcePrefix) && queue_end(state, volume);
    if (orphaned || (rule != to_keep.end() && --rule->second < 0) ||
        (snapshot.temporary && !is_point_source && now - snapshot.created.seconds > kTemporarySeconds))
      expired.push_back(snapshot.ref.id);
  }
  return expired;
}

// The reads of each round of CatalogWorker::poll(). Returns false if there are no snapshots.
bool read_catalog_queues(const ReadContext& state) {
  if (!is_used(state, Table::snapshot)) return false;
  for (const Section section : {Section::queued, Section::flattening}) reads_of_scan(row_key(section))(state);
  return true;
}

// Likewise for maintain_shard().
bool read_maintenance_queues(const ReadContext& state) {
  if (!is_used(state, Table::snapshot)) return false;
  reads_of_scan(row_key(Section::frozen))(state);
  for (const Section section : {Section::dropped, Section::indexing})
    (void)first_row(state, row_key(section));
  return true;
}

// Works on each volume with one task at a time.
class CatalogWorker {
 public:
  explicit CatalogWorker(ShardService& service)
      : service_(service),
        state_(service.machine(kCatalogShard)->reader()),
        scope_(service.env().executor()) {}

  Task<void> poll() {
    if (!co_await read_warmed(service_, kCatalogShard, read_catalog_queues)) co_return;
    start_for(Section::queued);
    start_for(Section::flattening);
    if (now() >= next_measure_) scope_.spawn(measure_space());
    if (now() < next_schedule_) co_return;
    co_await service_.machine(kCatalogShard)->warm_if_cold(reads_of_scan(row_key(Section::catalog)));
    next_schedule_ = now() + kScheduleInterval;
    std::erase_if(timers_, [this](const auto& each) {
      return !running_.contains(each.first) && is_deleted(state_, each.first);
    });
    start_for(Section::catalog);
  }

 private:
  struct Timers {
    runtime::Instant schedule{}, expiry{};
    runtime::Backoff retry{kScheduleRetryMin, kScheduleRetryMax};
    // Most failures are brief, such as an election. But each attempt slows the volume's clients down.
    void back_off(runtime::Instant now) { schedule = now + retry.next(); }
  };
  runtime::Instant now() const { return service_.env().now(); }
  // As commands see the time.
  i64 seconds() const {
    return time_of(std::max(hlc_of(service_.env().wall_now()), service_.machine(kCatalogShard)->last_hlc()))
        .seconds;
  }

  void start_for(Section section) {
    for (const KeyValue& row : read_rows(state_, row_key(section), kAllRows))
      if (running_.insert(volume_in(row.key)).second) scope_.spawn(run(volume_in(row.key)));
  }

  Task<void> measure_space() {
    const runtime::Instant began = now();
    next_measure_ = runtime::Instant::never();
    runtime::report_outcome("snapshot_space", co_await measure_tenants(&service_));
    next_measure_ = now() + std::max(kMeasureIntervalMin, kMeasurePauseFactor * (now() - began));
  }

  Task<void> run(VolumeId volume) {
    const bool is_flattening = state_.get(row_key(Section::flattening, volume)).has_value();
    if (is_flattening)
      runtime::report_outcome("clone_flatten", co_await try_finish_clone(&service_, volume));
    else
      runtime::report_outcome("snapshot_catalog", co_await work(volume));
    running_.erase(volume);
  }

  Task<Result<void>> work(VolumeId volume) {
    Timers& timers = timers_[volume];
    const bool deleted = is_deleted(state_, volume);
    if (!deleted && now() >= timers.schedule && co_await queue_due(volume)) timers.expiry = {};
    while (const auto next = first_row(state_, row_key(Section::queued, volume))) {
      const Result<void> taken = co_await take_snapshot(&service_, ref_in(next->key)).result();
      if (!taken) {
        timers.back_off(now());
        co_return taken;
      }
      timers.retry.reset();
    }
    if (!deleted && now() < timers.expiry) co_return Result<void>();
    std::vector<SnapshotId> expired =
        co_await read_warmed(service_, kCatalogShard, expired_snapshots, volume, seconds());
    DeleteSnapshots expire{volume, std::move(expired)};
    const bool is_all = expire.ids.size() <= kMaxSnapshotBatch;
    if (!is_all) expire.ids.resize(kMaxSnapshotBatch);
    if (!expire.ids.empty()) co_await service_.propose_op(kCatalogShard, std::move(expire));
    if (is_all) timers.expiry = now() + kExpiryInterval;
    co_return Result<void>();
  }

  // A rule is due once in each of its intervals since 1970. Returns true if one was.
  Task<bool> queue_due(VolumeId volume) {
    if (first_row(state_, row_key(Section::queued, volume))) co_return false;
    Catalog catalog = load_catalog(state_, volume);
    const i64 at = seconds();
    bool any = false;
    for (const ScheduleRule& rule : catalog.schedule) {
      const u32 interval = rule.interval_seconds;
      if (at / interval <= catalog.last_run[interval] / interval) continue;
      CreateSnapshot create{
          .volume = volume, .interval_seconds = interval, .token = service_.env().random().next()};
      create.name = fmt::format("auto-{}-{:%Y%m%d-%H%M%S}", format_interval(interval),
                                fmt::gmtime(static_cast<std::time_t>(at)));
      any = true;
      if (!co_await service_.propose_op(kCatalogShard, std::move(create))) timers_[volume].back_off(now());
    }
    co_return any;
  }

  ShardService& service_;
  const ReadContext& state_;
  std::set<VolumeId> running_;
  std::map<VolumeId, Timers> timers_;
  runtime::Instant next_schedule_{}, next_measure_{};
  runtime::Scope scope_;
};

}  // namespace

Task<void> run_catalog(ShardService* service, ShardId shard, runtime::Condition* queued) {
  if (shard != kCatalogShard) co_return;
  CatalogWorker worker(*service);
  for (;;) {
    co_await queued->wait_until(runtime::next_round(service->env().now(), 1s));
    co_await worker.poll();
  }
}

void add_snapshot_alerts(ShardService* service, std::vector<cluster::Alert>& alerts) {
  if (!service->leads(kCatalogShard)) return;
  const ReadContext& state = service->machine(kCatalogShard)->reader();
  for (const KeyValue& row : read_rows(state, row_key(Section::catalog), kAllRows)) {
    const auto catalog = decode_row<Catalog>(row.value);
    if (catalog.schedule.empty()) continue;
    Result<void> works = check_snapshot_limit(state, volume_in(row.key));
    if (catalog.count >= kMaxSnapshots) works = fail(Errc::too_big, "it has too many; delete some");
    if (works && !catalog.schedule_fails) continue;
    const std::optional<Volume> volume = load_volume(state, volume_in(row.key));
    if (!volume || volume->state != VolumeState::active) continue;
    alerts.push_back(
        {"snapshot_schedule", fmt::format("scheduled snapshots of the volume '{}' fail: {}", volume->name,
                                          works ? catalog.error : works.error().text)});
  }
}

Task<void> maintain_shard(ShardService* service, ShardId shard, std::shared_ptr<runtime::Semaphore> batches) {
  runtime::Env& env = service->env();
  const ReadContext& state = service->machine(shard)->reader();
  std::map<SnapshotRef, runtime::Instant> frozen_since;
  for (runtime::Instant next = env.now();;) {
    co_await env.executor().sleep_until(next);
    const runtime::Instant began = env.now();
    next = runtime::next_round(began, 1s);
    if (!co_await read_warmed(*service, shard, read_maintenance_queues)) continue;
    auto before = std::exchange(frozen_since, {});
    for (const KeyValue& row : read_rows(state, row_key(Section::frozen), kAllRows)) {
      const SnapshotRef ref{volume_in(row.key), SnapshotId{decode_row<NumberRecord>(row.value).value}};
      frozen_since[ref] = before.try_emplace(ref, began).first->second;
      if (began - frozen_since[ref] >= kFreezeTimeout)
        runtime::report_outcome("snapshot_thaw", co_await service->propose_op(shard, ThawVolume(ref, true)),
                                shard);
    }
    if (!first_row(state, row_key(Section::dropped)) && !first_row(state, row_key(Section::indexing)))
      continue;
    const auto turn = co_await batches->acquire();
    const runtime::Instant admitted = env.now();
    bool worked = false;
    if (first_row(state, row_key(Section::dropped)))
      worked |= runtime::report_outcome("snapshot_purge",
                                        co_await service->propose_op(shard, PurgeSnapshots()), shard);
    if (first_row(state, row_key(Section::indexing)))
      worked |=
          runtime::report_outcome("link_index", co_await service->propose_op(shard, IndexLinks()), shard);
    if (!worked) continue;
    co_await env.executor().sleep(
        std::min<runtime::Duration>(env.now() - admitted + 1ms, 100ms));  // clients come first
    next = env.now();
  }
}

}  // namespace claudefs::meta::history
