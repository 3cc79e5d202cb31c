// Reports what this node serves each payer, and makes the requests of those that do not pay wait for credit.
// docs/decisions/0052-qos-enforcement.md
#pragma once

#include "qos/detail/floors.h"
#include "qos/detail/request_cost.h"

namespace claudefs::qos {

class Enforcer {
 public:
  Enforcer(runtime::Env& env, cluster::Router& router, const meta::ShardService& shards,
           std::shared_ptr<Floors> floors)
      : env_(env), router_(router), shards_(shards), floors_(std::move(floors)), scope_(env.executor()) {}

  void announce(u64 version);  // makes it active for a while
  bool is_active() const { return active_; }
  u64 version() const { return version_; }
  const std::shared_ptr<Floors>& floors() const { return floors_; }
  // Errors: overloaded, after which clients retry.
  runtime::Task<Result<void>> admit(Payer payer, RequestCost cost);
  void stop();

 private:
  struct Account;
  using AccountPtr = std::shared_ptr<Account>;

  bool is_limited(const Account& account) const;
  runtime::Task<bool> wait_for_credit(AccountPtr account, i64 amount);
  runtime::Task<void> refill(AccountPtr account);
  runtime::Task<void> report_while_active();
  runtime::Task<void> report();

  runtime::Env& env_;
  cluster::Router& router_;
  const meta::ShardService& shards_;
  const std::shared_ptr<Floors> floors_;
  std::map<std::pair<Payer, Resource>, AccountPtr> accounts_;
  u64 version_ = 0;
  runtime::Instant announced_at_;
  bool active_ = false, stopped_ = false;
  runtime::Scope scope_;
};

}  // namespace claudefs::qos
