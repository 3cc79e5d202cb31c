#include "meta/detail/extents.h"

#include <algorithm>
#include <set>

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/detail/region_queue.h"
#include "meta/level.h"
#include "meta/redundancy.h"
#include "meta/required_content.h"

namespace claudefs::meta {
namespace {

u64 end_of(const Extent& extent) { return extent.offset + extent.length; }

// Without deduplication, each chunk ends with a few random bytes that no extent covers.
bool is_part_of_chunk(const Extent& extent, const ChunkRef& chunk) {
  constexpr u64 kSuffixMax = 16;
  return extent.length + kSuffixMax < chunk.chunk_length;
}

// The extents that have bytes in [begin, end). None ends behind `size`.
std::vector<Extent> extents_in(const ReadContext& context, const Inode& inode, u64 begin, u64 end, u64 size) {
  // A database writes the same pages again and again. Their rows are cached, while a scan goes to the store.
  if (end <= size && end - begin <= kInlineMax) {
    const auto last = context.load<Extent>(extent_key(inode.id, inode.extent_generation, end));
    if (last && (last->offset <= begin || CFS_MUTANT(meta_cut_sees_last_extent))) return {*last};
  }
  std::vector<Extent> found;
  scan_extents(context, inode, begin, size, [&](Extent extent, std::size_t) {
    if (extent.offset >= end) return false;
    found.push_back(std::move(extent));
    return end_of(found.back()) < end;
  });
  return found;
}

}  // namespace

// A file that shrinks leaves many removed rows behind its end. So the scan keeps to the keys that begin like
// the first and the last possible one.
void scan_extents(const ReadContext& context, const Inode& inode, u64 from, u64 size,
                  const std::function<bool(Extent, std::size_t)>& visit) {
  if (from >= size) return;
  const std::string first = extent_key(inode.id, inode.extent_generation, from + 1);
  const std::string last = extent_key(inode.id, inode.extent_generation, size);
  const std::string prefix(first.begin(), std::ranges::mismatch(first, last).in1);
  context.scan(prefix, first, [&](std::string_view, std::string_view value) {
    Result<Extent> extent = wire::decode<Extent>(as_bytes(value));
    CFS_CHECK(extent.has_value());
    return visit(std::move(*extent), value.size());
  });
}

Extent part_of(const Extent& extent, u64 begin, u64 end) {
  const u64 from = std::max(begin, extent.offset);
  const u64 to = std::min(end, end_of(extent));
  const u64 skip = from - extent.offset;
  Extent part{from, to - from, extent.content};
  if (auto* data = std::get_if<InlineData>(&part.content))
    data->bytes = data->bytes.slice(skip, part.length);
  else
    std::get<ChunkRef>(part.content).offset_in_chunk += static_cast<u32>(skip);
  return part;
}

Result<void> check_extent(const Extent& extent) {
  if (extent.length == 0 || extent.length > kExtentMax)
    return fail(Errc::invalid_argument, fmt::format("an extent of {} bytes", extent.length));
  if (extent.offset > kFileSizeMax || end_of(extent) > kFileSizeMax) return fail(Errc::file_too_big);
  if (const auto* data = std::get_if<InlineData>(&extent.content)) {
    if (data->bytes.size() != extent.length || extent.length > kInlineMax)
      return fail(Errc::invalid_argument, "an inline extent whose bytes do not fit it");
    return {};
  }
  const ChunkRef& chunk = std::get<ChunkRef>(extent.content);
  if (u64{chunk.offset_in_chunk} + extent.length > chunk.chunk_length)
    return fail(Errc::invalid_argument, "an extent that reaches beyond its chunk");
  return {};
}

Result<std::vector<std::pair<u64, u64>>> ranges_covered_by(const std::vector<Extent>& extents) {
  std::vector<std::pair<u64, u64>> out;
  for (const Extent& extent : extents) {
    TRY(check_extent(extent));
    if (!out.empty() && extent.offset < out.back().second)
      return fail(Errc::invalid_argument, "the extents of a region overlap");
    if (out.empty() || out.back().second != extent.offset) out.emplace_back(extent.offset, extent.offset);
    out.back().second += extent.length;
  }
  return out;
}

std::string first_inline_row(const ReadContext& context, const Inode& file) {
  if (level_of(context) < kInlineRegionLevel) return inline_key(file.id);
  return inline_region_key({file.volume, {}, file.id, file.extent_generation, 0});
}

void add_reference(std::map<codec::ChunkHash, ChunkDeltas::Delta>& deltas, const ChunkRef& chunk,
                   i64 references) {
  const auto [at, fresh] = deltas.try_emplace(chunk.hash);
  ChunkDeltas::Delta& delta = at->second;
  delta.hash = chunk.hash;
  delta.references += references;
  // Take the location from a new reference: the hint in an old one may be out of date.
  if (fresh || references > 0) {
    delta.location = chunk.hint;
    delta.chunk_length = chunk.chunk_length;
  }
}

void emit_deltas(ApplyContext& context, const std::map<codec::ChunkHash, ChunkDeltas::Delta>& deltas,
                 VolumeId volume, bool is_required) {
  std::map<ShardId, ChunkDeltas> messages;
  std::vector<codec::ChunkHash> rearranged;
  for (const auto& [hash, delta] : deltas) {
    if (delta.references != 0) messages[shard_of_chunk(hash, context.shard_count())].deltas.push_back(delta);
    if (delta.references <= 0) rearranged.push_back(hash);
  }
  if (!rearranged.empty() && volume != VolumeId{} && is_being_scanned(context, volume))
    require_chunks(context, rearranged);
  if (messages.empty()) return;
  // The sender decides, because the policy may change before the message arrives.
  const bool is_optional = !is_required && tier_policy_of(context, volume).use != TierUse::cache &&
                           level_of(context) >= kRequiredContentLevel;
  for (auto& [shard, message] : messages) {
    message.volume = volume;
    message.is_optional = is_optional;
    context.emit(shard, message);
  }
}

// If the volume wants to survive more than one failure, tells the chunks' shards, because other volumes may
// have stored these chunks with less redundancy. This includes chunks that were overwritten by the same
// content and have as many references as before.
static void want_chunks(ApplyContext& context, VolumeId volume,
                        const std::map<codec::ChunkHash, ChunkDeltas::Delta>& deltas) {
  const Redundancy wanted = deltas.empty() ? Redundancy{} : redundancy_of(context, volume);
  if (wanted.parity_shards < 2) return;
  std::map<ShardId, WantChunks> messages;
  for (const auto& [hash, delta] : deltas)
    messages[shard_of_chunk(hash, context.shard_count())].hashes.push_back(hash);
  for (auto& [shard, message] : messages) {
    message.redundancy = wanted;
    context.emit(shard, message);
  }
}

void ContentEdit::put(const Extent& extent) {
  context_.store(extent_key(inode_.id, inode_.extent_generation, end_of(extent)), extent);
  inode_.allocated_bytes += extent.length;
  if (const auto* chunk = std::get_if<ChunkRef>(&extent.content)) {
    add_reference(deltas_, *chunk, 1);
    if (is_part_of_chunk(extent, *chunk)) parts_put_.insert_or_assign(extent.offset, extent);
  } else {
    inline_regions_[extent.offset / kRegionBytes].added += extent.length;
    ++inline_extents_;
    inline_bytes_ += static_cast<i64>(extent.length);
  }
}

void ContentEdit::drop(const Extent& extent) {
  context_.remove(extent_key(inode_.id, inode_.extent_generation, end_of(extent)));
  inode_.allocated_bytes -= extent.length;
  if (const auto* chunk = std::get_if<ChunkRef>(&extent.content)) {
    if (!CFS_MUTANT(meta_reference_leaked)) add_reference(deltas_, *chunk, -1);
    if (is_part_of_chunk(extent, *chunk) && parts_put_.erase(extent.offset) == 0)
      parts_dropped_.push_back(extent);
  } else {
    inline_regions_[extent.offset / kRegionBytes].removed += extent.length;
    --inline_extents_;
    inline_bytes_ -= static_cast<i64>(extent.length);
  }
}

void ContentEdit::cut(u64 begin, u64 end) {
  if (inode_.allocated_bytes == 0) return;  // a new file: spares a search of the store
  const std::vector<Extent> touched =
      extents_in(context_, inode_, begin, end, std::max(inode_.size, added_until_));
  for (const Extent& extent : touched) {
    drop(extent);
    if (extent.offset < begin) put(part_of(extent, extent.offset, begin));
    if (end_of(extent) > end && !CFS_MUTANT(meta_cut_drops_rest)) put(part_of(extent, end, end_of(extent)));
  }
}

void ContentEdit::add(const Extent& extent) {
  put(extent);
  added_until_ = std::max(added_until_, end_of(extent));
}

bool ContentEdit::repack(const std::vector<Extent>& before, const std::vector<Extent>& after,
                         Hlc optional_at) {
  const auto is_chunk = [](const Extent& extent) { return std::holds_alternative<ChunkRef>(extent.content); };
  if (optional_at != Hlc{} && std::ranges::any_of(before, is_chunk) &&
      may_have_backup_since(context_, optional_at))
    return false;
  for (const Extent& extent : before) drop(extent);
  for (const Extent& extent : after) put(extent);
  skip_repacking();
  if (optional_at != Hlc{} || level_of(context_) < kRequiredContentLevel ||
      CFS_MUTANT(backup_repack_forgets_requirement))
    return true;
  for (const Extent& extent : after)
    if (is_chunk(extent)) required_.push_back(std::get<ChunkRef>(extent.content).hash);
  return true;
}

// What this edit leaves of a chunk is a lower bound for its live bytes, so most small overwrites queue
// nothing.
void ContentEdit::queue_partial_chunks() {
  std::map<codec::ChunkHash, u64> live;
  for (const auto& [offset, part] : parts_put_) live[std::get<ChunkRef>(part.content).hash] += part.length;
  std::set<u64> regions;
  const auto judge = [&](const Extent& part) {
    const ChunkRef& chunk = std::get<ChunkRef>(part.content);
    if (!is_mostly_live(live[chunk.hash], chunk.chunk_length)) regions.insert(part.offset / kRegionBytes);
  };
  for (const auto& [offset, part] : parts_put_) judge(part);
  std::ranges::for_each(parts_dropped_, judge);
  for (const u64 number : regions) queue_region(context_, inode_, number);
}

void ContentEdit::discard_all() {
  const std::string prefix = extents_key(inode_.id, inode_.extent_generation);
  // A client that holds the file runs this without the rows of its extents.
  bool any = inode_.allocated_bytes != 0;
  context_.scan(prefix, prefix, [&](std::string_view, std::string_view) {
    any = true;
    return false;
  });
  if (!any) return;
  context_.put(purge_key(inode_.id, inode_.extent_generation), "");
  ++inode_.extent_generation;
  inode_.allocated_bytes = 0;
  discarded_ = true;
}

void ContentEdit::finish(bool touched) {
  if (!context_.keeps_accounts()) return;
  emit_deltas(context_, deltas_, inode_.volume, !required_.empty());
  // A new chunk that the file had already may gain no reference to carry the mark.
  std::erase_if(required_, [this](const codec::ChunkHash& hash) { return deltas_.at(hash).references > 0; });
  require_chunks(context_, required_);
  want_chunks(context_, inode_.volume, deltas_);
  queue_partial_chunks();
  change_usage(context_, {.inline_bytes = inline_bytes_});
  if (level_of(context_) < kInlineRegionLevel) return list_file(touched);
  for (const auto& [number, change] : inline_regions_) note_inline_change(context_, inode_, number, change);
}

void ContentEdit::list_file(bool touched) {
  const std::string key = inline_key(inode_.id);
  const std::optional<InlineRecord> before = context_.load<InlineRecord>(key);
  InlineRecord record = before && !discarded_ ? *before : InlineRecord{};
  record.extents += static_cast<u64>(inline_extents_);
  record.bytes += static_cast<u64>(inline_bytes_);
  if (touched || record.touched == Hlc{}) record.touched = context_.hlc();
  if (record.extents != 0)
    context_.store(key, record);
  else if (before)
    context_.remove(key);
}

}  // namespace claudefs::meta
