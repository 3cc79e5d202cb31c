#include "data/space_reservation.h"

#include <algorithm>
#include <utility>

#include "data/capacity.h"
#include "data/detail/index/placement.h"
#include "data/detail/segments/nodes.h"
#include "data/messages.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

// Two nodes with space are enough to store anything. A third one keeps that true if one of them fails.
constexpr std::size_t kReservedNodes = 3;
// A node may get a whole mirror of the content, and before that the shards of attempts in wider layouts.
constexpr u64 kReservedPerByte = 2;
constexpr u64 kReserveAheadMin = 256_KiB;
constexpr u64 kReserveAheadMax = 64_MiB;
constexpr runtime::Duration kReserveTimeout = 20s;
constexpr runtime::Duration kReserveWait = 2s;  // of a write
constexpr runtime::Duration kReserveRetryAfter = 10s;
constexpr runtime::Duration kReserveRenewEvery = 1s;
constexpr runtime::Duration kReleaseWait = 200ms;
constexpr runtime::Duration kRefusalGapMax = 5s;

// A burst of writes outruns a reservation that only doubles with each round trip. So it starts larger where
// hundreds of writers can afford that.
u64 initial_reserve_ahead(const Nodes& nodes) {
  constexpr u64 kShareOfNode = 1024, kMax = 8_MiB;
  const u64 free_per_node = capacity_of(nodes.map()).free_bytes / std::max<std::size_t>(nodes.total(), 1);
  return std::clamp(free_per_node / kShareOfNode, kReserveAheadMin, kMax);
}

}  // namespace

SpaceReservation::SpaceReservation(runtime::Env& env, Nodes& nodes, runtime::Scope& scope)
    : env_(env),
      nodes_(nodes),
      scope_(scope),
      ahead_(kReserveAheadMin),
      extending_(env.executor()),
      answered_(env.executor()) {}

bool SpaceReservation::covers(u64 more) const {
  const runtime::Instant now = env_.now();
  std::size_t covering = 0;
  for (const auto& [node, grant] : grants_)
    if (now < grant.valid_until && grant.limit >= accepted_ + static_cast<i64>(more)) ++covering;
  return widest_layout(covering, nodes_.total()).has_value();
}

i64 SpaceReservation::limit_of(NodeId node) const {
  const auto at = grants_.find(node);
  return at != grants_.end() && env_.now() < at->second.valid_until ? at->second.limit : 0;
}

// Those that have granted the most. Among equals a hash spreads the writers over the cluster.
std::vector<NodeId> SpaceReservation::preferred_nodes() const {
  std::vector<NodeId> out = nodes_.writable_by_map();
  out = rank_nodes(SegmentId{nodes_.writer().value}, std::move(out));
  std::ranges::stable_sort(out, std::ranges::greater{}, [this](NodeId node) { return limit_of(node); });
  out.resize(std::min(out.size(), kReservedNodes));
  return out;
}

Task<SpaceReservation::Outcome> SpaceReservation::extend(u64 more, Buffered buffered, bool is_blocked) {
  const auto lock = co_await extending_.lock();
  if (covers(more)) co_return Outcome::reserved;
  if (env_.now() < unknown_until_) co_return Outcome::unknown;
  ++round_;
  ahead_ = std::clamp(2 * std::max(ahead_, more), initial_reserve_ahead(nodes_), kReserveAheadMax);
  const Demand demand{.more = more, .ahead = ahead_, .is_blocked = is_blocked};
  const runtime::Instant deadline = env_.now() + kReserveWait;
  co_await ask_all(preferred_nodes(), demand, buffered, deadline);
  co_await ask_all(nodes_.writable_by_map(), demand, buffered, deadline);
  if (covers(more)) {
    first_refusal_.reset();
    co_return Outcome::reserved;
  }
  if (!first_refusal_ || env_.now() - last_refusal_ > kRefusalGapMax) first_refusal_ = env_.now();
  last_refusal_ = env_.now();
  scope_.spawn(nodes_.refresh());  // a node may have been added
  const Outcome outcome = failure();
  if (outcome == Outcome::unknown)
    unknown_until_ = env_.now() + kReserveRetryAfter;
  else
    return_surplus(buffered());
  co_return outcome;
}

// Refused writers that kept grants too small for their next write would block each other.
void SpaceReservation::return_surplus(u64 buffered) {
  for (const auto& [node, grant] : grants_)
    if (grant.limit > accepted_ && !grant.in_flight) ask(node, {.buffered = buffered});
}

// Ends as soon as enough nodes have granted the demand.
Task<void> SpaceReservation::ask_all(std::vector<NodeId> nodes, Demand demand, Buffered buffered,
                                     runtime::Instant deadline) {
  while (!covers(demand.more)) {
    demand.buffered = buffered();
    bool waits = false;
    for (const NodeId node : nodes) {
      Grant& grant = grants_[node];
      if (!grant.in_flight && std::exchange(grant.asked_in, round_) != round_) ask(node, demand);
      waits |= grant.in_flight;
    }
    if (!waits || !co_await answered_.wait_until(deadline)) co_return;
  }
}

SpaceReservation::Outcome SpaceReservation::failure() const {
  std::size_t refusing = 0, full = 0;
  for (const auto& [node, grant] : grants_) {
    if (grant.refused_in != round_) continue;
    ++refusing;
    if (grant.is_full) ++full;
  }
  const std::size_t total = std::max(nodes_.total(), refusing);
  if (refusing == 0 || widest_layout(total - refusing, total)) return Outcome::unknown;
  return widest_layout(total - full, total) ? Outcome::contended : Outcome::full;
}

void SpaceReservation::begin_write(u64 bytes, u64 buffered) {
  accepted_ += static_cast<i64>(bytes);
  pending_ += bytes;
  if (accepted_ < renew_at_) return;
  ahead_ = std::min(2 * ahead_, kReserveAheadMax);
  renew(buffered);
}

void SpaceReservation::renew(u64 buffered) {
  if (!extending_.try_lock()) return;
  const std::vector<NodeId> preferred = preferred_nodes();
  for (const NodeId node : preferred) {
    const Grant& grant = grants_[node];
    if (!grant.in_flight) ask(node, {.buffered = buffered, .ahead = grant.is_contended ? 0 : ahead_});
  }
  release_except(preferred);
}

void SpaceReservation::release_except(const std::vector<NodeId>& kept) {
  for (auto& [node, grant] : grants_) {
    if (!grant.is_held || grant.in_flight || std::ranges::count(kept, node) != 0) continue;
    grant = {.in_flight = true};
    scope_.spawn(send(node, {.writer = nodes_.writer()}, 0, 0));
  }
}

void SpaceReservation::ask(NodeId node, Demand demand) {
  const u64 unstored = demand.buffered + pending_;
  const u64 needed = unstored + demand.more;
  const ReserveSpace request{nodes_.writer(), needed * kReservedPerByte,
                             (needed + demand.ahead) * kReservedPerByte, demand.is_blocked};
  Grant& grant = grants_[node];
  // The node drops what exceeds this request before its reply arrives.
  grant.limit = std::min(grant.limit, accepted_ + static_cast<i64>(demand.more + demand.ahead));
  grant.in_flight = grant.is_held = true;
  if (demand.ahead != 0) renew_at_ = accepted_ + static_cast<i64>(demand.more + demand.ahead / 2);
  scope_.spawn(send(node, request, accepted_ - static_cast<i64>(unstored), grant.asked_in));
}

Task<void> SpaceReservation::send(NodeId node, ReserveSpace request, i64 stored, u64 round) {
  const runtime::Instant sent = env_.now();
  const auto reply = co_await nodes_.call(node, request, kReserveTimeout).result();
  Grant& grant = grants_[node];
  grant.in_flight = false;
  grant.is_contended = reply && reply->message.is_contended;
  if (reply && request.max_bytes != 0) {
    const auto limit_with = [stored](u64 bytes) {
      return stored + static_cast<i64>(bytes / kReservedPerByte);
    };
    const i64 granted = limit_with(reply->message.bytes);
    // A full node leaves a writer its reservation. Inline data never uses that up, so it would last for ever.
    grant.limit = reply->message.is_full ? std::min(granted, std::max(grant.limit, stored)) : granted;
    grant.valid_until = sent + ReserveSpace::kLifetime / 2;
    grant.is_full = reply->message.is_full;
    if (grant.limit < limit_with(request.min_bytes)) grant.refused_in = round;
    if (covers(0)) unknown_until_ = {};
  }
  answered_.notify_all();
}

void SpaceReservation::keep_renewed(runtime::Scope& scope, runtime::Event& stopping, Buffered buffered) {
  if (scope.accepting() && !std::exchange(is_renewing_, true))
    scope.spawn(renew_while_used(&stopping, std::move(buffered)));
}

Task<void> SpaceReservation::renew_while_used(runtime::Event* stopping, Buffered buffered) {
  const auto is_released = [this] {
    return std::ranges::none_of(grants_,
                                [](const auto& at) { return at.second.is_held || at.second.in_flight; });
  };
  for (i64 before = accepted_; !co_await stopping->wait_until(env_.now() + kReserveRenewEvery);) {
    const u64 lately = static_cast<u64>(accepted_ - std::exchange(before, accepted_));
    ahead_ = std::clamp(lately, initial_reserve_ahead(nodes_), kReserveAheadMax);
    if (lately + pending_ + buffered() != 0 || !extending_.try_lock())
      renew(buffered());
    else if (is_released())
      break;
    else
      release_except({});
  }
  for (const runtime::Instant deadline = env_.now() + kReleaseWait; !is_released();) {
    release_except({});
    if (!co_await answered_.wait_until(deadline)) break;
  }
  is_renewing_ = false;
}

}  // namespace claudefs::data
