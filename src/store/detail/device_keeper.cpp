#include "store/detail/device_keeper.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "base/zeros.h"
#include "runtime/scope.h"
#include "store/detail/device_head.h"
#include "store/detail/fixed.h"
#include "store/strip_warming.h"

namespace claudefs::store::detail {

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr runtime::Duration kTidyAfter = 1s;    // so that many removals share a turn, and discards are large
constexpr runtime::Duration kTidyAgain = 10ms;  // if somebody waits for units that are still being read
constexpr runtime::Duration kFlushTimeMax = 10ms;  // bounds the wait for writes in flight
constexpr u32 kReadAttempts = 4;
constexpr std::size_t kRunsPerDiscard = 4096;
// Pages; with more, the device is failing and nothing may be written to it.
constexpr u32 kUnreadableMost = 16;
// Until the tables are read, new sequence numbers must exceed those that the index lost in a crash.
constexpr u64 kSequenceGap = 1u << 24;
}  // namespace

Task<Result<void>> DeviceKeeper::open() {
  direct_ = dynamic_cast<runtime::DirectFile*>(file_.get());
  block_ = dynamic_cast<runtime::BlockDevice*>(file_.get());
  index_.shared()->change_files([this](SharedStrips::Files& files) {
    files.offset_of_unit = place_of_unit;
    files.by_number[0] = runtime::share(*file_);
  });
  const u64 bytes = co_await file_->size();
  units_ = units_on(bytes);
  if (const u64 before = index_.totals().device_bytes; units_ < units_on(before))
    co_return fail(
        Errc::invalid_argument,
        fmt::format(
            "{} has shrunk from {} to {} bytes: restore its size. To drop its data and rebuild it from other "
            "nodes, run {} and then `claudefs server --pair-devices` with the same options",
            path_, before, bytes, how_to_empty(path_)));
  if (units_ == 0)
    co_return fail(Errc::no_space,
                   fmt::format("{} has {} KiB: give a device of some GiB", path_, bytes / 1024));
  if (!CFS_MUTANT(store_device_trusts_unflushed_table)) co_await file_->flush_and_drop_cache();
  index_.set_device_bytes(bytes);
  if (index_.totals().built) sequence_ = index_.totals().max_sequence + kSequenceGap;
  co_return Result<void>();
}

Task<Result<void>> DeviceKeeper::check() {
  const Result<void> checked = co_await check_tables().result();
  if (!checked && !stopping_) broken_ = Error{Errc::io_error, checked.error().text};
  room_.notify_all();
  changed_.notify_all();
  co_return checked;
}

Task<Result<void>> DeviceKeeper::check_tables() {
  Pages wrong;
  while (checked_units_ < units_) {
    const Run group{checked_units_, std::min(kUnitsPerGroup, units_ - checked_units_)};
    std::vector<Piece> entries;
    if (end_of_units(group.start) > group.start) {
      entries = co_await read_table(group, wrong);
      // Empty pages have no checksum, so a misdirected read would free the units of live strips.
      if (!index_.sums_match(group.start, group.start + std::min(kUnitsPerGroup, ~group.start), entries) &&
          !std::ranges::includes(entries, index_.pieces(group.start, group.start + group.count), {},
                                 &Piece::start, &Piece::start))
        entries = co_await read_table(group, wrong);
    }
    if (stopping_) co_return fail(Errc::cancelled, path_ + " is stopping");
    for (const Piece& piece : entries) sequence_ = std::max(sequence_, piece.sequence);
    checked_units_ += group.count;
    found_free(map_.check_group(group, entries, checked_units_ == units_));
    co_await index_.status();
  }
  if (!wrong.empty())
    log::warn("store",
              "parts of the table of shards do not check, as of a device that was used before or has shrunk, "
              "and are "
              "written anew",
              {log::kv("device", path_), log::kv("pages", wrong.size())});
  std::vector<Run> freed = map_.resolve(wrong);
  if (wrong.empty()) co_return Result<void>();
  dirty_.merge(wrong);
  leaving_.push_back({units_, std::move(freed), ++asked_});
  const Result<void> written = co_await wait_for(asked_).result();
  co_return stalled_ ? Result<void>() : written;  // only deletes can end a stall, and they need the check
}

Task<Result<std::vector<Piece>>> DeviceKeeper::read_table(Run group, Pages& lost) {
  std::vector<Piece> out;
  const std::size_t lost_before = lost.size();
  Buffer table = Buffer::allocate(round_up(u64{group.count} * kEntryBytes, kPageBytes), kPageBytes);
  const auto got = co_await file_->read_at(place_of_group(group.start), table.mutable_span()).result();
  const u32 first_page = group.start / kUnitsPerPage;
  if (!got) co_await read_by_page(first_page, table.mutable_span(), lost);
  for (u32 page = 0; page < table.size() / kPageBytes; ++page) {
    const MutableByteSpan bytes = table.mutable_span().subspan(u64{page} * kPageBytes, kPageBytes);
    const std::size_t before = out.size();
    if (take_page(first_page + page, bytes, out)) continue;
    // The page was read wrongly, or it is damaged. After a formatting it may have somebody else's old data.
    if (rereads_left_ != 0) {
      --rereads_left_;
      out.resize(before);
      co_await read_by_page(first_page + page, bytes, lost);
      if (take_page(first_page + page, bytes, out)) continue;
    }
    lost.insert(first_page + page);
  }
  if (out.empty() && lost.size() != lost_before) co_await check_owner(group, table);
  co_return out;
}

// Adds the page's entries to `out`. Returns false if some are damaged.
bool DeviceKeeper::take_page(u32 page, ByteSpan bytes, std::vector<Piece>& out) const {
  if (all_zero(bytes)) return true;
  bool good = true;
  for (u32 i = 0; i < kUnitsPerPage; ++i) {
    const ByteSpan entry = bytes.subspan(u64{i} * kEntryBytes, kEntryBytes);
    const std::optional<Piece> piece = parse_entry(entry, page * kUnitsPerPage + i, device_);
    if (piece && piece->start + piece->count <= end_of_units(piece->start))
      out.push_back(*piece);
    else
      good = good && all_zero(entry);
  }
  return good;
}

// Reads page by page, because some pages cannot be read. A page that fails several times is lost and will be
// written anew. That is allowed for a few pages only: otherwise a bad cable would empty the node.
Task<Result<void>> DeviceKeeper::read_by_page(u32 page, MutableByteSpan into, Pages& lost) {
  for (; !into.empty(); into = into.subspan(kPageBytes), ++page) {
    const u64 place = place_of_entry(page * kUnitsPerPage);
    Result<std::size_t> got;
    for (u32 attempt = 0; attempt < kReadAttempts; ++attempt) {
      if (attempt != 0) co_await env_.executor().sleep(kTidyAgain);
      got = co_await file_->read_at(place, into.first(kPageBytes)).result();
      if (got) break;
    }
    if (got) continue;
    if (++unreadable_ > kUnreadableMost)
      co_return fail(
          Errc::io_error,
          fmt::format("{}: the table of shards cannot be read ({}); nothing there was changed: see to "
                      "the device and its cables and start again, or replace it",
                      path_, got.error().text));
    log::error("store", "a page of the table of shards cannot be read: what it tells of is lost here",
               {log::kv("error", got.error().to_string())});
    std::ranges::fill(into.first(kPageBytes), std::byte{0});
    lost.insert(page);
  }
  co_return Result<void>();
}

Task<Result<std::vector<Run>>> DeviceKeeper::take(u32 count) {
  while (!broken_ && free_.count() < count) {
    if (leaving_.empty() && unused_.empty() && !discarding_ && checked_units_ == units_)
      co_return fail(Errc::no_space,
                     fmt::format("{}: {} KiB are free", path_, free_.count() * kUnitBytes / 1024));
    CFS_PROBE(store_device_waits_for_room, "a shard waits for room that is just being given back");
    tidy_at_ = env_.now();
    changed_.notify_all();
    co_await room_.wait();
  }
  if (broken_) co_return fail(*broken_);
  co_return free_.take(count);
}

void DeviceKeeper::put_back(const std::vector<Run>& runs) {
  for (const Run& run : runs) free_.add(run);
  room_.notify_all();
}

void DeviceKeeper::release_units(const std::vector<Run>& runs) {
  if (runs.empty()) return;
  if (direct_ == nullptr || room_.has_waiters()) return put_back(runs);
  unused_.insert(unused_.end(), runs.begin(), runs.end());
  changed_.notify_all();
}

// The units are free, so ENOSPC is a fault of the device. As a mere refusal it would raise no alert.
static Task<Result<void>> fail_if_pool_is_full(Task<Result<void>> write) {
  const Result<void> written = co_await std::move(write).result();
  if (written || written.error().code != Errc::no_space) co_return written;
  co_return fail(Errc::io_error, written.error().text + "; if it is thinly provisioned, grow its pool");
}

Task<Result<void>> DeviceKeeper::write_units(u32 first, std::vector<Buffer> blocks,
                                             runtime::Lifetime lifetime) {
  const u64 offset = place_of_unit(first);
  if (block_ == nullptr) return file_->write_at(offset, std::move(blocks));
  const runtime::BlockDevice::WriteOptions options{
      lifetime, has_atomic_writes() && !CFS_MUTANT(store_nvme_trusts_atomicity)};
  return fail_if_pool_is_full(block_->write(offset, std::move(blocks), options));
}

Task<Result<void>> DeviceKeeper::keep(ShardInfo info, std::vector<Run> runs, u64 epoch) {
  if (epoch != epoch_ && !CFS_MUTANT(store_arena_commits_lost_write)) {
    release_units(runs);
    co_return fail(refusal_);
  }
  const auto pending = std::make_shared<Pending>(Strip{info, ++sequence_, std::move(runs)}, std::nullopt);
  written_.push_back(pending);
  ++asked_;
  changed_.notify_all();
  while (!pending->outcome && !broken_) co_await changed_.wait();
  if (!pending->outcome) co_return fail(*broken_);
  co_return *pending->outcome;
}

void DeviceKeeper::refuse_pending(const Error& why) {
  ++epoch_;
  refusal_ = why;
  for (Batch* batch : {&staged_, &flushed_, &written_})
    for (const auto& pending : std::exchange(*batch, {})) {
      pending->outcome = fail(why);
      if (batch != &staged_) {
        release_units(pending->strip.runs);
        continue;
      }
      map_.unstage(pending->strip);
      remove(pending->strip);  // its entries may have reached the disk
    }
  changed_.notify_all();
}

Task<Result<void>> DeviceKeeper::wait_for(u64 turn) {
  changed_.notify_all();
  while (done_ < turn && !broken_ && !stalled_) co_await changed_.wait();
  if (done_ < turn) co_return fail(broken_ ? *broken_ : *stalled_);
  co_return Result<void>();
}

void DeviceKeeper::remove(const Strip& strip) {
  mark(strip.pieces(), dirty_);
  Leaving leaving{strip.runs.front().start, strip.runs,
                  CFS_MUTANT(store_device_reuses_at_once) ? 0 : asked_ + 1};
  if (leaving_.empty()) tidy_at_ = env_.now() + kTidyAfter;
  leaving_.push_back(std::move(leaving));
  if (CFS_MUTANT(store_device_reuses_at_once)) release();
  changed_.notify_all();
}

Task<Pages> DeviceKeeper::find_wrong_pages(std::vector<Piece> pieces) {
  Pages wrong;
  for (const Piece& piece : pieces) {
    const u32 page = piece.start / kUnitsPerPage;
    Buffer bytes = Buffer::allocate(kPageBytes, kPageBytes);
    const auto got =
        co_await file_->read_at(place_of_entry(page * kUnitsPerPage), bytes.mutable_span()).result();
    const ByteSpan entry = bytes.span().subspan(piece.start % kUnitsPerPage * kEntryBytes, kEntryBytes);
    if (!got || parse_entry(entry, piece.start, device_) != piece) wrong.insert(page);
  }
  co_return wrong;
}

Task<Result<void>> DeviceKeeper::verify(ShardKey key) {
  const std::vector<Piece> pieces = index_.find(key).value_or(Strip()).pieces();
  Pages wrong = co_await find_wrong_pages(pieces);
  if (wrong.empty() || index_.find(key).value_or(Strip()).pieces() != pieces) co_return Result<void>();
  CFS_PROBE(store_device_entry_mended, "scrubbing finds a damaged entry on a raw device");
  dirty_.merge(wrong);
  co_await wait_for(++asked_);
  const u32 unit = pieces.front().start;
  const auto [path, offset] = locate(unit);
  co_return fail(Errc::corrupt, fmt::format("{}: the table's entry at {} did not check and was written anew",
                                            path, offset - (place_of_unit(unit) - place_of_entry(unit))));
}

void DeviceKeeper::mark_flushed(std::size_t count) {
  const auto end = written_.begin() + static_cast<std::ptrdiff_t>(count);
  flushed_.insert(flushed_.end(), written_.begin(), end);
  written_.erase(written_.begin(), end);
}

// A flush covers only the writes that had ended when it began. One that misses it waits for two more, so up
// to that time is spent on waiting for those in flight.
Task<Result<void>> DeviceKeeper::flush() {
  const runtime::Instant until = env_.now() + 2 * flush_time_;
  for (const u64 begun = writes_begun_; writes_ended_ < begun && env_.now() < until;)
    (void)co_await changed_.wait_until(until);
  const std::size_t covered = written_.size();
  const runtime::Instant began = env_.now();
  co_await file_->flush();
  flush_time_ += (std::min(env_.now() - began, kFlushTimeMax) - flush_time_) / 4;
  mark_flushed(CFS_MUTANT(store_device_flush_covers_later_writes) ? written_.size() : covered);
  co_return Result<void>();
}

// Writes the entries of shards whose bytes are durable. The flush of these entries also serves the bytes of
// the next turn's shards, so under load a turn has only one.
Task<Result<void>> DeviceKeeper::take_turn() {
  if (has_atomic_writes() || CFS_MUTANT(store_device_entry_before_bytes)) mark_flushed(written_.size());
  if (flushed_.empty() && !written_.empty()) co_await flush();
  const u64 turn = asked_;
  staged_ = std::exchange(flushed_, {});
  for (const auto& pending : staged_) {
    mark(pending->strip.pieces(), dirty_);
    map_.stage(pending->strip);
  }
  Pages pages = std::exchange(dirty_, {});
  const Result<void> written = co_await write_pages(pages).result();
  if (!written) {
    dirty_.merge(pages);
    co_return written;
  }
  for (const auto& pending : std::exchange(staged_, {})) {
    const std::optional<Strip> replaced = map_.commit(pending->strip);
    if (replaced && !replaced->runs.empty()) remove(*replaced);
    pending->outcome = index_.status();
  }
  co_await index_.status();
  done_ = turn;
  co_return Result<void>();
}

Task<Result<void>> DeviceKeeper::write_pages_atomically(Pages pages) {
  constexpr std::size_t kMaxInFlight = 64;
  for (auto page = pages.begin(); page != pages.end();) {
    std::vector<Task<Result<void>>> writes;
    for (; page != pages.end() && writes.size() < kMaxInFlight; ++page)
      writes.push_back(block_->write_atomically(place_of_entry(*page * kUnitsPerPage), map_.page(*page)));
    co_await index_.status();  // an incomplete page would erase strips
    std::vector<Result<void>> results = co_await runtime::join_all(env_.executor(), std::move(writes));
    for (Result<void>& result : results) co_await std::move(result);
  }
  co_return Result<void>();
}

Task<Result<void>> DeviceKeeper::write_pages(Pages pages) {
  std::vector<u32> starts;
  starts.reserve(pages.size());
  for (const u32 page : pages) starts.push_back(page * kUnitsPerPage);
  co_await warm_strip_units(env_, index_.shared(), std::move(starts), kUnitsPerPage);
  if (has_atomic_writes()) {
    const Result<void> written = co_await write_pages_atomically(pages).result();
    if (written || written.error().code != Errc::unsupported) co_return written;
  }
  for (auto at = pages.begin(); at != pages.end();) {
    const u32 first = *at;
    std::vector<Buffer> together;
    for (; at != pages.end() && *at == first + together.size() &&
           (together.empty() || *at % (kUnitsPerGroup / kUnitsPerPage) != 0);
         ++at)
      together.push_back(map_.page(*at));
    co_await index_.status();  // an incomplete page would erase strips
    co_await file_->write_at(place_of_entry(first * kUnitsPerPage), std::move(together));
  }
  if (!pages.empty() && !CFS_MUTANT(store_device_skips_flush)) co_await flush();
  co_return Result<void>();
}

// After a failure it writes nothing more, because the state of the device is unknown
// (docs/decisions/0001-flush-failure.md). Reading goes on.
Task<void> DeviceKeeper::write_tables() {
  for (;;) {
    const bool late = !leaving_.empty() && env_.now() >= tidy_at_;
    if (late || stopping_) {
      tidy_at_ = env_.now() + (room_.has_waiters() ? kTidyAgain : kTidyAfter);
      if (!leaving_.empty()) asked_ = std::max(asked_, leaving_.back().turn);
    }
    if (has_work()) {
      Task<Result<void>> turn = block_ != nullptr ? fail_if_pool_is_full(take_turn()) : take_turn();
      const Result<void> written = co_await std::move(turn).result();
      if (!written) {
        broken_ = Error{Errc::io_error, written.error().text};
        room_.notify_all();
        changed_.notify_all();
        co_return;
      }
      changed_.notify_all();
    }
    release();
    if (has_work()) continue;
    if (stopping_) co_return;
    if (leaving_.empty())
      co_await changed_.wait();
    else
      (void)co_await changed_.wait_until(tidy_at_);
  }
}

// Frees units that no entry mentions any more and nobody reads.
void DeviceKeeper::release() {
  std::erase_if(leaving_, [&](const Leaving& leaving) {
    const bool read = readers_.contains(leaving.first) && !CFS_MUTANT(store_device_reuses_what_is_read);
    if (leaving.turn > done_ || read) return false;
    release_units(leaving.runs);
    return true;
  });
}

Task<void> DeviceKeeper::discard() {
  while (!stopping_) {
    if (unused_.empty()) {
      co_await changed_.wait();
      continue;
    }
    FreeUnits joined;
    for (std::size_t i = 0; i < kRunsPerDiscard && !unused_.empty(); ++i, unused_.pop_back())
      joined.add(unused_.back());
    std::vector<Run> runs = joined.runs();
    std::set<Run> postponed;
    discarding_ = true;
    if (CFS_MUTANT(store_nvme_reuses_during_discard)) put_back(runs);
    for (const Run& run : runs) {
      if (direct_ == nullptr || room_.has_waiters() || stopping_) break;
      const Result<void> given =
          co_await direct_->discard(place_of_unit(run.start), u64{run.count} * kUnitBytes).result();
      if (given) continue;
      if (given.error().code == Errc::no_space) {  // a file system may need a block to split an extent
        postponed.insert(run);
        continue;
      }
      log::info("store", "the device takes no free room back", {log::kv("why", given.error().text)});
      direct_ = nullptr;
    }
    discarding_ = false;
    std::erase_if(runs, [&](const Run& run) { return postponed.contains(run); });
    unused_.insert(unused_.begin(), postponed.begin(), postponed.end());
    if (!CFS_MUTANT(store_nvme_reuses_during_discard)) put_back(runs);
    if (!postponed.empty()) co_await env_.executor().sleep(kTidyAfter);
  }
}

void DeviceKeeper::stop() {
  stopping_ = true;
  changed_.notify_all();
}

}  // namespace claudefs::store::detail
