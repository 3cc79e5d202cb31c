#include "events/notifier.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "events/detail/node_events.h"
#include "runtime/rounds.h"

namespace claudefs::events {
using namespace std::chrono_literals;
using runtime::Task;
namespace {

constexpr runtime::Duration kPollEvery = 3s;

}  // namespace

Notifier::Notifier(Parts parts) : parts_(std::move(parts)), scope_(parts_.env.executor()) {
  scope_.spawn(run());
}

Task<void> Notifier::run() {
  for (;; co_await runtime::sleep_until_round(parts_.env.executor(), kPollEvery)) {
    if (!parts_.is_configured()) {
      error_.clear();
      unreachable_since_.reset();
      continue;
    }
    const runtime::Instant began = parts_.env.now();  // the agreed time may jump when a node rejoins
    const Result<void> outcome = co_await send_pending();
    if (outcome || !is_retryable(outcome.error().code)) {
      unreachable_since_.reset();
      has_reported_quorum_ = false;
      continue;
    }
    if (!unreachable_since_) unreachable_since_ = began;
    co_await report_lost_quorum();
  }
}

// Fails only if the cluster does.
Task<Result<void>> Notifier::send_pending() {
  known_ = co_await parts_.router.call(kEventsShard, ReadChannel(parts_.channel));
  const ChannelState& state = known_.state;
  const i64 now = seconds_now(parts_.env);
  if (!known_.has_pending) {
    error_.clear();
    backoff_.reset();
    retry_at_ = {};
  }
  const bool is_free = state.holder == parts_.self || state.held_until <= now;
  UpdateChannel op{parts_.channel, parts_.self, sent_below_,
                   known_.has_pending && is_free && parts_.env.now() >= retry_at_};
  const auto own = state.senders.find(parts_.self);
  const bool is_registered = own != state.senders.end() && own->second > now - kSenderSeconds / 3;
  if (!op.claims && is_registered && sent_below_ <= state.next) co_return Result<void>();
  UpdateChannel::Reply claimed = co_await parts_.router.call(kEventsShard, op);
  if (claimed.batch.empty()) co_return Result<void>();
  if (co_await attempt(std::move(claimed.batch))) sent_below_ = claimed.batch_end;
  // After a failure this lets another node try.
  op.sent_below = sent_below_;
  op.claims = false;
  co_await parts_.router.call(kEventsShard, op);
  co_return Result<void>();
}

// Nothing can be recorded or claimed now, so the first sender that is up reports it.
Task<void> Notifier::report_lost_quorum() {
  const i64 now = seconds_now(parts_.env);
  const i64 since = now - (parts_.env.now() - unreachable_since_.value_or(parts_.env.now())) / 1s;
  if (has_reported_quorum_ || now - since <= kOutageSeconds || parts_.env.now() < retry_at_) co_return;
  for (const auto& [node, updated] : known_.state.senders)
    if (node < parts_.self && parts_.is_up(node)) co_return;
  Event event{.time = since + kOutageSeconds, .type = EventType::raised, .since = since};
  event.topic = {"no_quorum", Severity::critical,
                 fmt::format("node {} cannot reach a quorum of the metadata: bring back a majority of the "
                             "nodes, or check its network",
                             parts_.self)};
  if (silenced_until(known_.silences, event.topic, now) != 0) co_return;
  has_reported_quorum_ = co_await attempt(std::vector<Event>(1, event));
}

Task<bool> Notifier::attempt(std::vector<Event> batch) {
  const Result<void> sent = co_await parts_.send(std::move(batch));
  error_ = sent ? "" : sent.error().text;
  if (sent) backoff_.reset();
  retry_at_ = parts_.env.now() + (sent ? runtime::Duration() : backoff_.next());
  if (!sent) log::warn("events", "alerts cannot be sent, and will be retried", {log::kv("error", error_)});
  co_return sent.has_value();
}

}  // namespace claudefs::events
