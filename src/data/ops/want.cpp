#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/records.h"
#include "data/detail/index/segment_index.h"
#include "data/detail/index/wanted.h"

namespace claudefs::data {
namespace {

constexpr std::string_view kWantedChunkPrefix = "w";
constexpr std::string_view kWantedSegmentPrefix = "W";

std::string key_of(const codec::ChunkHash& hash) {
  return std::string(kWantedChunkPrefix) + std::string(as_text(hash.bytes));
}
std::string key_of(SegmentId segment) {
  return std::string(kWantedSegmentPrefix) + big_endian(segment.value);
}

// Returns true if nobody has asked for as much before.
bool raise(meta::ApplyContext& context, const std::string& key, Redundancy wanted) {
  const Redundancy before = context.load<Redundancy>(key).value_or(Redundancy{});
  if (wanted.parity_shards <= before.parity_shards) return false;
  context.store(key, wanted);
  return true;
}

void tell_base(meta::ApplyContext& context, const codec::ChunkHash& base, Redundancy wanted) {
  if (!CFS_MUTANT(data_base_left_weaker))
    context.emit(meta::shard_of_chunk(base, context.shard_count()), meta::WantChunks{wanted, {base}});
}

}  // namespace

Result<meta::Nothing> apply_want_chunks(meta::ApplyContext& context, const meta::WantChunks& op) {
  std::map<ShardId, WantSegments> segments;
  for (const codec::ChunkHash& hash : op.hashes) {
    const std::optional<ChunkRecord> record = context.load<ChunkRecord>(chunk_key(hash));
    if (!record || CFS_MUTANT(data_weaker_duplicate) || !raise(context, key_of(hash), op.redundancy))
      continue;
    const SegmentId segment = record->location.segment;
    std::vector<SegmentId>& told = segments[shard_of(segment)].segments;
    if (std::ranges::find(told, segment) == told.end()) told.push_back(segment);
    if (record->base) tell_base(context, *record->base, op.redundancy);
  }
  for (auto& [shard, message] : segments) {
    message.redundancy = op.redundancy;
    context.emit(shard, message);
  }
  return meta::Nothing{};
}

Result<meta::Nothing> apply_want_segments(meta::ApplyContext& context, const WantSegments& op) {
  for (const SegmentId segment : op.segments) {
    SegmentChange change(context, segment);
    if (!context.get(segment_key(segment)) || !raise(context, key_of(segment), op.redundancy)) continue;
    change.commit();
    CFS_PROBE(data_segment_wanted_stronger, "a segment is to survive more failures than it was written for");
  }
  return meta::Nothing{};
}

Redundancy wanted_of(const meta::ReadContext& context, SegmentId segment) {
  return context.load<Redundancy>(key_of(segment)).value_or(Redundancy{});
}

Wants load_wants(const meta::ReadContext* context, const std::vector<SegmentRecord>& segments) {
  Wants out;
  if (context == nullptr) return out;
  for (const SegmentRecord& segment : segments)
    if (const Redundancy wanted = wanted_of(*context, segment.id); wanted.is_set())
      out.emplace(segment.id, wanted);
  return out;
}

void grant_redundancy(meta::ApplyContext& context, SegmentId segment, Redundancy wanted) {
  if (wanted.is_set()) context.store(key_of(segment), wanted);
}
void want_of_segment(meta::ApplyContext& context, const codec::ChunkHash& hash, SegmentId segment) {
  if (CFS_MUTANT(data_move_forgets_redundancy)) return;
  if (const auto wanted = context.load<Redundancy>(key_of(hash)))
    context.emit(shard_of(segment), WantSegments{*wanted, {segment}});
}
void want_of_base(meta::ApplyContext& context, const codec::ChunkHash& hash, const codec::ChunkHash& base) {
  if (const auto wanted = context.load<Redundancy>(key_of(hash))) tell_base(context, base, *wanted);
}
void forget_want(meta::ApplyContext& context, const codec::ChunkHash& hash) {
  if (context.get(key_of(hash))) context.remove(key_of(hash));
}
void forget_want(meta::ApplyContext& context, SegmentId segment) {
  if (context.get(key_of(segment))) context.remove(key_of(segment));
}

Layout layout_for(Redundancy wanted, std::size_t nodes) {
  const Layout least = policy_layout(nodes);
  if (!wanted.is_set() || nodes <= 1) return least;
  if (wanted.parity_shards == 0)  // a cache volume, which shares no chunks
    return {static_cast<u8>(std::min<std::size_t>(wanted.data_shards, nodes)), 0};
  const std::size_t parity =
      std::min<std::size_t>(std::max(wanted.parity_shards, least.parity_shards), nodes - 1);
  const std::size_t data = std::min<std::size_t>(wanted.data_shards, nodes - parity);
  return {static_cast<u8>(data), static_cast<u8>(parity)};
}
std::optional<Layout> widest_layout(Redundancy wanted, std::size_t living, std::size_t total) {
  if (!widest_layout(living, total)) return std::nullopt;
  return layout_for(wanted, living);
}
std::size_t journals_for(Redundancy wanted, std::size_t nodes) {
  return std::min(nodes, std::max<std::size_t>(2, wanted.parity_shards + std::size_t{1}));
}

std::optional<std::string> weaker_than_wanted(const std::vector<const meta::ReadContext*>& shards,
                                              std::size_t nodes) {
  const auto lies_as = [&](const ChunkRecord& record) -> std::optional<Layout> {
    const SegmentId segment = record.location.segment;
    const auto found = shards.at(shard_of(segment).value)->load<SegmentRecord>(segment_key(segment));
    if (!found || found->state != SegmentState::sealed) return std::nullopt;
    return found->layout;
  };
  for (const meta::ReadContext* shard : shards)
    for (const meta::WantedChunk& chunk : meta::list_wanted_chunks(*shard)) {
      const Layout wanted = layout_for(chunk.redundancy, nodes);
      for (std::optional<codec::ChunkHash> hash = chunk.hash; hash;) {
        const auto record = shards.at(meta::shard_of_chunk(*hash, static_cast<u16>(shards.size())).value)
                                ->load<ChunkRecord>(chunk_key(*hash));
        if (!record) break;
        if (const auto layout = lies_as(*record); layout && layout->parity_shards < wanted.parity_shards)
          return fmt::format("{} {} lies as {}+{}, and a volume that refers to it asks for {}",
                             *hash == chunk.hash ? "chunk" : "the base", hash->to_hex().substr(0, 12),
                             layout->data_shards, layout->parity_shards, to_string(chunk.redundancy));
        hash = record->base;
      }
    }
  return std::nullopt;
}

}  // namespace claudefs::data
