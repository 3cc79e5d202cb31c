#include "data/detail/index/records.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/detail/index/hooks.h"
#include "data/detail/index/promises.h"
#include "data/detail/index/segment_index.h"
#include "data/detail/index/strip_sums.h"
#include "data/detail/index/wanted.h"
#include "data/detail/tier/records.h"
#include "data/detail/tier/required.h"
#include "meta/level.h"
#include "meta/operations.h"
#include "meta/outbox_status.h"

namespace claudefs::data {

std::string big_endian(u64 value) {
  std::string out(8, '\0');
  for (int i = 0; i < 8; ++i) out[i] = static_cast<char>(value >> (56 - 8 * i));
  return out;
}
u64 from_big_endian(std::string_view bytes) {
  u64 value = 0;
  for (const char c : bytes) value = value << 8 | static_cast<u8>(c);
  return value;
}
static std::string prefixed(std::string_view prefix, std::string_view rest) {
  std::string key(prefix);
  key.append(rest);
  return key;
}

std::string chunk_key(const codec::ChunkHash& hash) { return prefixed(kChunkPrefix, as_text(hash.bytes)); }
std::string segment_key(SegmentId segment) { return prefixed(kSegmentPrefix, big_endian(segment.value)); }
std::string open_segment_key(SegmentId segment) {
  return prefixed(kOpenSegmentPrefix, big_endian(segment.value));
}
std::string dead_segment_key(SegmentId segment) {
  return prefixed(kDeadSegmentPrefix, big_endian(segment.value));
}
std::string place_key(SegmentId segment, u32 offset) {
  return prefixed(kPlacePrefix, big_endian(segment.value)) + big_endian(offset).substr(4);
}
std::string zero_key(Hlc zero_since, const codec::ChunkHash& hash) {
  return prefixed(kZeroPrefix, big_endian(zero_since.value)) + std::string(as_text(hash.bytes));
}
std::string sketch_key(u64 feature, u16 shard_count) {
  return prefixed(kSketchPrefix, big_endian(feature / shard_count % kSketchSlots).substr(4));
}
std::optional<ZeroEntry> parse_zero_key(std::string_view key) {
  ZeroEntry entry;
  if (key.size() != 1 + 8 + entry.hash.bytes.size()) return std::nullopt;
  entry.zero_since = Hlc{from_big_endian(key.substr(1, 8))};
  const ByteSpan hash = as_bytes(key.substr(9));
  std::copy(hash.begin(), hash.end(), entry.hash.bytes.begin());
  return entry;
}
std::optional<SegmentId> parse_segment_key(std::string_view key) {
  if (key.size() != 9) return std::nullopt;
  return SegmentId{from_big_endian(key.substr(1))};
}

static bool is_empty(const SegmentRecord& record) {
  if (CFS_MUTANT(data_half_dead_segment_freed) && record.indexed_bytes != 0)
    return record.live_bytes < i64{record.length} / 2;
  return record.live_bytes == 0;
}

std::vector<SegmentRecord> load_segments(const meta::ReadContext& context, SegmentId after, std::size_t count,
                                         SegmentId last) {
  std::vector<SegmentRecord> records;
  // After a scan from the table's very beginning, the state remembers that the table is empty.
  const std::string first =
      after == SegmentId{} ? std::string(kSegmentPrefix) : segment_key(SegmentId{after.value + 1});
  context.scan(kSegmentPrefix, first, [&](std::string_view, std::string_view value) {
    Result<SegmentRecord> record = wire::decode<SegmentRecord>(as_bytes(value));
    if (record && record->id > last) return false;
    if (record) records.push_back(std::move(*record));
    return records.size() < count;
  });
  return records;
}

static bool is_dead(const SegmentRecord& record) {
  return is_empty(record) && !(record.state == SegmentState::open && !record.journals.empty());
}

void put_segment(meta::ApplyContext& context, const SegmentRecord& record) {
  const auto mark = [&](std::string key, bool was, bool is) {
    if (is && !was)
      context.put(std::move(key), {});
    else if (was && !is)
      context.remove(std::move(key));
  };
  const auto before = context.load<SegmentRecord>(segment_key(record.id));
  SegmentChange change(context, record.id);
  context.store(segment_key(record.id), record);
  update_strip_sums(context, before ? &*before : nullptr, &record);
  if (record.state == SegmentState::away) forget_required(context, record.id);
  change.commit();
  mark(open_segment_key(record.id), before && before->state == SegmentState::open,
       record.state == SegmentState::open);
  mark(dead_segment_key(record.id), before && is_dead(*before), is_dead(record));
}
std::string encrypted_segment_key(SegmentId segment) { return "e" + big_endian(segment.value); }
std::string index_shards_key(SegmentId segment) { return "I" + big_endian(segment.value); }

void remove_segment(meta::ApplyContext& context, SegmentId segment) {
  SegmentChange change(context, segment);
  if (const auto before = context.load<SegmentRecord>(segment_key(segment)))
    update_strip_sums(context, &*before, nullptr);
  context.remove(segment_key(segment));
  forget_required(context, segment);
  change.commit();
  context.remove(open_segment_key(segment));
  context.remove(dead_segment_key(segment));
  for (const auto key : {encrypted_segment_key, index_shards_key})
    if (context.get(key(segment))) context.remove(key(segment));
  forget_want(context, segment);
  forget_stored(context, segment);
  forget_kept(context, segment);
}
void add_to_totals(meta::ApplyContext& context, const TotalsDelta& delta) {
  if (delta.chunks == 0 && delta.zero_bytes == 0 && delta.saved_bytes == 0) return;
  IndexTotals totals = context.load<IndexTotals>(kTotalsKey).value_or(IndexTotals{});
  const auto sum = [](u64 of, i64 more) {
    return static_cast<u64>(std::max<i64>(0, static_cast<i64>(of) + more));
  };
  totals.chunks = sum(totals.chunks, delta.chunks);
  totals.zero_bytes = sum(totals.zero_bytes, delta.zero_bytes);
  totals.saved_bytes = sum(totals.saved_bytes, delta.saved_bytes);
  context.store(std::string(kTotalsKey), totals);
}

void IndexEffects::emit(meta::ApplyContext& context) const {
  for (const auto& [segment, bytes] : live_bytes)
    context.emit(shard_of(segment),
                 SegmentDelta{segment, bytes, required.contains(segment), context.shard()});
  std::map<ShardId, RequireSegments> others;
  for (const SegmentId segment : required)
    if (!live_bytes.contains(segment)) others[shard_of(segment)].segments.push_back(segment);
  for (const auto& [shard, op] : others) context.emit(shard, op);
  std::map<ShardId, meta::ChunkDeltas> by_shard;
  for (const auto& [hash, references] : bases)
    by_shard[meta::shard_of_chunk(hash, context.shard_count())].deltas.push_back({hash, references, {}, 0});
  for (auto& [shard, op] : by_shard) {
    op.volume = volume;
    op.is_optional = meta::level_of(context) >= meta::kRequiredContentLevel;  // see required_bases
    context.emit(shard, op);
  }
  meta::require_chunks(context, required_bases, for_upload);
  for (const SegmentId segment : shared) context.emit(shard_of(segment), ShareSegments{{segment}});
  emit_hooks(context, added, removed);
  add_to_totals(context, totals);
}

void move_chunk(meta::ApplyContext& context, const codec::ChunkHash& hash, ChunkRecord& record,
                const Location& to, IndexEffects& effects) {
  context.remove(place_key(record.location.segment, record.location.offset));
  context.put(place_key(to.segment, to.offset), std::string(as_text(hash.bytes)));
  effects.live_bytes[record.location.segment] -= record.location.length;
  effects.live_bytes[to.segment] += to.length;
  record.location = to;
  record.changed = context.hlc();
  want_of_segment(context, hash, to.segment);
  note_move(context, record, effects);
}

bool settled(const SegmentRecord& record, Hlc safe) {
  return record.is_final() &&
         (record.indexed_bytes >= i64{record.length} || safe > later(record.granted, kGrantUse));
}

// True if all chunks that were ever placed in the segment have been counted, so its live bytes can only fall.
static bool is_closed_to_commits(const SegmentRecord& record, Hlc safe) {
  return record.is_final() &&
         (safe > later(record.granted, kGrantUse) || CFS_MUTANT(data_outage_ignores_grants));
}

bool predates_restore(const meta::ReadContext& context, Hlc safe) {
  return safe < meta::restored_at(context) && !CFS_MUTANT(data_safe_point_outlives_restore);
}

bool removable(const meta::ReadContext& context, const SegmentRecord& record, Hlc safe, Hlc now) {
  if (!is_empty(record) || predates_restore(context, safe)) return false;
  if (is_closed_to_commits(record, safe) && now > later(record.changed, kOutageGrace) &&
      meta::level_of(context) >= meta::kOutageReclaimLevel)
    return true;
  if (record.is_final())
    return settled(record, safe) && safe > record.changed && now > later(record.changed, kSegmentGrace);
  return record.state == SegmentState::open && record.journals.empty() &&
         now > later(record.granted, kGrantAbandoned);
}

}  // namespace claudefs::data
