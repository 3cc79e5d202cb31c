#include "meta/service/sharing_policy.h"

#include <algorithm>

namespace claudefs::meta {
namespace {

using namespace std::chrono_literals;

constexpr u32 kTurnsToShare = 8;
constexpr runtime::Duration kSharingIdleAfter = 200ms;  // without a change
constexpr runtime::Duration kContestedFor = 1s;         // without a turn
constexpr runtime::Duration kWritersRemembered = 2s;
constexpr std::size_t kMaxPolledNames = 4096;

constexpr runtime::Duration kPauseAfterDrain = 5ms;
constexpr int kProtectionPerDrain = 4;  // so readers take a fifth of the time
constexpr runtime::Duration kMaxProtection = 1s;
constexpr u64 kChangesWorthSharing = 4;  // of each writer, between two drains
constexpr u32 kWastedDrainsToSuspend = 3;
constexpr int kSuspensionPerProtection = 30;
constexpr runtime::Duration kMinSuspension = 1s, kMaxSuspension = 10s;

}  // namespace

const SharingPolicy::Directory& SharingPolicy::find(InodeId directory) const {
  static const Directory kUnknown;
  const auto at = directories_.find(directory);
  return at == directories_.end() ? kUnknown : at->second;
}

void SharingPolicy::note_change(InodeId directory, SessionId session, Instant now) {
  Directory& known = directories_[directory];
  if (known.last_writer != SessionId{} && known.last_writer != session) {
    const bool continues =
        now - known.last_turn < (known.turns == kTurnsToShare ? kContestedFor : kSharingIdleAfter);
    known.turns = continues ? std::min(known.turns + 1, kTurnsToShare) : 1;
    known.last_turn = now;
  }
  known.last_writer = session;
  known.last_change = now;
  if (!is_contested(directory, now)) return known.writers.clear();
  known.writers.insert(session);
  ++known.changes;
}

void SharingPolicy::note_whole_change(InodeId directory) {
  if (const auto at = directories_.find(directory); at != directories_.end()) at->second.turns = 0;
}

void SharingPolicy::note_request(InodeId directory, SessionId session, bool without_contention, Instant now) {
  participants_.insert(session);
  Directory& known = directories_[directory];
  known.is_requested = true;
  known.last_request = now;
  if (!without_contention) return;
  known.turns = kTurnsToShare;
  known.last_change = known.last_turn = now;
}

void SharingPolicy::note_conflict(InodeId directory, u64 cookie) {
  std::set<u64>& polled = directories_[directory].polled;
  if (polled.size() == kMaxPolledNames) polled.clear();
  polled.insert(cookie);
}

void SharingPolicy::forget_idle(Instant now) {
  std::erase_if(directories_, [now](const auto& entry) {
    return now - std::max(entry.second.last_change, entry.second.last_request) > kWritersRemembered;
  });
}

bool SharingPolicy::is_contested(InodeId directory, Instant now) const {
  const Directory& known = find(directory);
  return known.is_requested && known.turns == kTurnsToShare && now - known.last_turn < kContestedFor &&
         now >= known.suspended_until;
}

bool SharingPolicy::is_active(InodeId directory, Instant now) const {
  return is_contested(directory, now) && now - find(directory).last_change < kSharingIdleAfter;
}

bool SharingPolicy::is_polled(InodeId directory, u64 cookie) const {
  return find(directory).polled.contains(cookie);
}

runtime::Duration SharingPolicy::suspended_for(InodeId directory, Instant now) const {
  return std::max(find(directory).suspended_until, now) - now;
}

SharingPolicy::Instant SharingPolicy::earliest_drain(InodeId directory, Instant now) const {
  const Directory& known = find(directory);
  return known.draining || !is_active(directory, now) ? now : known.paused_until + known.protection;
}

// Sharing does not pay if the writers keep listing, or if one of them needs exact attributes.
void SharingPolicy::drain(InodeId directory, SessionId reader, Instant now, Instant deadline) {
  const bool begins = !is_draining(directory, now);
  Directory& known = directories_[directory];
  known.draining = true;
  known.paused_until = std::max(known.paused_until, deadline);
  if (!begins) return;
  const bool is_wasted = known.changes < kChangesWorthSharing * known.writers.size() ||
                         (known.writers.contains(reader) && !participants_.contains(reader));
  known.wasted_drains = is_wasted ? known.wasted_drains + 1 : 0;
  if (known.wasted_drains == kWastedDrainsToSuspend) {
    known.wasted_drains = 0;
    known.suspended_until =
        now + std::clamp(kSuspensionPerProtection * known.protection, kMinSuspension, kMaxSuspension);
  }
  known.drain_began = now;
  known.writers.clear();
  known.changes = 0;
}

bool SharingPolicy::is_draining(InodeId directory, Instant now) const {
  return find(directory).draining && now < find(directory).paused_until;
}

void SharingPolicy::end_drain(InodeId directory, Instant now) {
  Directory& known = directories_.at(directory);
  known.draining = false;
  known.paused_until = now + kPauseAfterDrain;
  known.protection = std::min(kProtectionPerDrain * (known.paused_until - known.drain_began), kMaxProtection);
}

SharingPolicy::Instant SharingPolicy::paused_until(InodeId directory) const {
  return find(directory).paused_until;
}

}  // namespace claudefs::meta
