#include "data/detail/holder/space_ledger.h"

#include <algorithm>
#include <atomic>
#include <map>

#include "base/mutant.h"
#include "data/capacity.h"
#include "runtime/thread_lock.h"

namespace claudefs::data {
namespace {

constexpr runtime::Duration kDemandLasts = std::chrono::seconds(5);
constexpr runtime::Duration kContentionLasts = std::chrono::seconds(2);  // longer than between two renewals
// Longer than a session's timeout. A writer that returns after that stores its pending data inline.
constexpr runtime::Duration kReservationYieldsAfter = std::chrono::seconds(15);
constexpr u64 kAheadShare = 8;  // a writer gets this part of the unreserved space beyond its need
constexpr std::size_t kReservationsMax = 65536;

}  // namespace

struct SpaceLedger::Shared {
  struct Reservation {
    u64 bytes = 0;
    runtime::Instant last_used;
  };
  runtime::ThreadLock lock;
  std::map<Writer, Reservation> reservations;
  u64 reserved = 0;
  std::atomic<u64> in_flight = 0;
  runtime::Instant next_expiry{}, writers_until{}, blocked_until{}, contended_until{};
};

SpaceLedger::InFlight::InFlight(const SpaceLedger& ledger, u64 bytes)
    : shared_(ledger.shared_), bytes_(bytes) {
  shared_->in_flight += bytes_;
}

// Under the lock, so that no admission sees the store's old use together with the new sum.
SpaceLedger::InFlight::~InFlight() {
  const std::lock_guard lock(shared_->lock);
  shared_->in_flight -= bytes_;
}

SpaceLedger::SpaceLedger(runtime::Env& env, const store::Journal& journal, const store::ShardStore& shards,
                         SharedPtr shared)
    : env_(env),
      journal_(journal),
      shards_(shards),
      shared_(shared ? std::move(shared) : std::make_shared<Shared>()) {}

u64 SpaceLedger::free_bytes() const {
  return free_for_clients(shards_.capacity_bytes(),
                          shards_.used_bytes() + journal_.live_bytes() + shared_->in_flight);
}

u64 SpaceLedger::unreserved_bytes() const {
  if (CFS_MUTANT(data_space_reserved_twice)) return free_bytes();
  return std::max(free_bytes(), shared_->reserved) - shared_->reserved;
}

void SpaceLedger::expire() {
  const runtime::Instant now = env_.now();
  if (now < shared_->next_expiry) return;
  shared_->next_expiry = now + std::chrono::seconds(1);
  drop_unused(ReserveSpace::kLifetime);
}

void SpaceLedger::drop_unused(runtime::Duration age) {
  std::erase_if(shared_->reservations,
                [&](const auto& entry) { return env_.now() - entry.second.last_used >= age; });
  shared_->reserved = 0;
  for (const auto& [writer, reservation] : shared_->reservations) shared_->reserved += reservation.bytes;
}

ReserveSpaceReply SpaceLedger::reserve(Writer writer, const ReserveSpace& request) {
  const std::lock_guard lock(shared_->lock);
  expire();
  const auto before = shared_->reservations.extract(writer);
  // The writer goes on using what it has while it waits for this reply, so that is not taken away.
  u64 bytes = before ? before.mapped().bytes : 0;
  shared_->reserved -= bytes;
  if (request.is_blocked && unreserved_bytes() < request.min_bytes) drop_unused(kReservationYieldsAfter);
  const u64 available = shared_->reservations.size() < kReservationsMax ? unreserved_bytes() : 0;
  if (available >= request.min_bytes)
    bytes = std::max(bytes, request.min_bytes + (available - request.min_bytes) / kAheadShare);
  // Other programs may have filled the disk.
  const u64 used = shards_.used_bytes(), on_disk = std::max(shards_.capacity_bytes(), used) - used;
  bytes = std::min({bytes, request.max_bytes, on_disk});
  if (bytes != 0) shared_->reservations[writer] = {bytes, env_.now()};
  shared_->reserved += bytes;
  if (request.min_bytes != 0) shared_->writers_until = env_.now() + kDemandLasts;
  if (request.is_blocked && bytes < request.min_bytes) shared_->blocked_until = env_.now() + kDemandLasts;
  const bool is_full = free_bytes() < std::max<u64>(request.min_bytes, 1);
  if (bytes < request.min_bytes && !is_full) shared_->contended_until = env_.now() + kContentionLasts;
  return {bytes, is_full, env_.now() < shared_->contended_until};
}

// Unreserved space goes first, so that attempts that fail on another node do not use up the reservation.
SpaceLedger::Admission SpaceLedger::admit_client(Writer writer, u64 bytes) {
  const std::lock_guard lock(shared_->lock);
  expire();
  shared_->writers_until = env_.now() + kDemandLasts;
  const u64 missing = bytes - std::min(bytes, unreserved_bytes());
  const auto own = shared_->reservations.find(writer);
  if (own != shared_->reservations.end()) own->second.last_used = env_.now();
  if (missing == 0) return Admission(std::in_place, *this, bytes);
  if (own == shared_->reservations.end() || own->second.bytes < missing) return std::nullopt;
  own->second.bytes -= missing;
  shared_->reserved -= missing;
  return Admission(std::in_place, *this, bytes);
}

SpaceLedger::Admission SpaceLedger::admit_server(u64 bytes) {
  const std::lock_guard lock(shared_->lock);
  expire();
  if (shared_->reserved != 0 &&
      shards_.used_bytes() + shared_->in_flight + shared_->reserved + bytes > shards_.capacity_bytes()) {
    // Otherwise a writer of inline data would keep the space that its own consolidation needs.
    shared_->contended_until = env_.now() + kContentionLasts;
    return std::nullopt;
  }
  return Admission(std::in_place, *this, bytes);
}

u64 SpaceLedger::reserved_bytes() const {
  const std::lock_guard lock(shared_->lock);
  return shared_->reserved;
}

bool SpaceLedger::has_writers() const {
  const std::lock_guard lock(shared_->lock);
  return env_.now() < shared_->writers_until;
}

bool SpaceLedger::blocks_a_writer() const {
  const std::lock_guard lock(shared_->lock);
  return env_.now() < shared_->blocked_until;
}

}  // namespace claudefs::data
