#include "data/detail/holder/space_ledger.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/capacity.h"

namespace claudefs::data {
namespace {

constexpr runtime::Duration kDemandLasts = std::chrono::seconds(5);
constexpr runtime::Duration kContentionLasts = std::chrono::seconds(2);  // longer than between two renewals
// Longer than a session's timeout. A writer that returns after that stores its pending data inline.
constexpr runtime::Duration kReservationYieldsAfter = std::chrono::seconds(15);
constexpr u64 kAheadShare = 8;  // a writer gets this part of the unreserved space beyond its need
constexpr std::size_t kReservationsMax = 65536;

}  // namespace

u64 SpaceLedger::free_bytes() const {
  return free_for_clients(shards_.capacity_bytes(),
                          shards_.used_bytes() + journal_.live_bytes() + *in_flight_);
}

u64 SpaceLedger::unreserved_bytes() const {
  if (CFS_MUTANT(data_space_reserved_twice)) return free_bytes();
  return std::max(free_bytes(), reserved_) - reserved_;
}

void SpaceLedger::expire() {
  const runtime::Instant now = env_.now();
  if (now < next_expiry_) return;
  next_expiry_ = now + std::chrono::seconds(1);
  drop_unused(ReserveSpace::kLifetime);
}

void SpaceLedger::drop_unused(runtime::Duration age) {
  std::erase_if(reservations_, [&](const auto& entry) { return env_.now() - entry.second.last_used >= age; });
  reserved_ = 0;
  for (const auto& [writer, reservation] : reservations_) reserved_ += reservation.bytes;
}

ReserveSpaceReply SpaceLedger::reserve(Writer writer, const ReserveSpace& request) {
  expire();
  const auto before = reservations_.extract(writer);
  // The writer goes on using what it has while it waits for this reply, so that is not taken away.
  u64 bytes = before ? before.mapped().bytes : 0;
  reserved_ -= bytes;
  if (request.is_blocked && unreserved_bytes() < request.min_bytes) drop_unused(kReservationYieldsAfter);
  const u64 available = reservations_.size() < kReservationsMax ? unreserved_bytes() : 0;
  if (available >= request.min_bytes)
    bytes = std::max(bytes, request.min_bytes + (available - request.min_bytes) / kAheadShare);
  // Other programs may have filled the disk.
  const u64 on_disk = std::max(shards_.capacity_bytes(), shards_.used_bytes()) - shards_.used_bytes();
  bytes = std::min({bytes, request.max_bytes, on_disk});
  if (bytes != 0) reservations_[writer] = {bytes, env_.now()};
  reserved_ += bytes;
  if (request.min_bytes != 0) writers_until_ = env_.now() + kDemandLasts;
  if (request.is_blocked && bytes < request.min_bytes) blocked_until_ = env_.now() + kDemandLasts;
  const bool is_full = free_bytes() < request.min_bytes;
  if (bytes < request.min_bytes && !is_full) contended_until_ = env_.now() + kContentionLasts;
  return {bytes, is_full, env_.now() < contended_until_};
}

// Unreserved space goes first, so that attempts that fail on another node do not use up the reservation.
bool SpaceLedger::admit_client(Writer writer, u64 bytes) {
  expire();
  writers_until_ = env_.now() + kDemandLasts;
  const u64 missing = bytes - std::min(bytes, unreserved_bytes());
  const auto own = reservations_.find(writer);
  if (own != reservations_.end()) own->second.last_used = env_.now();
  if (missing == 0) return true;
  if (own == reservations_.end() || own->second.bytes < missing) return false;
  own->second.bytes -= missing;
  reserved_ -= missing;
  return true;
}

bool SpaceLedger::admit_server(u64 bytes) {
  expire();
  return reserved_ == 0 || shards_.used_bytes() + *in_flight_ + reserved_ + bytes <= shards_.capacity_bytes();
}

}  // namespace claudefs::data
