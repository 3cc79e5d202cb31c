#include "store/detail/zone_log.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/pieces.h"
#include "runtime/scope.h"
#include "store/detail/blocks.h"

namespace claudefs::store::detail {

using runtime::Lifetime;
using runtime::Task;

static Error misplaced_append(const std::string& path, u64 offset) {
  return {Errc::io_error,
          fmt::format("{}: an append landed at the unexpected offset {}; does another program write to it?",
                      path, offset)};
}

ZoneLog::ZoneLog(runtime::Env& env, std::string path, std::unique_ptr<runtime::File> file, const DeviceId& id,
                 StripIndex& index)
    : env_(env),
      path_(std::move(path)),
      file_(std::move(file)),
      device_(*as_zoned(*file_)),
      id_(id),
      index_(index),
      work_(env.executor()),
      written_(env.executor()),
      state_(fail(Errc::overloaded, path_ + ": checking the strip index after a start")) {}

std::size_t ZoneLog::zone_of(const Strip& strip) const {
  const auto after = std::ranges::upper_bound(zones_, strip.runs.front().start, {}, &Zone::start);
  CFS_CHECK(after != zones_.begin());
  return static_cast<std::size_t>(after - zones_.begin()) - 1;
}

u64 ZoneLog::resets_under(const Strip& strip) const { return zones_[zone_of(strip)].resets; }

void ZoneLog::count_live(const Strip& strip, int sign) {
  const std::size_t number = zone_of(strip);
  u32& live = zones_[number].live;
  const bool is_closed = closed_.erase({live, number}) != 0;
  live += static_cast<u32>(sign) * units_of_shard(strip.info.length);
  if (is_closed) closed_.emplace(live, number);
}

void ZoneLog::index_strip(const Strip& strip) {
  count_live(strip, 1);
  if (const std::optional<Strip> replaced = index_.put(strip)) count_live(*replaced, -1);
}

Task<Result<void>> ZoneLog::put(ShardInfo info, std::vector<Buffer> image) {
  if (!state_) co_return state_;
  const u32 units = units_of_shard(info.length);
  if (units > max_strip_units_)
    co_return fail(Errc::too_big,
                   fmt::format("{}: its zones are too small for a strip of {} bytes", path_, info.length));
  const auto write = std::make_shared<Write>(Write{info, in_blocks(std::move(image))});
  if (const u64 padding = zoned_offset(units) - size_of_pieces(write->units); padding != 0)
    write->units.push_back(aligned_zeros(padding));
  waiting_.push_back(write);
  work_.notify_all();
  while (!write->result && state_) co_await written_.wait();
  co_return write->result.value_or(state_);
}

Result<void> ZoneLog::remove(const ShardKey& key) {
  const std::optional<Strip> strip = index_.erase(key);
  TRY(index_.status());
  if (!strip) return fail(Errc::not_found, path_ + " does not have the strip");
  count_live(*strip, -1);
  work_.notify_all();
  return {};
}

// After a failure it writes nothing more, because the write pointer is unknown. Reading goes on.
Task<void> ZoneLog::run() {
  while (!stopping_ && state_) {
    const Result<bool> worked = co_await step();
    if (!worked) {
      state_ = fail(Errc::io_error, worked.error().text);
      log::error("store", "a zoned device takes no more writes until a restart",
                 {log::kv("error", worked.error().text)});
      written_.notify_all();
    } else if (!*worked) {
      co_await work_.wait();
    }
  }
}

void ZoneLog::stop() {
  stopping_ = true;
  work_.notify_all();
}

// At most one batch of cleaning and one of new strips. False, without suspending: there is nothing to do.
Task<Result<bool>> ZoneLog::step() {
  bool worked = false;
  if (!closed_.empty()) {
    const auto [live, number] = *closed_.begin();
    // Cleaning starts before writers have to wait for it.
    const bool is_short = empty_.size() <= kReservedZones + zones_.size() / 100;
    if (live == 0) {
      co_await reset(number);
      worked = true;
    } else if (is_short && live <= max_live_units_) {
      worked = co_await clean(zones_[number]);
    }
  }
  if (waiting_.empty()) co_return worked;
  const std::size_t reserve = CFS_MUTANT(store_zone_spends_reserve) ? 0 : kReservedZones;
  if (empty_.size() >= reserve + (fits(units_of_shard(waiting_.front()->info.length)) ? 0 : 1)) {
    co_await write_batch(waiting_);
  } else if (!worked) {
    waiting_.front()->result = fail(Errc::no_space, path_ + ": no zone can be freed; delete files");
    waiting_.pop_front();
  }
  written_.notify_all();
  co_return true;
}

// Takes as many of `writes` as fit, and at least one. There must be room for that, or an empty zone.
Task<Result<void>> ZoneLog::write_batch(Writes& writes) {
  if (!fits(units_of_shard(writes.front()->info.length))) {
    if (head_ != nullptr) co_await close_head();
    head_ = &zones_[empty_.front()];
    empty_.pop_front();
    head_->first_sequence = sequence_ + 1;
  }
  Writes batch;
  for (u32 units = 0; !writes.empty() && batch.size() < kMaxRecordStrips; writes.pop_front()) {
    units += units_of_shard(writes.front()->info.length);
    if (units > kMaxRecordUnits || !fits(units)) break;
    batch.push_back(writes.front());
  }
  std::vector<Strip> strips = co_await append_strips(batch);
  if (!CFS_MUTANT(store_zone_record_before_bytes)) co_await file_->flush();
  co_await append_record(strips);
  if (!CFS_MUTANT(store_zone_move_not_flushed) || batch.front()->moves == 0) co_await file_->flush();
  for (std::size_t i = 0; i < batch.size(); ++i) {
    const bool was_removed =
        batch[i]->moves != 0 && index_.find(batch[i]->info.key).value_or(Strip()).sequence != batch[i]->moves;
    if (!was_removed || CFS_MUTANT(store_zone_revives_removed)) index_strip(strips[i]);
    batch[i]->result = index_.status();
  }
  co_return index_.status();
}

Task<Result<std::vector<Strip>>> ZoneLog::append_strips(Writes batch) {
  std::vector<Strip> strips;
  std::vector<Task<Result<u64>>> appends;
  std::vector<std::pair<std::size_t, u32>> parts;  // strip and units of each append
  const u32 first = head_->next;
  for (const auto& write : batch) {
    while (!write->units.empty()) {
      std::vector<Buffer> part = split_off(write->units, zoned_offset(max_append_units_));
      parts.emplace_back(strips.size(), static_cast<u32>(size_of_pieces(part) / kUnitBytes));
      head_->next += parts.back().second;
      appends.push_back(device_.append(zoned_offset(head_->start), std::move(part),
                                       write->moves != 0 ? Lifetime::rewritten : Lifetime::fresh));
    }
    strips.push_back({write->info});
  }
  std::vector<Result<u64>> offsets = co_await runtime::join_all(env_.executor(), std::move(appends));
  for (std::size_t i = 0; i < parts.size(); ++i) {
    const u64 offset = co_await std::move(offsets[i]);
    const Run run{static_cast<u32>(offset / kUnitBytes), parts[i].second};
    if (offset != zoned_offset(run.start) || run.start < first || run.start > head_->next - run.count)
      co_return fail(misplaced_append(path_, offset));
    std::vector<Run>& runs = strips[parts[i].first].runs;
    if (!runs.empty() && runs.back().start + runs.back().count == run.start)
      runs.back().count += run.count;
    else
      runs.push_back(run);
  }
  co_return strips;
}

// Also gives the strips their sequence numbers.
Task<Result<void>> ZoneLog::append_record(std::vector<Strip>& strips) {
  for (Strip& strip : strips) strip.sequence = ++sequence_;
  const ZoneRecord record{head_->first_sequence, sequence_, head_->last_record, strips};
  const u32 unit = head_->last_record = head_->next++;
  co_return co_await append_at(zoned_offset(unit), encode_zone_record(record, unit, id_)).result();
}

Task<Result<void>> ZoneLog::append_at(u64 offset, Buffer bytes) {
  const u64 chosen =
      co_await device_.append(zoned_offset(head_->start), std::vector(1, bytes), Lifetime::metadata);
  if (chosen != offset) co_return fail(misplaced_append(path_, chosen));
  co_return Result<void>();
}

// A finished zone has no write pointer, so its last record goes into its last unit.
Task<Result<void>> ZoneLog::close_head() {
  while (fits(1)) {
    const u32 units = std::min(max_append_units_, head_->end - head_->next - 1);
    co_await append_at(zoned_offset(head_->next), aligned_zeros(zoned_offset(units)));
    head_->next += units;
  }
  std::vector<Strip> none;
  if (fits(0)) co_await append_record(none);
  co_await device_.manage_zone(zoned_offset(head_->start), runtime::ZoneAction::finish);
  co_await file_->flush();
  closed_.emplace(head_->live, static_cast<std::size_t>(head_ - zones_.data()));
  head_ = nullptr;
  co_return Result<void>();
}

// Moves one batch of the zone's strips to the head. False: there is no room.
Task<Result<bool>> ZoneLog::clean(Zone& zone) {
  const std::vector<Strip> strips = next_to_move(zone);
  co_await index_.status();
  if (strips.empty()) co_return fail(Errc::io_error, path_ + ": the strip index lacks strips of a zone");
  if (empty_.empty() && !fits(units_of_shard(strips.front().info.length))) co_return false;
  std::vector<Task<Result<Buffer>>> reads;
  for (const Strip& strip : strips) reads.push_back(read_to_move(strip));
  std::vector<Result<Buffer>> images = co_await runtime::join_all(env_.executor(), std::move(reads));
  Writes moves;
  for (std::size_t i = 0; i < strips.size(); ++i) {
    const Buffer image = co_await std::move(images[i]);
    moves.push_back(std::make_shared<Write>(Write{strips[i].info, {image}, strips[i].sequence}));
  }
  co_await write_batch(moves);
  co_return true;
}

std::vector<Strip> ZoneLog::next_to_move(Zone& zone) {
  std::vector<Strip> strips;
  u32 units = 0;
  for (u32 from = std::max(zone.start, zone.cleaned_to); from < zone.end; from += kMaxRecordUnits)
    for (const Piece& piece : index_.pieces(from, std::min(from + kMaxRecordUnits, zone.end))) {
      if (piece.before != 0) continue;
      if (strips.empty()) zone.cleaned_to = piece.start;
      units += units_of_shard(piece.shard.length);
      if (units > kMaxRecordUnits || strips.size() == kMaxRecordStrips) return strips;
      if (std::optional<Strip> strip = index_.find(piece.shard.key)) strips.push_back(std::move(*strip));
    }
  return strips;
}

// A strip that stays damaged moves as it is, with its checksums. Reads and scrubs then have it repaired.
Task<Result<Buffer>> ZoneLog::read_to_move(Strip strip) {
  Buffer image = aligned_zeros(zoned_offset(units_of_shard(strip.info.length)));
  const auto got =
      co_await read_pieces(reader_of(*file_), zoned_offset, strip.pieces(), 0, image.mutable_span()).result();
  if (got && check_shard_file(strip.info, image.span().first(*got))) co_return image;
  for (const Piece& piece : strip.pieces())
    for (u32 i = 0; i < piece.count; ++i)
      co_await read_or_zero(piece.start + i,
                            image.mutable_span().subspan(zoned_offset(piece.before + i), kUnitBytes));
  co_return image;
}

Task<Result<void>> ZoneLog::reset(std::size_t number) {
  Zone& zone = zones_[number];
  if (!index_.pieces(zone.start, zone.end).empty())
    co_return fail(Errc::io_error, path_ + ": the strip index has strips in a zone that counts as unused");
  co_await index_.status();
  closed_.erase({0, number});
  zone = {.start = zone.start, .end = zone.end, .next = zone.start, .resets = zone.resets + 1};
  co_await device_.manage_zone(zoned_offset(zone.start), runtime::ZoneAction::reset);
  co_await file_->flush();
  empty_.push_back(number);
  co_return Result<void>();
}

}  // namespace claudefs::store::detail
