#include "store/detail/arena_files.h"

#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "base/log.h"
#include "base/mutant.h"
#include "runtime/scope.h"
#include "store/detail/blocks.h"
#include "store/detail/fixed.h"

namespace claudefs::store::detail {

using runtime::File;
using runtime::OpenMode;
using runtime::Task;

namespace {
constexpr u64 kArenaStride = kGroupsPerArena * kGroupBytes;
constexpr u32 kArenasMax = ~u32{0} / kUnitsPerArena;
constexpr u64 kGrowthMin = 4_MiB, kGrowthMax = 64_MiB;
constexpr std::string_view kBallast = "ballast";
constexpr u64 kBallastBytes = 256_KiB;

u32 arena_at(u64 offset) { return static_cast<u32>((offset - kGroupsAt) / kArenaStride); }
u64 offset_in_arena(u64 offset) { return offset - arena_at(offset) * kArenaStride; }
u64 arena_bytes(u32 units) { return units == 0 ? 0 : place_of_unit(units - 1) + kUnitBytes; }
u32 arena_units(u64 bytes) { return std::min(units_on(bytes), kUnitsPerArena); }
std::string arena_name(u32 number) { return fmt::format("{:04}.arena", number); }

std::optional<u32> arena_number(const std::string& name) {
  u32 number = 0;
  std::from_chars(name.data(), name.data() + name.size(), number);
  return number < kArenasMax && name == arena_name(number) ? std::optional(number) : std::nullopt;
}

runtime::DirectFile& as_direct(File& file) { return dynamic_cast<runtime::DirectFile&>(file); }

Task<Result<void>> flush_arena(std::shared_ptr<File> file) { co_return co_await file->flush().result(); }
}  // namespace

std::string ArenaFiles::path_of(u32 number) const { return directory_ + "/" + arena_name(number); }

std::pair<std::string, u64> ArenaFiles::locate(u32 unit) const {
  return {path_of(unit / kUnitsPerArena), place_of_unit(unit % kUnitsPerArena)};
}

u32 ArenaFiles::end_of_units() const {
  return empty() ? 0 : end_of_units(arenas_.rbegin()->first * kUnitsPerArena);
}

u32 ArenaFiles::end_of_units(u32 unit) const {
  const auto arena = arenas_.find(unit / kUnitsPerArena);
  return unit / kUnitsPerArena * kUnitsPerArena + (arena == arenas_.end() ? 0 : arena->second.units);
}

void ArenaFiles::set_file(u32 number, std::shared_ptr<File> file) {
  Arena& arena = arenas_[number];
  arena.file = std::move(file);
  readers_->change_files([&](SharedStrips::Files& files) {
    files.units_per_file = kUnitsPerArena;
    files.offset_of_unit = place_of_unit;
    files.by_number[number] = runtime::share(*arena.file);
  });
}

Task<Result<std::shared_ptr<File>>> ArenaFiles::open_file(u32 number, OpenMode mode) {
  std::shared_ptr<File> file = co_await env_.disk().open(path_of(number), mode);
  (void)co_await as_direct(*file).go_direct().result();  // the page cache is only slower
  co_return file;
}

Task<Result<std::shared_ptr<File>>> ArenaFiles::create_file(u32 number, OpenMode mode) {
  std::shared_ptr<File> file = co_await open_file(number, mode);
  ++flushes_;
  if (!CFS_MUTANT(store_arena_name_not_synced)) co_await env_.disk().sync_directory(directory_);
  co_return file;
}

Task<Result<void>> ArenaFiles::open() {
  const auto names = co_await env_.disk().list(directory_).result();
  if (!names) co_return names.error().code == Errc::not_found ? Result<void>() : fail(names.error());
  for (const std::string& name : *names) {
    const std::optional<u32> number = arena_number(name);
    if (!number && name != kBallast)
      log::warn("store", "not a shard", {log::kv("file", directory_ + "/" + name)});
    if (!number) continue;
    Arena& arena = arenas_[*number];
    set_file(*number, co_await open_file(*number, OpenMode::read_write));
    const u64 bytes = co_await arena.file->size();
    arena.units = arena_units(bytes);
    // The check does not read a table without units. Its entries must not count once the file grows again.
    if (bytes != arena_bytes(arena.units)) co_await arena.file->truncate(arena_bytes(arena.units));
    if (!CFS_MUTANT(store_arena_trusts_unflushed_table)) co_await arena.file->flush_and_drop_cache();
  }
  if (!empty()) co_await env_.disk().sync_directory(directory_);
  co_return Result<void>();
}

// Without holes, freed space would never return to the file system.
Task<Result<void>> ArenaFiles::test_file_system() {
  const std::unique_ptr<File> file =
      co_await env_.disk().open(fmt::format("{}/{}", directory_, kBallast), OpenMode::create);
  auto* direct = dynamic_cast<runtime::DirectFile*>(file.get());
  if (direct == nullptr) co_return fail(Errc::unsupported, directory_ + " has no sparse files");
  (void)co_await direct->go_direct().result();
  co_await file->write_at(kShardBlock, std::vector(1, aligned_zeros(kShardBlock)));
  co_return co_await direct->punch_hole(kShardBlock, kShardBlock).result();
}

Task<Result<void>> ArenaFiles::prepare() {
  if (!is_suitable_) co_return fail(Errc::unsupported, directory_);
  if (has_ballast_) co_return Result<void>();
  if (empty()) {
    co_await env_.disk().make_directory(directory_);
    const Result<void> tested = co_await test_file_system().result();
    if (!tested &&
        (tested.error().code == Errc::unsupported || tested.error().code == Errc::invalid_argument)) {
      log::info("store", "each strip gets a file of its own", {log::kv("why", tested.error().text)});
      is_suitable_ = false;
      co_return fail(Errc::unsupported, directory_);
    }
    co_await tested;
  }
  const std::unique_ptr<File> file =
      co_await env_.disk().open(fmt::format("{}/{}", directory_, kBallast), OpenMode::create);
  co_await file->allocate(kBallastBytes);
  has_ballast_ = true;
  co_return Result<void>();
}

Task<void> ArenaFiles::release_ballast() {
  (void)co_await env_.disk().remove(fmt::format("{}/{}", directory_, kBallast)).result();
  has_ballast_ = false;
}

Task<Result<Run>> ArenaFiles::grow(u32 least) {
  u32 number = 0;
  while (arenas_.contains(number) && arenas_.at(number).units == kUnitsPerArena) ++number;
  if (number == kArenasMax) co_return fail(Errc::unsupported, directory_ + " has all its units");
  if (!arenas_.contains(number)) {
    std::shared_ptr<File> file = co_await create_file(number, OpenMode::create);
    set_file(number, std::move(file));
  }
  Arena& arena = arenas_.at(number);
  const runtime::DiskSpace space = co_await env_.disk().space(directory_);
  const u64 step =
      std::min(std::clamp(u64{end_of_units()} * kUnitBytes / 8, kGrowthMin, kGrowthMax), space.free / 32);
  const u32 first = arena.units;
  const u32 count =
      std::min(std::max(least, static_cast<u32>(step / kUnitBytes)), kUnitsPerGroup - first % kUnitsPerGroup);
  co_await check_size(arena);
  // The table is preallocated too, so that entries can be written and erased in a full file system.
  const u64 table = place_of_entry(first / kUnitsPerPage * kUnitsPerPage);
  const u64 table_end = round_up(place_of_entry(first + count - 1) + kEntryBytes, kPageBytes);
  runtime::DirectFile& file = as_direct(*arena.file);
  Result<void> allocated = co_await file.allocate_range(table, table_end - table).result();
  if (allocated)
    allocated = co_await file.allocate_range(place_of_unit(first), u64{count} * kUnitBytes).result();
  if (!allocated) {
    (void)co_await arena.file->truncate(arena_bytes(first)).result();  // a part may have been allocated
    co_return fail(allocated.error());
  }
  arena.units += count;
  co_return Run{number * kUnitsPerArena + first, count};
}

// Call this before the file is extended, which would hide a truncation.
Task<Result<void>> ArenaFiles::check_size(Arena& arena) {
  const u32 expected = arena.units;
  const u32 units = arena_units(co_await arena.file->size());
  if (units < expected) arena.intact_units = std::min(units, arena.intact_units.value_or(units));
  co_return Result<void>();
}

Task<Result<std::size_t>> ArenaFiles::read_at(u64 offset, MutableByteSpan into) {
  // During the check, a stale index row can point anywhere.
  const auto arena = arenas_.find(arena_at(offset));
  if (arena == arenas_.end()) co_return fail(Errc::not_found, path_of(arena_at(offset)) + " is missing");
  const std::shared_ptr<File> file = arena->second.file;
  const std::size_t got = co_await file->read_at(offset_in_arena(offset), into);
  if (got != into.size()) co_return fail(Errc::not_found, path_of(arena->first) + " is truncated");
  co_return got;
}

Task<Result<void>> ArenaFiles::write_at(u64 offset, std::vector<Buffer> pieces) {
  Arena& arena = arenas_.at(arena_at(offset));
  co_await check_size(arena);
  const std::shared_ptr<File> file = arena.file;
  co_await file->write_at(offset_in_arena(offset), std::move(pieces));
  arena.is_dirty = true;
  co_return Result<void>();
}

Task<Result<void>> ArenaFiles::flush() {
  std::vector<Task<Result<void>>> flushes;
  for (auto& [number, arena] : arenas_)
    if (std::exchange(arena.is_dirty, false)) flushes.push_back(flush_arena(arena.file));
  flushes_ += flushes.size();
  const std::vector<Result<void>> results = co_await runtime::join_all(env_.executor(), std::move(flushes));
  Result<void> worst;
  for (const Result<void>& result : results)
    if (!result && (worst || worst.error().code == Errc::no_space)) worst = result;
  co_return worst;
}

Task<Result<void>> ArenaFiles::discard(u64 offset, u64 length) {
  const std::shared_ptr<File> file = arenas_.at(arena_at(offset)).file;
  const Result<void> punched = co_await as_direct(*file).punch_hole(offset_in_arena(offset), length).result();
  if (punched || punched.error().code != Errc::no_space) co_return punched;
  co_await release_ballast();
  co_return co_await as_direct(*file).punch_hole(offset_in_arena(offset), length).result();
}

Task<Result<void>> ArenaFiles::probe(Run run) {
  const u32 number = run.start / kUnitsPerArena;
  Arena& arena = arenas_.at(number);
  const std::shared_ptr<File> file = arena.file;
  const bool is_there = co_await as_direct(*file).is_at_its_path();
  if (!is_there && file == arena.file) {
    arena.is_deleted = true;
    arena.intact_units = 0;
  }
  if (!is_there) co_return fail(Errc::not_found, path_of(number) + " was deleted");
  co_await check_size(arena);
  if (run.start % kUnitsPerArena + run.count > arena.intact_units.value_or(kUnitsPerArena))
    co_return fail(Errc::corrupt, path_of(number) + " is truncated");
  co_return Result<void>();
}

Task<void> ArenaFiles::probe_all() {
  for (const auto& [number, arena] : arenas_) (void)co_await probe(Run(number * kUnitsPerArena, 0)).result();
}

bool ArenaFiles::is_damaged() const {
  return std::ranges::any_of(arenas_,
                             [](const auto& arena) { return arena.second.intact_units.has_value(); });
}

Task<Result<std::vector<Run>>> ArenaFiles::lost_units() {
  std::vector<Run> out;
  for (auto& [number, arena] : arenas_) {
    if (!arena.intact_units) continue;
    if (arena.is_deleted) {
      // If another file has taken the name, only the check of the next start can tell what it holds.
      auto created = co_await create_file(number, OpenMode::create_new).result();
      if (!created)
        co_return fail(created.error().code,
                       fmt::format("{} was deleted or replaced: {}", path_of(number), created.error().text));
      set_file(number, std::move(*created));
      arena.is_deleted = false;
    }
    arena.is_restoring = true;
    out.push_back({number * kUnitsPerArena + *arena.intact_units, arena.units - *arena.intact_units});
  }
  co_return out;
}

Task<Result<void>> ArenaFiles::restore_sizes() {
  for (auto& [number, arena] : arenas_) {
    if (!arena.is_restoring) continue;
    if (arena.units != 0)
      co_await as_direct(*arena.file).allocate_range(arena_bytes(arena.units) - kShardBlock, kShardBlock);
    arena.is_restoring = false;
    if (!arena.is_deleted) arena.intact_units.reset();
  }
  co_return Result<void>();
}

}  // namespace claudefs::store::detail
