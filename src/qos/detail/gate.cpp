#include "qos/gate.h"

#include <list>

#include "base/log.h"
#include "base/mutant.h"
#include "meta/lease_operations.h"
#include "qos/messages.h"
#include "runtime/deadline.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
using runtime::Duration;
using runtime::Instant;
using runtime::Task;
namespace {

constexpr u64 kTurnAmount = 64 * 1024;  // a large request pays in turns with the others
constexpr Duration kPrefetch = 200ms;
constexpr Duration kRecallGrace = 1s;
constexpr Duration kSchedulerTimeout = 5s;  // longer than an election
constexpr Duration kRecheck = 250ms;

// The credit for one resource.
struct Account {
  explicit Account(runtime::Executor& executor) : turn(executor), changed(executor) {}
  // About what was spent within kPrefetch.
  i64 recent(Instant now) const {
    const double age = std::chrono::duration<double>(now - spent_at) / kPrefetch;
    return static_cast<i64>(spent / (1 + age));
  }
  void spend(u64 amount, Instant now) {
    spent =
        spent / (1 + std::chrono::duration<double>(now - spent_at) / kPrefetch) + static_cast<double>(amount);
    spent_at = now;
    balance -= static_cast<i64>(amount);
  }
  bool is_low(Instant now) const { return limited && balance < static_cast<i64>(unpaid) + recent(now) / 2; }

  bool limited = false, refilling = false;
  u64 answered_version = 0;  // of the rules
  i64 balance = 0;
  u64 unpaid = 0;  // by all that wait
  double spent = 0;
  Instant spent_at;
  runtime::Mutex turn;
  runtime::Condition changed;
};

struct Payment {
  Payment(Account& from, u64 amount) : account(from), left(amount) { account.unpaid += left; }
  Payment(const Payment&) = delete;
  ~Payment() { account.unpaid -= left; }
  void pay(u64 amount, Instant now) {
    account.spend(amount, now);
    account.unpaid -= amount;
    left -= amount;
  }
  Account& account;
  u64 left;
};

// `start` is alive while the recall is. The connection, which owns this frame, outlives the gate.
Task<Result<net::Reply>> serve_recall([[maybe_unused]] std::shared_ptr<Instant> start,
                                      Task<Result<net::Reply>> recall) {
  co_return co_await std::move(recall).result();
}

Task<Result<net::TypedReply<net::Empty>>> acknowledge() { co_return net::TypedReply<net::Empty>(); }

}  // namespace

struct Gate::State {
  State(runtime::Executor& on, cluster::Router& to)
      : executor(on), router(to), accounts{Account(on), Account(on), Account(on)}, scope(on) {}

  Account& account_of(Resource resource) { return accounts.at(std::to_underlying(resource)); }

  // A waiting call may hold a kernel lock that the recall needs, and other clients wait for that.
  bool is_recall_late() {
    drop_ended_recalls();
    return !recalls.empty() && executor.now() - *recalls.front().lock() >= kRecallGrace &&
           !CFS_MUTANT(qos_blocks_recall);
  }
  void drop_ended_recalls() {
    while (!recalls.empty() && recalls.front().expired()) recalls.pop_front();
  }

  Task<void> pay(Resource resource, u64 amount) {
    Account& account = account_of(resource);
    for (Payment payment(account, amount); payment.left != 0;) {
      const auto turn = co_await account.turn.lock();
      u64 part = std::min(payment.left, kTurnAmount);
      while (account.balance < static_cast<i64>(part)) {
        refill_if_low(resource);
        if (!account.limited || stopped || unreachable || is_recall_late()) {
          part = payment.left;
          break;
        }
        co_await account.changed.wait_until(executor.now() + kRecheck);
      }
      payment.pay(part, executor.now());
      if (unreachable) account.balance = 0;
    }
    refill_if_low(resource);
  }

  void refill_if_low(Resource resource) {
    Account& account = account_of(resource);
    if (!stopped && !account.refilling && account.is_low(executor.now())) scope.spawn(refill(resource));
  }

  // Any new rule marks all resources as limited, and only a request for credit shows which ones are not.
  void ask_if_unknown(Resource resource) {
    Account& account = account_of(resource);
    if (!stopped && !account.refilling && account.limited && account.answered_version < version)
      scope.spawn(refill(resource, true));
  }

  Task<void> refill(Resource resource, bool must_ask = false) {
    Account& account = account_of(resource);
    account.refilling = true;
    while (!stopped && (std::exchange(must_ask, false) || account.is_low(executor.now()))) {
      const i64 wanted = static_cast<i64>(account.unpaid) + account.recent(executor.now()) - account.balance;
      const AcquireCredit request{resource, static_cast<u64>(std::max<i64>(wanted, 1)),
                                  std::exchange(latency, {})};
      const cluster::RequestId id{session};
      const auto reply = co_await runtime::with_deadline(executor, executor.now() + kSchedulerTimeout,
                                                         router.call(ShardId(), request, id));
      account.changed.notify_all();
      if (!reply) {
        if (!std::exchange(unreachable, true) && reply.error().code != Errc::cancelled)
          log::warn("qos", "limits are suspended until metadata shard 0 answers",
                    {log::kv("error", reply.error().text)});
        co_await executor.sleep(kRecheck);
        break;
      }
      unreachable = false;
      account.answered_version = reply->version;
      account.balance += static_cast<i64>(reply->granted);
      target = std::chrono::microseconds(reply->target_us);
      if (reply->unlimited && reply->version >= version) account.limited = false;
    }
    account.refilling = false;
  }

  runtime::Executor& executor;
  cluster::Router& router;
  std::array<Account, meta::kQosResources.size()> accounts;
  u64 version = 0;
  SessionId session{};
  bool stopped = false, unreachable = false;
  Duration target{};
  LatencyCounts latency;
  std::list<std::weak_ptr<Instant>> recalls;  // when each began
  runtime::Scope scope;
};

Gate::Timer::Timer(const std::shared_ptr<State>& state) : state_(state), start_(state->executor.now()) {}

Gate::Timer::~Timer() {
  if (const auto state = state_.lock()) state->latency += {1, state->executor.now() - start_ > state->target};
}

Gate::Gate(runtime::Env& env, cluster::Router& router, net::MethodTable* pushes)
    : state_(std::make_shared<State>(env.executor(), router)) {
  if (pushes != nullptr) listen(*pushes);
}

void Gate::listen(net::MethodTable& pushes) {
  pushes.on<AnnounceRules>([this](AnnounceRules message, const net::Request&) {
    announce(message.version, message.session);
    return acknowledge();
  });
  pushes.intercept(meta::Recall::kMethod,
                   [this](const net::MethodTable::Handler& next, net::Request request) {
                     auto start = std::make_shared<Instant>(state_->executor.now());
                     state_->drop_ended_recalls();
                     state_->recalls.push_back(start);
                     return serve_recall(std::move(start), next(std::move(request)));
                   });
}

Task<Gate::Timer> Gate::admit(Resource resource, u64 amount) {
  if (state_->account_of(resource).limited) co_await state_->pay(resource, amount);
  co_return timer();
}

Gate::Timer Gate::timer() const { return state_->target == Duration() ? Timer() : Timer(state_); }

bool Gate::is_free(Resource resource) const {
  state_->ask_if_unknown(resource);
  return state_->target == Duration() && !state_->account_of(resource).limited;
}

void Gate::announce(u64 version, SessionId session) {
  state_->session = session;
  if (version <= state_->version) return;
  state_->version = version;
  for (Account& account : state_->accounts) {
    account.balance = account.limited ? std::min<i64>(account.balance, 0) : 0;
    account.limited = true;
  }
}

void Gate::stop() { state_->stopped = true; }

}  // namespace claudefs::qos
