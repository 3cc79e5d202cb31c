#include "store/detail/device_keeper.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "base/zeros.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {

CFS_DEFINE_MUTANT(
    store_device_reuses_at_once,
    "store: units of a raw device are written anew while its table still tells of the old shard");

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr runtime::Duration kTidyAfter = 1s;    // so that many removals share a turn, and discards are large
constexpr runtime::Duration kTidyAgain = 10ms;  // if somebody waits for units that are still being read
constexpr u32 kReadAttempts = 4;
// Pages; with more, the device is failing and nothing may be written to it.
constexpr u32 kUnreadableMost = 16;
constexpr u32 kReadAgainMost = 1000;  // damaged pages that are read again, per opening
}  // namespace

Task<Result<void>> DeviceKeeper::open() {
  file_ = co_await env_.disk().open(path_, runtime::OpenMode::read_write);
  direct_ = dynamic_cast<runtime::DirectFile*>(file_.get());
  if (direct_ != nullptr) co_await direct_->go_direct();
  const u64 bytes = co_await file_->size();
  units_ = units_on(bytes);
  if (units_ == 0)
    co_return fail(Errc::no_space,
                   fmt::format("{} has {} KiB: give a device of some GiB", path_, bytes / 1024));
  if (!CFS_MUTANT(store_device_trusts_unflushed_table,
                  "store: a node counts on entries of a raw device that a power cut may take"))
    co_await file_->flush_and_drop_cache();
  Pages wrong;
  std::vector<Piece> found = co_await read_tables(wrong);
  if (!wrong.empty())
    log::warn("store",
              "parts of the table of shards do not check, as of a device that was used before, and are "
              "written anew",
              {log::kv("device", path_), log::kv("pages", wrong.size())});
  for (const Piece& piece : found) sequence_ = std::max(sequence_, piece.sequence);
  wrong.merge(map_.load(std::move(found)));
  co_await write_pages(std::move(wrong));
  for (const Run& run : map_.gaps(units_)) free_.add(run);
  co_return Result<void>();
}

Task<Result<std::vector<Piece>>> DeviceKeeper::read_tables(Pages& lost) {
  std::vector<Piece> out;
  u32 again = kReadAgainMost;
  for (u32 group = 0; group < units_;) {
    const u32 units = std::min(kUnitsPerGroup, units_ - group);
    Buffer table = Buffer::allocate(round_up(u64{units} * kEntryBytes, kPageBytes), kPageBytes);
    const auto got = co_await file_->read_at(place_of_group(group), table.mutable_span()).result();
    const u32 first_page = group / kUnitsPerPage;
    if (!got) co_await read_by_page(first_page, table.mutable_span(), lost);
    for (u32 page = 0; page < table.size() / kPageBytes; ++page) {
      const MutableByteSpan bytes = table.mutable_span().subspan(u64{page} * kPageBytes, kPageBytes);
      const std::size_t before = out.size();
      if (take_page(first_page + page, bytes, out)) continue;
      // The page was read wrongly, or it is damaged. After a formatting it may have somebody else's old data.
      if (again != 0) {
        --again;
        out.resize(before);
        co_await read_by_page(first_page + page, bytes, lost);
        if (take_page(first_page + page, bytes, out)) continue;
      }
      lost.insert(first_page + page);
    }
    group += units;
  }
  co_return out;
}

// Adds the page's entries to `out`. Returns false if some are damaged.
bool DeviceKeeper::take_page(u32 page, ByteSpan bytes, std::vector<Piece>& out) const {
  if (all_zero(bytes)) return true;
  bool good = true;
  for (u32 i = 0; i < kUnitsPerPage; ++i) {
    const ByteSpan entry = bytes.subspan(u64{i} * kEntryBytes, kEntryBytes);
    const std::optional<Piece> piece = parse_entry(entry, page * kUnitsPerPage + i, device_);
    if (piece && piece->start + piece->count <= units_)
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
    if (leaving_.empty() && unused_.empty() && !discarding_)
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

Task<Result<void>> DeviceKeeper::keep(ShardInfo info, std::vector<Run> runs) {
  std::vector<Piece> shard;
  u32 before = 0;
  const u64 sequence = ++sequence_;
  for (const Run& run : runs) {
    shard.push_back({info, sequence, run.start, run.count, before});
    before += run.count;
  }
  ready_.push_back(std::move(shard));
  co_return co_await wait_for(++asked_).result();
}

Task<Result<void>> DeviceKeeper::wait_for(u64 turn) {
  changed_.notify_all();
  while (done_ < turn && !broken_) co_await changed_.wait();
  if (done_ < turn) co_return fail(*broken_);
  co_return Result<void>();
}

void DeviceKeeper::remove(u32 first) {
  const std::vector<Piece> pieces = map_.pieces_of(first);
  map_.remove(first);
  mark(pieces, dirty_);
  Leaving leaving{first, {}, CFS_MUTANT(store_device_reuses_at_once) ? 0 : asked_ + 1};
  for (const Piece& piece : pieces) leaving.runs.push_back({piece.start, piece.count});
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

Task<Result<void>> DeviceKeeper::verify(u32 first) {
  const std::vector<Piece> pieces = map_.pieces_of(first);
  (void)co_await wait_for(asked_).result();  // its entries may be about to be written
  Pages wrong = co_await find_wrong_pages(pieces);
  if (wrong.empty() || map_.find(pieces.front().shard.key) != first) co_return Result<void>();
  CFS_PROBE(store_device_entry_mended, "scrubbing finds a damaged entry on a raw device");
  dirty_.merge(wrong);
  co_await wait_for(++asked_);
  co_return fail(Errc::corrupt, fmt::format("{}: the table's entry at {} did not check and was written anew",
                                            path_, place_of_entry(first)));
}

// Flushes the bytes first, then writes the entries for them.
Task<Result<void>> DeviceKeeper::take_turn() {
  const u64 turn = asked_;
  const std::vector<std::vector<Piece>> ready = std::exchange(ready_, {});
  if (!ready.empty() && !CFS_MUTANT(store_device_entry_before_bytes,
                                    "store: a shard is entered on a raw device before its bytes are flushed"))
    co_await file_->flush();
  std::vector<u32> replaced;
  for (const std::vector<Piece>& shard : ready) {
    mark(shard, dirty_);
    if (const std::optional<u32> old = map_.add(shard)) replaced.push_back(*old);
  }
  co_await write_pages(std::exchange(dirty_, {}));
  done_ = turn;
  for (const u32 old : replaced) remove(old);
  co_return Result<void>();
}

Task<Result<void>> DeviceKeeper::write_pages(Pages pages) {
  for (auto at = pages.begin(); at != pages.end();) {
    const u32 first = *at;
    std::vector<Buffer> together;
    for (; at != pages.end() && *at == first + together.size() &&
           (together.empty() || *at % (kUnitsPerGroup / kUnitsPerPage) != 0);
         ++at)
      together.push_back(map_.page(*at));
    co_await file_->write_at(place_of_entry(first * kUnitsPerPage), std::move(together));
  }
  if (!pages.empty() &&
      !CFS_MUTANT(store_device_skips_flush,
                  "store: a shard on a raw device is acknowledged before its entry is flushed"))
    co_await file_->flush();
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
    if (done_ < asked_) {
      const Result<void> written = co_await take_turn().result();
      if (!written) {
        broken_ = Error{Errc::io_error, written.error().text};
        room_.notify_all();
        changed_.notify_all();
        co_return;
      }
      changed_.notify_all();
    }
    release();
    if (done_ < asked_) continue;
    if (stopping_) co_return;
    if (leaving_.empty())
      co_await changed_.wait();
    else
      (void)co_await changed_.wait_until(tidy_at_);
  }
}

// Frees units that no entry mentions any more and nobody reads.
void DeviceKeeper::release() {
  bool any = false;
  std::erase_if(leaving_, [&](const Leaving& leaving) {
    const bool read =
        readers_.contains(leaving.first) &&
        !CFS_MUTANT(store_device_reuses_what_is_read,
                    "store: units of a raw device are written anew while somebody reads the old shard");
    if (leaving.turn > done_ || read) return false;
    any = true;
    if (direct_ == nullptr || room_.has_waiters())
      put_back(leaving.runs);
    else
      unused_.insert(unused_.end(), leaving.runs.begin(), leaving.runs.end());
    return true;
  });
  if (any) changed_.notify_all();
}

Task<void> DeviceKeeper::discard() {
  while (!stopping_) {
    if (unused_.empty()) {
      co_await changed_.wait();
      continue;
    }
    FreeUnits joined;
    for (const Run& run : std::exchange(unused_, {})) joined.add(run);
    const std::vector<Run> runs = joined.runs();
    discarding_ = true;
    for (const Run& run : runs) {
      if (direct_ == nullptr || room_.has_waiters()) break;
      const Result<void> given =
          co_await direct_->discard(place_of_unit(run.start), u64{run.count} * kUnitBytes).result();
      if (given) continue;
      log::info("store", "the device takes no free room back", {log::kv("why", given.error().text)});
      direct_ = nullptr;
    }
    discarding_ = false;
    put_back(runs);
  }
}

void DeviceKeeper::stop() {
  stopping_ = true;
  changed_.notify_all();
}

}  // namespace claudefs::store::detail
