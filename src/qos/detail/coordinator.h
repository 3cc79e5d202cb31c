// Grants credit for the whole cluster under the rules. It lives on the leader of shard 0 for one term.
#pragma once

#include "cluster/alert.h"
#include "qos/detail/latency.h"
#include "qos/detail/ledger.h"
#include "qos/detail/scheduler.h"

namespace claudefs::qos {

struct Consumer {
  SessionId session{};  // 0: background work
  Payer payer;
  u32 tenant = 0;
  std::optional<std::string> client;  // unknown until its first keep-alive
};

class Coordinator {
 public:
  explicit Coordinator(runtime::Executor& executor)
      : executor_(executor), wake_(executor), scope_(executor) {}

  void configure(const meta::QosRules& rules);
  u64 version() const { return version_; }
  bool has_rules() const { return !rules_.empty(); }
  runtime::Task<AcquireCredit::Reply> acquire(Consumer consumer, AcquireCredit request);
  // As acquire(), but outside the ledger: for credit that a node spends.
  runtime::Task<AcquireCredit::Reply> schedule(Consumer consumer, AcquireCredit request);
  AccountStatus charge(const Consumer& consumer, Resource resource, u64 served);
  void note_recall(const Payer& payer) { recalled_at_[payer] = executor_.now(); }
  GetStatus::Reply status() const;
  void add_alerts(std::vector<cluster::Alert>& alerts) const;

 private:
  using RuleKey = std::tuple<meta::QosScope, u32, std::string>;  // only a client's has a name
  struct ActiveRule {
    meta::QosRule rule;
    ByResource<RateClass> classes;
    LatencyWindow latency;
    u64 target_us() const { return rule.get(meta::QosSetting::p99_us); }
  };

  ActiveRule* find(meta::QosScope scope, u32 id = 0, const std::string& name = {});
  Scheduler::Request classify(const Consumer& consumer, std::size_t resource);
  bool is_limited(const Scheduler::Request& request, std::size_t resource) const;
  runtime::Task<void> run();
  void sample(runtime::Duration elapsed);

  runtime::Executor& executor_;
  u64 version_ = 0;
  bool has_targets_ = false;
  std::map<RuleKey, ActiveRule> rules_;
  ByResource<Scheduler> schedulers_;
  ByResource<Backoff> backoffs_;
  ByResource<Ledger> ledgers_{Ledger(Resource::read), Ledger(Resource::write), Ledger(Resource::ops)};
  std::map<Payer, runtime::Instant> recalled_at_;
  runtime::Instant configured_at_;
  runtime::Condition wake_;
  runtime::Scope scope_;
};

}  // namespace claudefs::qos
