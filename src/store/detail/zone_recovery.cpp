#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "store/detail/blocks.h"
#include "store/detail/fixed.h"
#include "store/detail/zone_log.h"

namespace claudefs::store::detail {

using runtime::Task;

Task<Result<void>> ZoneLog::open() {
  constexpr u32 kMinZoneUnits = 16, kMaxStripUnits = 256;
  constexpr u32 kSpareRecords = 4;  // of short batches, and for closing a zone
  if (!CFS_MUTANT(store_zone_trusts_unflushed)) co_await file_->flush_and_drop_cache();
  const std::vector<runtime::Zone> reported = co_await device_.zones();
  u32 zone_units = ~u32{0};
  u64 writable = 0;
  for (std::size_t i = kSuperblockZones; i < reported.size(); ++i) {
    const runtime::Zone& found = reported[i];
    if (found.start + found.capacity >= zoned_offset(~u32{0} - kMaxRecordUnits)) break;
    const auto unit_at = [&found](u64 bytes) { return static_cast<u32>((found.start + bytes) / kUnitBytes); };
    const u64 written = round_up(found.written, kUnitBytes);
    zones_.push_back({.start = unit_at(0),
                      .end = unit_at(found.capacity),
                      .next = unit_at(std::min(written, found.capacity)),
                      .torn_bytes = static_cast<u32>(written - found.written),
                      .writable = found.writable,
                      .was_open = found.written != 0 && found.written < found.capacity});
    if (!found.writable) continue;
    ++writable;
    zone_units = std::min(zone_units, zones_.back().end - zones_.back().start);
  }
  max_append_units_ = static_cast<u32>(device_.limits().max_append_bytes / kUnitBytes);
  if (writable <= kReservedZones + 1 || zone_units < kMinZoneUnits || max_append_units_ == 0)
    co_return fail(Errc::no_space, fmt::format("{} has too few usable zones: replace it", path_));
  max_strip_units_ = std::min(kMaxStripUnits, zone_units / 4);
  max_live_units_ = zone_units - zone_units / 10 - max_strip_units_ - kSpareRecords;
  // So when only the reserve and the head are left, some closed zone is worth cleaning.
  capacity_bytes_ = (writable - kReservedZones - 1) * max_live_units_ * kUnitBytes;
  co_return Result<void>();
}

// Only a few units may be given up: otherwise a bad cable would empty the device.
Task<Result<void>> ZoneLog::read_or_zero(u32 unit, MutableByteSpan into) {
  constexpr u32 kAttempts = 4, kMaxUnreadableUnits = 16;
  Result<std::size_t> got;
  for (u32 attempt = 0; attempt < kAttempts; ++attempt) {
    if (attempt != 0) co_await env_.executor().sleep(std::chrono::milliseconds(100));
    got = co_await file_->read_at(zoned_offset(unit), into).result();
    if (got && *got != into.size()) co_return fail(Errc::io_error, path_ + " ends early");
    if (got) co_return Result<void>();
  }
  if (++unreadable_units_ > kMaxUnreadableUnits)
    co_return fail(Errc::io_error,
                   fmt::format("{} cannot be read ({}): check the device and restart the node, or replace it",
                               path_, got.error().text));
  log::error("store", "a part of a zone cannot be read: run `claudefs scrub`",
             {log::kv("offset", zoned_offset(unit)), log::kv("error", got.error().text)});
  std::ranges::fill(into, std::byte{0});
  co_return Result<void>();
}

// The first unit that it reads is a record, except after a crash or damage.
Task<Result<std::optional<ZoneLog::FoundRecord>>> ZoneLog::record_before(const Zone& zone, u32 end) {
  Buffer bytes = Buffer::allocate(kUnitBytes, kShardBlock);
  for (u32 unit = end; unit-- > zone.start;) {
    if (stopping_) co_return fail(Errc::cancelled, path_ + " is stopping");
    co_await read_or_zero(unit, bytes.mutable_span());
    if (std::optional<ZoneRecord> record = parse_zone_record(bytes, unit, zone.start, id_))
      co_return std::optional(FoundRecord{unit, std::move(*record)});
  }
  co_return std::optional<FoundRecord>();
}

// Counts the zone's rows, and drops those from before its last reset.
Task<Result<void>> ZoneLog::check_rows(Zone& zone) {
  const u32 unreadable = unreadable_units_;
  if (const std::optional<FoundRecord> last = co_await record_before(zone, zone.next)) {
    zone.last_record = last->unit;
    zone.first_sequence = last->record.first_sequence;
    zone.last_sequence = last->record.last_sequence;
    sequence_ = std::max(sequence_, zone.last_sequence);
  } else if (unreadable_units_ != unreadable && !index_.pieces(zone.start, zone.end).empty()) {
    // Rows that are dropped never come back.
    co_return fail(
        Errc::io_error,
        fmt::format("{}: the zone at {} cannot be read: check the device and restart the node, or replace it",
                    path_, zoned_offset(zone.start)));
  }
  std::vector<ShardKey> stale;
  for (const Piece& piece : index_.pieces(zone.start, zone.end)) {
    if (piece.before == 0) zone.live += units_of_shard(piece.shard.length);
    const bool was_reset = zone.last_record == 0 ||
                           (piece.sequence < zone.first_sequence && !CFS_MUTANT(store_zone_keeps_stale_rows));
    if (was_reset || piece.start + piece.count > zone.next) stale.push_back(piece.shard.key);
  }
  for (const ShardKey& key : stale)
    if (const std::optional<Strip> strip = index_.erase(key)) count_live(*strip, -1);
  co_return index_.status();
}

// In ascending order, so that the index's highest sequence number says how far it got.
Task<Result<void>> ZoneLog::replay(const Zone& zone, u64 after_sequence) {
  std::vector<Strip> strips;
  for (u32 unit = zone.last_record; unit != 0;) {
    std::optional<FoundRecord> found = co_await record_before(zone, unit + 1);
    if (!found || found->unit != unit)
      log::error("store", "a commit record is damaged: strips that only it describes are lost here",
                 {log::kv("device", path_), log::kv("offset", zoned_offset(unit))});
    if (!found || found->record.last_sequence <= after_sequence) break;
    std::ranges::move(found->record.strips, std::back_inserter(strips));
    unit = found->record.previous;
  }
  std::ranges::sort(strips, {}, &Strip::sequence);
  for (const Strip& strip : strips)
    if (strip.sequence > after_sequence) index_strip(strip);
  co_return index_.status();
}

Task<Result<void>> ZoneLog::classify_zones() {
  u64 newest = 0;
  for (const Zone& zone : zones_) newest = std::max(newest, zone.last_sequence);
  for (std::size_t number = 0; number < zones_.size(); ++number) {
    Zone& zone = zones_[number];
    if (!zone.writable) continue;
    if (zone.next == zone.start) {
      empty_.push_back(number);
    } else if (head_ == nullptr && zone.next < zone.end && zone.live != 0 && zone.last_sequence == newest) {
      head_ = &zone;
      if (zone.torn_bytes != 0)
        co_await append_at(zoned_offset(zone.next) - zone.torn_bytes, aligned_zeros(zone.torn_bytes));
    } else {
      // A device allows only a few open zones.
      if (zone.was_open && zone.live == 0) {
        co_await reset(number);
        continue;
      }
      if (zone.was_open) co_await device_.manage_zone(zoned_offset(zone.start), runtime::ZoneAction::finish);
      closed_.emplace(zone.live, number);
    }
  }
  co_return Result<void>();
}

Task<Result<void>> ZoneLog::recover() {
  const u64 indexed = sequence_ = index_.totals().max_sequence;
  std::vector<const Zone*> newer;
  for (Zone& zone : zones_) {
    co_await check_rows(zone);
    if (zone.last_sequence > indexed) newer.push_back(&zone);
    recovery_steps_ += zone.last_sequence > indexed ? 1 : 2;
  }
  std::ranges::sort(newer, {}, &Zone::last_sequence);
  for (const Zone* zone : newer) {
    co_await replay(*zone, indexed);
    ++recovery_steps_;
  }
  co_await classify_zones();
  state_ = {};
  co_return Result<void>();
}

}  // namespace claudefs::store::detail
