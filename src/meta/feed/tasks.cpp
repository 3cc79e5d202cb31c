#include "meta/feed/tasks.h"

#include "meta/detail/volumes.h"
#include "meta/feed/catalog.h"
#include "meta/feed/log.h"
#include "meta/hlc.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::meta::feed {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

constexpr u32 kRowsPerTrim = 2048;
constexpr ShardId kCatalogShard{0};

Hlc time_at(ShardService& service, ShardId shard) {
  return std::max(hlc_of(service.env().wall_now()), service.machine(shard)->last_hlc());
}

std::vector<history::KeyValue> feed_heads(const ReadContext& state) {
  return history::read_rows(state, key_of(Section::head).take(), history::kAllRows);
}

bool is_due_for_trim(const ReadContext& state, const std::string& head, Hlc now) {
  return state.get(head) && needs_trim(state, history::volume_in(head), now);
}

Task<void> trim_feeds(ShardService* service, ShardId shard, Term) {
  runtime::Env& env = service->env();
  const ShardMachine& machine = *service->machine(shard);
  for (;;) {
    co_await env.executor().sleep_until(runtime::next_round(env.now(), 5s));
    if (!machine.may_have_feed()) continue;
    const Hlc now = time_at(*service, shard);
    for (const history::KeyValue& head : co_await read_warmed(*service, shard, feed_heads)) {
      const TrimFeed trim{history::volume_in(head.key), kRowsPerTrim};
      while (co_await read_warmed(*service, shard, is_due_for_trim, head.key, now)) {
        const runtime::Instant began = env.now();
        if (!runtime::report_outcome("feed_trim", co_await service->propose_op(shard, trim), shard)) break;
        co_await env.executor().sleep(env.now() - began + 1ms);  // clients come first
      }
    }
  }
}

Task<Result<void>> measure_consumers(ShardService* service, Feed feed) {
  for (const auto& [name, consumer] : feed.consumers) {
    UpdateConsumer update{feed.volume, name, UpdateConsumer::Action::note_lag};
    const FeedStatus status{feed.volume, consumer.cursor.at};
    for (u16 shard = 0; shard < service->shard_count(); ++shard)
      update.state.lag.add((co_await service->call_op(ShardId{shard}, status)).lag);
    if (update.state.lag != consumer.lag) co_await service->propose_op(kCatalogShard, std::move(update));
  }
  co_return Result<void>();
}

Task<void> watch_consumers(ShardService* service, ShardId shard, Term) {
  if (shard != kCatalogShard) co_return;
  const ShardMachine& machine = *service->machine(shard);
  for (;;) {
    co_await service->env().executor().sleep_until(runtime::next_round(service->env().now(), 15s));
    if (!machine.may_have_feed()) continue;
    for (const Feed& feed : co_await read_warmed(*service, shard, all_feeds)) {
      if (is_deleted(machine.reader(), feed.volume))
        runtime::report_outcome("feed_removal", co_await service->propose_op(shard, SetFeed(feed.volume, 0)),
                                shard);
      else if (feed.start != Hlc{})  // until then its consumers have no cursors
        runtime::report_outcome("feed_lag", co_await measure_consumers(service, feed), shard);
    }
  }
}

std::string problem_of(const Feed& feed, const FeedConsumer& consumer, Hlc now) {
  if (consumer.lag.gap) return "has missed changes; run it with --resync, or delete it";
  if (!consumer.error.empty()) return "fails: " + consumer.error;
  if (consumer.lag.pending != 0 && hlc_after(consumer.lag.oldest, feed.retention_seconds * 500) < now)
    return "is behind by more than half the retention; run it, or delete it";
  return {};
}

void add_index_alert(const Volume& volume, const FeedConsumer& indexer, Hlc now,
                     std::vector<cluster::Alert>& alerts) {
  const bool is_late =
      indexer.lag.gap || (indexer.lag.pending != 0 && hlc_after(indexer.lag.oldest, 60'000) < now);
  if (!is_late && indexer.error.empty()) return;
  alerts.push_back(
      {"index_stale",
       fmt::format("the index of the volume '{}' {}", volume.name,
                   indexer.error.empty()
                       ? "is more than a minute behind; it catches up while all shards are available"
                       : "is not updated: " + indexer.error)});
}

void add_alerts(ShardService* service, std::vector<cluster::Alert>& alerts) {
  if (!service->leads(kCatalogShard)) return;
  const ReadContext& state = service->machine(kCatalogShard)->reader();
  for (const Feed& feed : all_feeds(state)) {
    const std::optional<Volume> volume = load_volume(state, feed.volume);
    if (!volume || volume->state != VolumeState::active) continue;
    for (const auto& [name, consumer] : feed.consumers)
      if (name == kIndexConsumer)
        add_index_alert(*volume, consumer, time_at(*service, kCatalogShard), alerts);
      else if (const std::string problem = problem_of(feed, consumer, time_at(*service, kCatalogShard));
               !problem.empty())
        alerts.push_back({"feed_consumer", fmt::format("the consumer '{}' of changes in the volume '{}' {}",
                                                       name, volume->name, problem)});
  }
}

}  // namespace

void add_tasks(ShardService& service) {
  service.add_leader_task(std::bind_front(trim_feeds, &service));
  service.add_leader_task(std::bind_front(watch_consumers, &service));
  service.add_alert_source(std::bind_front(add_alerts, &service));
}

}  // namespace claudefs::meta::feed
