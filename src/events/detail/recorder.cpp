#include "events/recorder.h"

#include <algorithm>

#include "base/log.h"
#include "events/detail/alert_events.h"
#include "events/detail/node_events.h"
#include "runtime/rounds.h"

namespace claudefs::events {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr runtime::Duration kSettleTime = 3s;  // until a new process has heard from the other nodes
constexpr runtime::Duration kConfirmAlertsAfter = 5s;
constexpr runtime::Duration kObserveUnhealthyEvery = 15s;
constexpr runtime::Duration kLoadEvery = 10s;
constexpr std::size_t kMaxLoads = 12;

void warn_unless_passing(const Result<void>& outcome) {
  if (outcome) return;
  const Errc code = outcome.error().code;
  if (code != Errc::unsupported && code != Errc::conflict && !is_retryable(code))
    log::warn("events", "events cannot be recorded", {log::kv("error", outcome.error().text)});
}

}  // namespace

Recorder::Recorder(Parts parts) : parts_(std::move(parts)), scope_(parts_.env.executor()) {
  scope_.spawn(watch_nodes());
  scope_.spawn(watch_alerts());
}

// Reads only local state until something has changed or a confirmation is due.
Task<void> Recorder::watch_nodes() {
  runtime::Env& env = parts_.env;
  co_await env.executor().sleep(kSettleTime);
  for (;; co_await runtime::sleep_until_round(env.executor(), 1s)) {
    if (!parts_.leads()) {
      known_.reset();
      confirm_at_ = observe_at_ = {};
      continue;
    }
    const bool has_changed = known_ && topology_of(parts_.map(), known_->topology) != known_->topology;
    if (!has_changed && env.now() < confirm_at_) continue;
    const Result<void> recorded = co_await record_nodes();
    warn_unless_passing(recorded);
    if (recorded || recorded.error().code == Errc::unsupported)
      confirm_at_ = env.now() + std::chrono::seconds(recorded ? kConfirmSeconds : 5);
    if (has_changed) observe_at_ = {};
  }
}

Task<Result<void>> Recorder::record_nodes() {
  EventState state = co_await parts_.router.call(kEventsShard, ReadEventState());
  // A node that was cut off during the call has a stale view.
  if (!parts_.leads()) co_return fail(Errc::conflict, "another node leads");
  const RecordEvents op = compare_nodes(state, parts_.map(), seconds_now(parts_.env));
  co_await parts_.router.call(kEventsShard, op);
  if (op.topology) state.topology = *op.topology;
  known_ = std::move(state);
  co_return Result<void>();
}

Task<void> Recorder::watch_alerts() {
  runtime::Env& env = parts_.env;
  for (runtime::Instant load_at{};; co_await runtime::sleep_until_round(env.executor(), 1s)) {
    if (!known_) {
      previous_.reset();
      loads_.clear();
      continue;
    }
    if (env.now() >= load_at) {
      load_at = env.now() + kLoadEvery;
      if (loads_.size() == kMaxLoads) loads_.erase(loads_.begin());
      if (const Result<LoadRates> load = co_await parts_.load()) loads_.push_back(*load);
    }
    if (env.now() < observe_at_) continue;
    // Once in every minute of the clock, so that the series has no gaps.
    observe_at_ = env.now() + std::chrono::seconds(61 - seconds_now(env) % 60);
    Result<Observation> seen = co_await parts_.observe();
    if (!seen || !seen->is_healthy) observe_at_ = std::min(observe_at_, env.now() + kObserveUnhealthyEvery);
    if (!seen) continue;
    for (Topic& topic : seen->alerts) topic.text.resize(std::min(topic.text.size(), kMaxTextBytes));
    const Result<void> recorded = co_await record_alerts(*seen);
    warn_unless_passing(recorded);
    if (!recorded) observe_at_ = std::min(observe_at_, env.now() + kConfirmAlertsAfter);
    warn_unless_passing(co_await record_sample(std::move(seen->figures)));
  }
}

Task<Result<void>> Recorder::record_alerts(const Observation& seen) {
  const EventState state = co_await parts_.router.call(kEventsShard, ReadEventState());
  if (!parts_.leads()) co_return fail(Errc::conflict, "another node leads");
  const AlertChanges changes = compare_alerts(state, previous_, seen, seconds_now(parts_.env));
  previous_ = seen.alerts;
  if (changes.is_unconfirmed) observe_at_ = std::min(observe_at_, parts_.env.now() + kConfirmAlertsAfter);
  if (changes.op.alerts) co_await parts_.router.call(kEventsShard, changes.op);
  co_return Result<void>();
}

Task<Result<void>> Recorder::record_sample(std::vector<u64> figures) {
  const i64 now = seconds_now(parts_.env);
  if (figures.empty() || loads_.empty() || now / 60 == sampled_minute_) co_return Result<void>();
  const auto mean = [this](double LoadRates::* rate, double scale) {
    double sum = 0;
    for (const LoadRates& load : loads_) sum += load.*rate;
    const double value = sum * scale / static_cast<double>(loads_.size());
    return value > 0 ? static_cast<u64>(std::min(value, 1e17)) : 0;  // clients report the load
  };
  figures.resize(kFigureCount);
  figures[kReadBytes] = mean(&LoadRates::read_bytes, 1);
  figures[kWrittenBytes] = mean(&LoadRates::written_bytes, 1);
  figures[kMilliOperations] = mean(&LoadRates::operations, 1e3);
  figures[kBusyMicroseconds] = mean(&LoadRates::busy_seconds, 1e6);
  loads_.clear();
  sampled_minute_ = now / 60;
  const AddSample op{{now, std::move(figures)}};
  co_await parts_.router.call(kEventsShard, op);
  co_return Result<void>();
}

}  // namespace claudefs::events
