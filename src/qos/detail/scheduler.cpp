#include "qos/detail/scheduler.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
using runtime::Duration;
using runtime::Instant;
namespace {

constexpr Duration kBurst = 250ms;  // how far a class may catch up
// A grant covers a slice of time. Slices shrink with the queue, so that all get a turn in each round.
constexpr Duration kRound = 250ms, kMinSlice = 1ms, kMaxSlice = 20ms;
constexpr int kReservedSlices = 5;  // more than a round trip, or a class would never get beyond its minimum

double seconds(Duration time) { return std::chrono::duration<double>(time).count(); }

double available(Instant tag, double rate, Instant now, Duration slice) {
  return rate * seconds(std::min(now - tag, kBurst) + slice);
}

void advance(Instant& tag, double rate, double amount, Instant now) {
  tag = std::max(tag, now - kBurst) + Duration(static_cast<i64>(amount / rate * 1e9));
}

Instant limit_of(const RateClass& of) { return of.max == 0 ? Instant() : of.limit_tag; }

Instant own_limit(const Scheduler::Request& request) {
  Instant latest;
  for (const RateClass* each : request.classes) latest = std::max(latest, limit_of(*each));
  return latest;
}

Instant reservation_of(const RateClass& of) {
  if (CFS_MUTANT(qos_ignores_minimums)) return Instant::never();
  return of.min == 0 ? Instant::never() : of.reservation_tag;
}

}  // namespace

void RateClass::sample(Duration elapsed) {
  rate = static_cast<u64>(static_cast<double>(std::exchange(granted, 0)) / seconds(elapsed));
}

void Scheduler::add(Request& request) {
  for (std::size_t level = 0; level < kLevels; ++level) {
    request.path[level].share = &shares_[level][request.path[level].id];
    request.path[level].share->used = true;
  }
  queue_.push_back(&request);
}

void Scheduler::flush() {
  for (Request* request : std::exchange(queue_, {})) request->grant(0);
}

void Scheduler::forget_idle() {
  for (const Request* request : queue_)
    for (const Level& level : request->path) level.share->used = true;
  for (auto& level : shares_) {
    std::erase_if(level, [](const auto& entry) { return !entry.second.used; });
    for (auto& [id, share] : level) share.used = false;
  }
}

Instant Scheduler::due(const Request& request) const {
  Instant at = std::max(limit_of(total), request.best_effort ? limit_of(best_effort) : Instant());
  for (const RateClass* each : request.classes) at = std::min(at, reservation_of(*each));
  return std::max(at, own_limit(request));
}

Instant Scheduler::dispatch(Instant now) {
  for (;;) {
    Instant next = Instant::never();
    for (const Request* request : queue_) next = std::min(next, due(*request));
    if (next > now) return next;
    grant_next(now);
  }
}

void Scheduler::grant_next(Instant now) {
  Requests candidates, rivals;
  RateClass* reserved = nullptr;
  for (Request* request : queue_) {
    if (own_limit(*request) > now) continue;
    const bool is_due = due(*request) <= now;
    if (is_due) candidates.push_back(request);
    if (is_due || !request->best_effort || limit_of(best_effort) <= now) rivals.push_back(request);
    for (RateClass* each : request->classes)
      if (reservation_of(*each) <= (reserved == nullptr ? now : reserved->reservation_tag)) reserved = each;
  }
  if (reserved != nullptr)
    std::erase_if(candidates,
                  [&](const Request* each) { return std::ranges::count(each->classes, reserved) == 0; });
  serve(choose_by_weight(std::move(candidates), std::move(rivals)), reserved, now);
}

// Virtual time follows the rivals, so that service for a minimum does not advance it.
Scheduler::Request& Scheduler::choose_by_weight(Requests candidates, Requests rivals) {
  Share* parent = &root_;
  for (std::size_t level = 0; level < kLevels; ++level) {
    const auto tag = [level](const Request* each) { return each->path[level].share->tag; };
    parent->clock = std::max(parent->clock, tag(std::ranges::min(rivals, {}, tag)));
    parent = std::ranges::min(candidates, {}, tag)->path[level].share;
    for (Requests* requests : {&candidates, &rivals})
      std::erase_if(*requests, [&](const Request* each) { return each->path[level].share != parent; });
  }
  return *candidates.front();
}

void Scheduler::serve(Request& request, RateClass* reserved, Instant now) {
  const Duration slice = std::clamp<Duration>(kRound / std::ssize(queue_), kMinSlice, kMaxSlice);
  std::vector<RateClass*> charged = request.classes;
  charged.push_back(&total);
  if (request.best_effort && reserved == nullptr) charged.push_back(&best_effort);
  auto allowed = static_cast<double>(request.wanted);
  for (const RateClass* each : charged) {
    if (each->max != 0 && (reserved == nullptr || each != &total))
      allowed = std::min(allowed, available(each->limit_tag, each->max, now, slice));
  }
  if (reserved != nullptr)
    allowed =
        std::min(allowed, available(reserved->reservation_tag, reserved->min, now, kReservedSlices * slice));
  const u64 granted = std::max<u64>(static_cast<u64>(allowed), 1);
  const auto amount = static_cast<double>(granted);
  double tightest = 0;
  for (RateClass* each : charged) {
    each->granted += granted;
    if (each->max == 0) continue;
    if (tightest == 0 || each->max < tightest) tightest = each->max;
    const bool per_client = CFS_MUTANT(qos_cap_per_client);
    advance(each->limit_tag, each->max, per_client ? amount / static_cast<double>(queue_.size()) : amount,
            now);
  }
  if (reserved != nullptr) advance(reserved->reservation_tag, reserved->min, amount, now);
  charge_shares(request, amount, tightest * seconds(kBurst), reserved != nullptr);
  remove(request);
  request.grant(granted);
}

void Scheduler::charge_shares(const Request& request, double amount, double max_lag, bool reserved) {
  const Share* parent = &root_;
  for (const auto& [id, weight, share] : request.path) {
    // A minimum above the fair share must not build up more than a second of debt.
    if (!reserved || share->tag < parent->clock + total.max / weight)
      share->tag = std::max(share->tag, parent->clock - max_lag / weight) + amount / weight;
    parent = share;
  }
}

}  // namespace claudefs::qos
