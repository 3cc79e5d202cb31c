#include "qos/detail/enforcer.h"

#include "base/mutant.h"
#include "runtime/deadline.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
using runtime::Duration;
using runtime::Instant;
using runtime::Task;
namespace {

constexpr Duration kReportInterval = 100ms;
constexpr Duration kReportTimeout = 1s;  // before the router would send it again, and it would count twice
constexpr Duration kAnnouncementLifetime = 30s;
constexpr Duration kSuspendAfter = 5s;  // without an announcement; longer than an election
constexpr u32 kMaxHeldRequests = 1024;  // leaves room for keep-alives among a connection's calls

struct HoldLimits {
  Duration max_hold;  // below the timeouts of released clients
  i64 floor;          // per second; at this rate their largest requests finish before they give up
  i64 prefetch;
};
constexpr ByResource<HoldLimits> kHoldLimits{
    {{3s, 256 << 10, 64 << 10}, {4s, 256 << 10, 64 << 10}, {1s, 20, 4}}};

}  // namespace

struct Enforcer::Account {
  class Held {
   public:
    Held(Account& account, i64 amount) : account_(account), amount_(amount) {
      ++account_.held_requests;
      account_.held_amount += amount_;
    }
    Held(const Held&) = delete;
    ~Held() {
      --account_.held_requests;
      account_.held_amount -= amount_;
    }

   private:
    Account& account_;
    i64 amount_;
  };

  Account(runtime::Executor& executor, Payer of, Resource in, Floors& of_node)
      : payer(std::move(of)),
        resource(in),
        floors(of_node.of(payer, resource)),
        turn(executor),
        changed(executor) {}

  const HoldLimits& limits() const { return kHoldLimits.at(std::to_underlying(resource)); }
  // Lends `amount` if the loans under `floor` stay within `rate`. The debt is bounded, so that it can be
  // repaid.
  bool borrow(Floor& floor, i64 rate, i64 amount, Instant now) {
    if (!floor.take(amount, rate, now)) return false;
    if (balance > -overdraft_of(resource)) balance -= amount;
    return true;
  }
  // Full buffers pass at once. The rate matters only if recalls never end, as when it causes them itself.
  bool borrow_for_recall(i64 amount, Instant now) {
    return status.recalled && !CFS_MUTANT(qos_node_blocks_recall) &&
           borrow(floors->during_recalls, overdraft_of(resource) / (Floor::kBurst / 1s), amount, now);
  }

  const Payer payer;
  const Resource resource;
  const std::shared_ptr<AccountFloors> floors;
  AccountStatus status{.layout = {1, 2}};  // until the first reply, rather charge too little
  u64 unreported = 0;
  bool needs_report = false, refilling = false;
  u64 unlimited_version = 0;
  i64 balance = 0;  // of the credit that this reactor has acquired
  i64 held_amount = 0;
  u32 held_requests = 0;
  Instant used_at;
  runtime::Mutex turn;
  runtime::Condition changed;
};

void Enforcer::announce(u64 version) {
  version_ = std::max(version_, version);
  announced_at_ = env_.now();
  if (!stopped_ && !std::exchange(active_, true)) scope_.spawn(report_while_active());
}

void Enforcer::stop() {
  stopped_ = true;
  for (const auto& [key, account] : accounts_) account->changed.notify_all();
}

bool Enforcer::is_limited(const Account& account) const {
  return !stopped_ && account.unlimited_version < version_ && env_.now() - announced_at_ < kSuspendAfter;
}

Task<Result<void>> Enforcer::admit(Payer payer, RequestCost cost) {
  for (const Resource resource : meta::kQosResources) {
    if (cost.of(resource) == 0) continue;
    AccountPtr& account = accounts_[{payer, resource}];
    if (!account) account = std::make_shared<Account>(env_.executor(), payer, resource, *floors_);
    account->used_at = env_.now();
    account->needs_report = true;
    const u64 amount = cost.of(resource, account->status.layout);
    if (!account->status.overdrawn)
      account->unreported += amount;
    else if (is_limited(*account) && !co_await wait_for_credit(account, static_cast<i64>(amount)))
      co_return fail(Errc::overloaded, "this client exceeds a QoS rule: see `claudefs qos list`");
  }
  co_return Result<void>();
}

// Any credit admits a request, and the next one waits for the rest. So no request is too large.
Task<bool> Enforcer::wait_for_credit(AccountPtr account, i64 amount) {
  if (account->held_requests >= kMaxHeldRequests || account->held_amount > overdraft_of(account->resource))
    co_return false;
  const Instant deadline = env_.now() + account->limits().max_hold;
  const Account::Held held(*account, amount);
  const auto turn = co_await account->turn.lock();
  while (account->balance <= 0) {
    if (!is_limited(*account) || account->borrow_for_recall(amount, env_.now())) co_return true;
    if (!std::exchange(account->refilling, true)) scope_.spawn(refill(account));
    if (env_.now() >= deadline)
      co_return account->borrow(account->floors->always, account->limits().floor, amount, env_.now());
    co_await account->changed.wait_until(deadline);
  }
  account->balance -= amount;
  co_return true;
}

Task<void> Enforcer::refill(AccountPtr account) {
  while (is_limited(*account) && account->balance <= account->held_amount) {
    const i64 wanted = account->held_amount + account->limits().prefetch - account->balance;
    const AcquireForClient request{{account->payer, account->resource, static_cast<u64>(wanted)}};
    const auto reply = co_await runtime::with_deadline(env_.executor(), env_.now() + kSuspendAfter,
                                                       router_.call(ShardId(), request));
    if (!reply) {
      co_await env_.executor().sleep(kReportInterval);
      continue;
    }
    account->balance += static_cast<i64>(reply->granted);
    if (reply->unlimited) account->unlimited_version = reply->version;
    account->changed.notify_all();
  }
  account->refilling = false;
}

Task<void> Enforcer::report_while_active() {
  while (!stopped_ && env_.now() - announced_at_ < kAnnouncementLifetime) {
    co_await report();
    co_await env_.executor().sleep(kReportInterval);
  }
  accounts_.clear();
  active_ = false;
}

// A report that fails is dropped: clients may have had no way to get credit either.
Task<void> Enforcer::report() {
  std::erase_if(accounts_, [now = env_.now()](const auto& each) {
    return now - each.second->used_at > kIdleAccountLifetime;
  });
  ReportUsage request{.recalled = shards_.recalled_sessions()};
  std::vector<AccountPtr> reported;
  for (const auto& [key, account] : accounts_) {
    if (!std::exchange(account->needs_report, false) && account->held_requests == 0 &&
        !account->status.recalled)
      continue;
    request.served.push_back({account->payer, account->resource, std::exchange(account->unreported, 0)});
    reported.push_back(account);
  }
  if (reported.empty() && request.recalled.empty()) co_return;
  const auto reply = co_await runtime::with_deadline(env_.executor(), env_.now() + kReportTimeout,
                                                     router_.call(ShardId(), std::move(request)));
  if (!reply || reply->accounts.size() != reported.size()) co_return;
  for (std::size_t i = 0; i < reported.size(); ++i) {
    reported[i]->status = reply->accounts[i];
    reported[i]->changed.notify_all();
  }
}

}  // namespace claudefs::qos
