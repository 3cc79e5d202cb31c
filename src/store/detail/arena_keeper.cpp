#include "store/detail/arena_keeper.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "base/log.h"
#include "runtime/rounds.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {

using runtime::Task;

namespace {
constexpr runtime::Duration kProbeArenasEvery = std::chrono::seconds(2);
constexpr runtime::Duration kRetryWhenFull = std::chrono::milliseconds(500);
}  // namespace

ArenaKeeper::ArenaKeeper(runtime::Env& env, const std::string& directory, const DeviceId& device,
                         StripIndex& index, LostStrip lost)
    : DeviceKeeper(env, directory, std::make_unique<ArenaFiles>(env, directory, index.shared()), device,
                   index),
      files_(static_cast<ArenaFiles&>(file())),
      lost_(std::move(lost)),
      resizing_(env.executor(), 1) {}

// The check covers whole groups, because entries and index rows outlive a truncation.
Task<Result<void>> ArenaKeeper::open() {
  direct_ = &files_;
  co_await files_.open();
  units_ = static_cast<u32>(round_up(std::max(files_.end_of_units(), 1u), kUnitsPerGroup));
  sequence_ = index_.totals().max_sequence;
  co_return Result<void>();
}

void ArenaKeeper::found_free(const std::vector<Run>& runs) {
  for (const Run& run : runs)
    if (const u32 end = end_of_units(run.start); run.start < end)
      found_free_.push_back({run.start, std::min(run.count, end - run.start)});
}

static bool is_within_one_bit_of_valid(ByteSpan entry, u32 unit, const DeviceId& device) {
  std::array<std::byte, kEntryBytes> copy{};
  for (u32 bit = 0; bit < 8 * kEntryBytes; ++bit) {
    std::ranges::copy(entry, copy.begin());
    copy[bit / 8] ^= std::byte{1} << bit % 8;
    if (parse_entry(copy, unit, device)) return true;
  }
  return parse_entry(entry, unit, device).has_value();
}

// The check would punch all strips of such a file. Unlike overwritten or misdirected entries, its entries
// match the strip headers in their units.
Task<Result<void>> ArenaKeeper::check_owner(Run group, Buffer table) {
  constexpr u32 kMaxSamples = 16;
  bool is_foreign = false;
  for (u32 i = 0, samples = 0; i < group.count && samples < kMaxSamples && !is_foreign; ++i) {
    const ByteSpan entry = table.span().subspan(u64{i} * kEntryBytes, kEntryBytes);
    const std::optional<Piece> piece = parse_unverified_entry(entry, group.start + i);
    if (!piece) continue;
    if (is_within_one_bit_of_valid(entry, piece->start, device_)) break;
    ++samples;
    Buffer head = Buffer::allocate(shard_data_at(piece->shard.length), kShardBlock);
    const auto got = co_await files_.read_at(place_of_unit(piece->start), head.mutable_span()).result();
    is_foreign = got && parse_shard_head_of(piece->shard, head);
  }
  if (!is_foreign) co_return Result<void>();
  co_return fail(
      Errc::invalid_argument,
      fmt::format("{} belongs to another data directory, or was renamed, and was left unchanged: move a "
                  "data directory only as a whole, with its `superblock`. To rebuild these strips from other "
                  "nodes instead, delete the file",
                  locate(group.start).first));
}

DirectoryStats ArenaKeeper::stats() const {
  const u64 not_punched = direct_ == nullptr ? free_.count() : 0;
  return {files_.flushes(), (preallocated_.count + not_punched) * kUnitBytes, losses_};
}

// A hole costs no space, so a strip is never split to fill one.
Task<Result<std::vector<Run>>> ArenaKeeper::take(u32 count) {
  const runtime::Semaphore::Permit permit = co_await resizing_.acquire();
  if (broken_ || stalled_) co_return fail(broken_ ? *broken_ : *stalled_);
  co_await files_.prepare();
  if (preallocated_.count < count) {
    if (const std::optional<Run> run = free_.take_near(next_unit_, count)) {
      next_unit_ = run->start + run->count;
      co_return std::vector(1, *run);
    }
  }
  while (preallocated_.count < count) {
    const Run more = co_await files_.grow(count);
    if (more.start != preallocated_.start + preallocated_.count || more.start % kUnitsPerGroup == 0)
      release_units(std::vector(1, std::exchange(preallocated_, Run(more.start, 0))));
    preallocated_.count += more.count;
  }
  const Run run{preallocated_.start, count};
  preallocated_ = {run.start + count, preallocated_.count - count};
  co_return std::vector(1, run);
}

// After ENOSPC nothing that was written since the last flush is trusted. The pages are rewritten from the
// index.
Task<Result<void>> ArenaKeeper::take_turn() {
  for (;;) {
    Task<Result<void>> turn = files_.is_damaged() ? drop_lost_strips() : DeviceKeeper::take_turn();
    const Result<void> done = co_await std::move(turn).result();
    if (done || done.error().code != Errc::no_space || stopping_) {
      stalled_.reset();
      // A writer would take the disk out of service with this error.
      if (!done && staged_.empty() && flushed_.empty() && written_.empty()) index_.invalidate(done.error());
      co_return done;
    }
    stalled_ = done.error();
    refuse_pending(done.error());
    co_await free_space_early();
    co_await env_.executor().sleep(kRetryWhenFull);
  }
}

// A copy-on-write file system needs space to erase entries. If a crash brings back a removed strip without
// its bytes, it is only removed again.
Task<void> ArenaKeeper::free_space_early() {
  co_await files_.release_ballast();
  const std::vector<Leaving> removed = leaving_;
  for (const Leaving& strip : removed)
    for (const Run& run : strip.runs)
      if (!readers_.contains(strip.first))
        (void)co_await files_.discard(place_of_unit(run.start), u64{run.count} * kUnitBytes).result();
}

Task<Result<void>> ArenaKeeper::drop_lost_strips() {
  const runtime::Semaphore::Permit permit = co_await resizing_.acquire();
  const Result<std::vector<Run>> lost = co_await files_.lost_units().result();
  if (!lost && lost.error().code != Errc::no_space) index_.invalidate(lost.error());
  if (!lost) co_return fail(lost.error());
  refuse_pending({Errc::overloaded, path_ + ": an arena file was deleted or truncated during the write"});
  release_units(std::vector(1, std::exchange(preallocated_, {})));
  for (const Run& run : *lost) {
    u64 dropped = 0;
    for (u32 group = run.start / kUnitsPerGroup * kUnitsPerGroup; group < run.start + run.count;
         group += kUnitsPerGroup) {
      for (const Piece& piece : index_.pieces(group, group + kUnitsPerGroup)) {
        if (piece.start + piece.count <= run.start) continue;
        if (const std::optional<Strip> strip = index_.erase(piece.shard.key)) remove(*strip);
        lost_(piece.shard.key);
        ++dropped;
      }
      co_await env_.executor().yield();
    }
    if (dropped == 0) continue;
    ++losses_;
    log::error("store", "an arena file was deleted or truncated; its strips are rebuilt from other nodes",
               {log::kv("file", locate(run.start).first), log::kv("strips", dropped)});
  }
  ++asked_;
  co_await DeviceKeeper::take_turn();
  co_return co_await files_.restore_sizes().result();
}

void ArenaKeeper::ask_for_turn_if_damaged() {
  if (!files_.is_damaged()) return;
  ++asked_;
  changed_.notify_all();
}

Task<Result<void>> ArenaKeeper::probe(ShardKey key) {
  const std::optional<Strip> strip = index_.find(key);
  if (!strip || strip->runs.empty()) co_return fail(Errc::not_found, path_ + " lacks the strip");
  const Result<void> found = co_await files_.probe(strip->runs.front()).result();
  ask_for_turn_if_damaged();
  co_return found;
}

Task<void> ArenaKeeper::maintain() {
  release_units(std::exchange(found_free_, {}));
  while (!stopping_ && !has_files()) co_await changed_.wait();
  while (!stopping_) {
    const runtime::Instant due = runtime::next_round(env_.now(), kProbeArenasEvery);
    while (!stopping_ && env_.now() < due) (void)co_await changed_.wait_until(due);
    co_await files_.probe_all();
    ask_for_turn_if_damaged();
  }
}

}  // namespace claudefs::store::detail
