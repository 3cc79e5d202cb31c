#include "store/detail/device_map.h"

#include <algorithm>

#include "base/check.h"
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"

namespace claudefs::store::detail {
namespace {
// True if the pieces have all units of the shard, each once.
bool is_whole(const std::vector<Piece>& shard) {
  u32 units = 0;
  for (const Piece& piece : shard) {
    if (piece.before != units || piece.shard.length != shard.front().shard.length) return false;
    units += piece.count;
  }
  return units == units_of_shard(shard.front().shard.length);
}
// True if no unit is in two pieces.
bool is_disjoint(std::vector<Piece> shard) {
  std::ranges::sort(shard, {}, &Piece::start);
  return std::ranges::adjacent_find(shard, [](const Piece& a, const Piece& b) {
           return a.start + a.count > b.start;
         }) == shard.end();
}
// The parts of `range` outside these pieces, which are sorted by unit and may overlap.
std::vector<Run> gaps_in(Run range, const std::vector<Piece>& pieces) {
  std::vector<Run> out;
  u32 from = range.start;
  for (const Piece& piece : pieces) {
    if (piece.start > from) out.push_back({from, piece.start - from});
    from = std::max(from, piece.start + piece.count);
  }
  if (const u32 end = range.start + range.count; from < end) out.push_back({from, end - from});
  return out;
}
bool has_piece(const std::vector<Piece>& sorted, const Piece& piece) {
  const auto at = std::ranges::lower_bound(sorted, piece.start, {}, &Piece::start);
  return at != sorted.end() && *at == piece;
}
Strip strip_of(const std::vector<Piece>& pieces) {
  Strip strip{pieces.front().shard, pieces.front().sequence};
  for (const Piece& piece : pieces) strip.runs.push_back({piece.start, piece.count});
  return strip;
}
}  // namespace

void mark(const std::vector<Piece>& pieces, Pages& pages) {
  for (const Piece& piece : pieces) pages.insert(piece.start / kUnitsPerPage);
}

std::vector<Run> DeviceMap::check_group(Run group, const std::vector<Piece>& entries, bool is_last) {
  const u32 end = is_last ? ~u32{0} : group.start + group.count;  // the device may have shrunk
  if (index_.sums_match(group.start, end, entries)) return gaps_in(group, entries);
  std::vector<Piece> indexed = index_.pieces(group.start, end);
  if (indexed == entries) return gaps_in(group, entries);
  for (const Piece& piece : indexed) {
    if (has_piece(entries, piece)) continue;
    for (const Piece& other : index_.erase(piece.shard.key).value_or(Strip()).pieces())
      if (other.start < group.start) unresolved_.emplace(other.start, other);
  }
  indexed = index_.pieces(group.start, end);
  const bool disjoint = is_disjoint(entries);
  for (const Piece& entry : entries) {
    if (has_piece(indexed, entry)) continue;
    if (disjoint && is_whole({entry}) && !index_.find(entry.shard.key))
      index_.put(strip_of({entry}));
    else
      unresolved_.emplace(entry.start, entry);
  }
  return gaps_in(group, entries);
}

std::vector<Run> DeviceMap::resolve(Pages& dirty) {
  std::vector<Piece> found, discarded;
  for (const auto& [unit, piece] : std::exchange(unresolved_, {})) found.push_back(piece);
  std::ranges::sort(found, [](const Piece& a, const Piece& b) {
    if (a.sequence != b.sequence) return a.sequence > b.sequence;
    return std::tie(a.shard.key, a.before, a.start) < std::tie(b.shard.key, b.before, b.start);
  });
  for (std::size_t at = 0; at < found.size();) {
    std::vector<Piece> pieces;
    for (const Piece& first = found[at];
         at < found.size() && found[at].sequence == first.sequence && found[at].shard.key == first.shard.key;
         ++at)
      pieces.push_back(found[at]);
    if (!admit(pieces, discarded)) discarded.insert(discarded.end(), pieces.begin(), pieces.end());
  }
  mark(discarded, dirty);
  std::ranges::sort(discarded, {}, &Piece::start);
  std::vector<Run> freed;
  u32 done = 0;
  for (const Piece& piece : discarded) {
    CFS_PROBE(store_device_entries_void, "entries on a raw device do not count: half written, or outdated");
    const u32 from = std::max(done, piece.start);
    done = std::max(done, piece.start + piece.count);
    const Run run{from, done - from};
    std::ranges::copy(gaps_in(run, overlapping(run)), std::back_inserter(freed));
  }
  return freed;
}

// Indexes a strip if it is complete, and newer than all that claim its key or its units.
bool DeviceMap::admit(const std::vector<Piece>& pieces, std::vector<Piece>& discarded) {
  const bool whole = is_whole(pieces) || CFS_MUTANT(store_device_counts_half_shards);
  if (!whole || !is_disjoint(pieces)) return false;
  const Strip strip = strip_of(pieces);
  std::vector<Piece> rivals = index_.find(strip.info.key).value_or(Strip()).pieces();
  for (const Run& run : strip.runs) std::ranges::copy(overlapping(run), std::back_inserter(rivals));
  if (std::ranges::any_of(rivals, [&](const Piece& rival) { return rival.sequence >= strip.sequence; }))
    return false;
  for (const Piece& rival : rivals)
    std::ranges::copy(index_.erase(rival.shard.key).value_or(Strip()).pieces(),
                      std::back_inserter(discarded));
  index_.put(strip);
  return true;
}

std::vector<Piece> DeviceMap::overlapping(Run run) const {
  const u32 reach = std::min(run.start, units_of_shard(kShardBytesMax));
  std::vector<Piece> out = index_.pieces(run.start - reach, run.start + run.count);
  std::erase_if(out, [&](const Piece& piece) { return piece.start + piece.count <= run.start; });
  return out;
}

void DeviceMap::stage(const Strip& strip) {
  for (const Piece& piece : strip.pieces()) staged_.emplace(piece.start, piece);
}

void DeviceMap::unstage(const Strip& strip) {
  for (const Run& run : strip.runs) staged_.erase(run.start);
}

std::optional<Strip> DeviceMap::commit(const Strip& strip) {
  unstage(strip);
  return index_.put(strip);
}

Buffer DeviceMap::page(u32 number) const {
  Buffer out = Buffer::allocate(kPageBytes, kPageBytes);
  std::ranges::fill(out.mutable_span(), std::byte{0});
  const u32 begin = number * kUnitsPerPage, end = begin + std::min(kUnitsPerPage, ~begin);
  std::vector<Piece> pieces = index_.pieces(begin, end);
  const auto add = [&](const std::map<u32, Piece>& more) {
    for (auto at = more.lower_bound(begin); at != more.end() && at->first < end; ++at)
      pieces.push_back(at->second);
  };
  add(staged_);
  if (!CFS_MUTANT(store_index_erases_unresolved)) add(unresolved_);
  for (const Piece& piece : pieces)
    encode_entry(out.mutable_span().subspan(u64{piece.start - begin} * kEntryBytes, kEntryBytes), piece,
                 device_);
  return out;
}

}  // namespace claudefs::store::detail
