#include "client/detail/session/server_clock.h"

#include <algorithm>
#include <vector>

#include "base/mutant.h"

namespace claudefs::client {
namespace {

constexpr i64 kSecond = 1'000'000'000;
// Servers stamp in whole milliseconds. A finer stamp here would be later than that of a file made right after
// it.
constexpr i64 kGrain = 1'000'000;
constexpr i64 kDrift = 5000;       // two clocks differ in speed by less than a 5000th
constexpr i64 kSetBack = kSecond;  // a larger step back is no slow answer: somebody has set the clock

}  // namespace

void ServerClock::heard(NodeId node, u64 ns) {
  has_heard_ = true;
  if (ns == 0) {
    older_.insert(node);
    return;
  }
  older_.erase(node);
  const runtime::Instant now = env_.now();
  const i64 offset = static_cast<i64>(ns) - now.ns;
  const auto [at, is_new] = offsets_.try_emplace(node, Offset{offset, now});
  // The quickest answer gives the best offset. It becomes less certain with time, because clocks drift.
  const i64 known = at->second.ns - (now - at->second.at).count() / kDrift;
  if (offset >= known || known - offset > kSetBack) at->second = {offset, now};
  take_median();
}

void ServerClock::take_median() {
  std::vector<i64> all;
  for (const auto& [node, offset] : offsets_) all.push_back(offset.ns);
  const auto middle = all.begin() + static_cast<std::ptrdiff_t>((all.size() - 1) / 2);
  std::ranges::nth_element(all, middle);
  offset_ = *middle;
}

i64 ServerClock::now_ns() const {
  if (offsets_.empty() || CFS_MUTANT(client_stamps_by_own_clock)) return env_.wall_now().ns;
  return env_.now().ns + offset_;
}

void ServerClock::saw(meta::Time changed) {
  const i64 ns = changed.seconds * kSecond + changed.nanoseconds;
  if (ns > last_ && ns - now_ns() < kSecond) last_ = ns;
}

meta::Time ServerClock::now() const {
  const i64 ns = now_ns();
  return {ns / kSecond, static_cast<u32>(ns % kSecond)};
}

meta::Time ServerClock::stamp() {
  const i64 now = now_ns() / kGrain * kGrain;
  // If the servers' clocks were set back, the stamps follow them.
  last_ = last_ - now > kSecond ? now : std::max(now, last_ + 1);
  return {last_ / kSecond, static_cast<u32>(last_ % kSecond)};
}

}  // namespace claudefs::client
