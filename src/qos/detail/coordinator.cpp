#include "qos/detail/coordinator.h"

#include <fmt/format.h>

#include "base/mutant.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
using meta::QosScope;
namespace {

constexpr runtime::Duration kMaxQueueTime = 1s;     // the router resends a request after 2 s
constexpr u64 kMaxReported = u64{1} << 40;          // keeps clients' numbers from overflowing sums
constexpr runtime::Duration kRuleGrace = 3s;        // until all clients know of new rules, or of a new leader
constexpr runtime::Duration kRecallMemory = 300ms;  // nodes repeat it in each report

struct Queued {
  Queued(Scheduler& in, Scheduler::Request& added) : scheduler(in), request(added) { scheduler.add(request); }
  Queued(const Queued&) = delete;
  ~Queued() { scheduler.remove(request); }
  Scheduler& scheduler;
  Scheduler::Request& request;
};

}  // namespace

void Coordinator::configure(const meta::QosRules& rules) {
  if (rules.version == version_ && rules.all.size() == rules_.size()) return;
  if (std::exchange(version_, rules.version) != rules.version) configured_at_ = executor_.now();
  has_targets_ = false;
  for (Scheduler& scheduler : schedulers_) scheduler.flush();  // requests point into the old rules
  auto old = std::exchange(rules_, {});
  for (const meta::QosRule& rule : rules.all) {
    const RuleKey key{rule.scope, rule.id, rule.scope == QosScope::client ? rule.name : ""};
    ActiveRule& active = rules_[key];
    if (old[key].rule.settings == rule.settings) active = std::move(old[key]);
    active.rule = rule;
    has_targets_ |= active.target_us() != 0;
    for (const Resource resource : meta::kQosResources) {
      active.classes[std::to_underlying(resource)].max = static_cast<double>(rule.max(resource));
      active.classes[std::to_underlying(resource)].min = static_cast<double>(rule.min(resource));
    }
  }
  const ActiveRule* total = find(QosScope::total);
  for (std::size_t i = 0; i < schedulers_.size(); ++i) {
    schedulers_[i].total.max = total == nullptr ? 0 : total->classes[i].max;
    if (has_targets_) continue;
    schedulers_[i].best_effort = {};
    backoffs_[i] = {};
  }
  if (scope_.running() == 0) scope_.spawn(run());
}

Coordinator::ActiveRule* Coordinator::find(QosScope scope, u32 id, const std::string& name) {
  const auto found = rules_.find({scope, id, name});
  return found == rules_.end() ? nullptr : &found->second;
}

Scheduler::Request Coordinator::classify(const Consumer& consumer, std::size_t resource) {
  Scheduler::Request request;
  const auto level = [&](u64 id, ActiveRule* active) {
    if (active != nullptr) request.classes.push_back(&active->classes[resource]);
    const u64 weight = active == nullptr ? 0 : active->rule.get(meta::QosSetting::weight);
    return Scheduler::Level{id, static_cast<double>(weight == 0 ? meta::kDefaultQosWeight : weight)};
  };
  auto& [top, volume, session] = request.path;
  if (consumer.session == SessionId{}) {
    top = level(0, find(QosScope::background));
    return request;
  }
  top = volume = level(consumer.payer.volume.value, find(QosScope::volume, consumer.payer.volume.value));
  if (consumer.tenant != 0) top = level(u64{consumer.tenant} << 32, find(QosScope::tenant, consumer.tenant));
  session = level(consumer.session.value, find(QosScope::client, 0, consumer.client.value_or("")));
  return request;
}

bool Coordinator::is_limited(const Scheduler::Request& request, std::size_t resource) const {
  return has_targets_ || schedulers_[resource].total.max != 0 ||
         std::ranges::any_of(request.classes, [](const RateClass* each) { return each->max != 0; });
}

AccountStatus Coordinator::charge(const Consumer& consumer, Resource resource, u64 served) {
  const std::size_t index = std::to_underlying(resource);
  const runtime::Instant now = executor_.now();
  Ledger& ledger = ledgers_.at(index);
  if (!is_limited(classify(consumer, index), index) || CFS_MUTANT(qos_node_trusts_clients))
    ledger.forget(consumer.payer);
  else if (now - configured_at_ >= kRuleGrace)
    ledger.charge(consumer.payer, std::min(served, kMaxReported), now);
  const auto recall = recalled_at_.find(consumer.payer);
  return {ledger.is_overdrawn(consumer.payer),
          recall != recalled_at_.end() && now - recall->second < kRecallMemory,
          {}};
}

runtime::Task<AcquireCredit::Reply> Coordinator::acquire(Consumer consumer, AcquireCredit request) {
  if (consumer.session == SessionId{}) co_return co_await schedule(std::move(consumer), request);
  Ledger& ledger = ledgers_.at(std::to_underlying(request.resource));
  const u64 wanted = std::min(request.amount, kMaxReported);
  request.amount = wanted + ledger.debt(consumer.payer);
  AcquireCredit::Reply reply = co_await schedule(consumer, request);
  if (!CFS_MUTANT(qos_node_charges_twice))
    reply.granted = ledger.grant(consumer.payer, reply.granted, executor_.now());
  reply.granted = std::min(reply.granted, wanted);
  co_return reply;
}

runtime::Task<AcquireCredit::Reply> Coordinator::schedule(Consumer consumer, AcquireCredit request) {
  AcquireCredit::Reply reply{.granted = std::min(request.amount, kMaxReported), .version = version_};
  if (ActiveRule* volume = find(QosScope::volume, consumer.payer.volume.value)) {
    reply.target_us = volume->target_us();
    const u64 operations = std::min(request.latency.operations, kMaxReported);
    volume->latency.add({operations, std::min(request.latency.slow, operations)});
  }
  Scheduler& scheduler = schedulers_.at(std::to_underlying(request.resource));
  Scheduler::Request waiting = classify(consumer, std::to_underlying(request.resource));
  if (!is_limited(waiting, std::to_underlying(request.resource))) {
    reply.unlimited = !has_rules() || consumer.client || consumer.session == SessionId{};
    co_return reply;
  }
  runtime::Promised<u64> granted(executor_);
  waiting.best_effort = reply.target_us == 0;
  waiting.wanted = reply.granted;
  waiting.grant = [&granted](u64 amount) { granted.set(amount); };
  const Queued queued(scheduler, waiting);
  wake_.notify_all();
  reply.granted = (co_await granted.wait_until(executor_.now() + kMaxQueueTime)).value_or(0);
  co_return reply;
}

runtime::Task<void> Coordinator::run() {
  for (runtime::Instant sampled = executor_.now(); has_rules();) {
    const runtime::Instant now = executor_.now();
    if (now - sampled >= 1s) sample(now - std::exchange(sampled, now));
    runtime::Instant next = sampled + 1s;
    for (Scheduler& scheduler : schedulers_) next = std::min(next, scheduler.dispatch(now));
    co_await wake_.wait_until(next);
  }
}

void Coordinator::sample(runtime::Duration elapsed) {
  Pressure pressure = Pressure::none;
  for (auto& [key, active] : rules_) {
    for (RateClass& each : active.classes) each.sample(elapsed);
    if (active.target_us() != 0) pressure = std::max(pressure, active.latency.end_second());
  }
  if (CFS_MUTANT(qos_never_backs_off)) pressure = Pressure::none;
  for (std::size_t i = 0; i < schedulers_.size(); ++i) {
    RateClass& others = schedulers_[i].best_effort;
    others.sample(elapsed);
    others.max = backoffs_[i].update(pressure, static_cast<double>(others.rate), meta::kQosResources[i]);
    schedulers_[i].total.sample(elapsed);
    schedulers_[i].forget_idle();
    ledgers_[i].expire(executor_.now());
  }
  std::erase_if(recalled_at_,
                [this](const auto& each) { return executor_.now() - each.second > kRecallMemory; });
}

GetStatus::Reply Coordinator::status() const {
  GetStatus::Reply reply;
  for (const auto& [key, active] : rules_) {
    reply.rules.push_back({active.rule, {}, active.latency.sum()});
    for (std::size_t i = 0; i < schedulers_.size(); ++i)
      reply.rules.back().rates[meta::kQosResources[i]] =
          (active.rule.scope == QosScope::total ? schedulers_[i].total : active.classes[i]).rate;
  }
  for (const Scheduler& scheduler : schedulers_) reply.backing_off |= scheduler.best_effort.max != 0;
  return reply;
}

void Coordinator::add_alerts(std::vector<cluster::Alert>& alerts) const {
  for (const auto& [key, active] : rules_)
    if (active.latency.needs_alert())
      alerts.push_back(
          {"latency_target_missed",
           fmt::format(
               "volume '{}' misses its p99 target of {} ms: {:.1f} % of the last minute's operations met it. "
               "Reduce its load, add nodes, or raise the target with `claudefs qos set`",
               active.rule.name, static_cast<double>(active.target_us()) / 1000,
               100 * active.latency.sum().attainment()),
           false});
}

}  // namespace claudefs::qos
