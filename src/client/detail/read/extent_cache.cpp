#include "client/detail/read/extent_cache.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::client {

// Most files that are written are not read back at once, so only so much is kept for that.
constexpr u64 kOwnExtentsMost = 256_KiB;
// A file that is also read keeps so many times what it has learnt, because it would have to ask for that
// again.
constexpr u64 kTimesLearnt = 4;
constexpr u64 kExtentMemory = 160;
constexpr u64 kAskedLeast = 128_KiB, kAskedMost = 64_MiB, kAskedPart = 32;
constexpr u64 kLearntPerAsked = 4;  // each question costs a read two more round trips
constexpr u64 kUsualExtent = 128_KiB;
constexpr u64 kMaxEvictedAtOnce = 1_MiB;

static u64 memory_of(const meta::Extent& extent) {
  const auto* data = std::get_if<meta::InlineData>(&extent.content);
  return kExtentMemory + (data == nullptr ? 0 : data->bytes.size());
}

void ExtentCache::reset(u64 version) {
  version_ = version;
  extents_.clear();
  known_.clear();
  memory_ = learnt_memory_ = learnt_length_ = evict_from_ = 0;
}

void ExtentCache::make_room(u64 limit) {
  limit_ = limit;
  if (memory_ <= limit && content_bytes() <= kMemoryMost) return;
  has_overflowed_ = true;
  const auto lowered = [](u64 bytes) { return bytes - std::min(bytes / 8, kMaxEvictedAtOnce); };
  const auto is_full = [&] { return memory_ > lowered(limit) || content_bytes() > lowered(kMemoryMost); };
  while (is_full()) {
    auto at = extents_.lower_bound(evict_from_);
    if (at == extents_.end()) at = extents_.begin();
    const u64 begin = at->first;
    for (; at != extents_.end() && is_full(); at = extents_.erase(at)) {
      memory_ -= memory_of(at->second);
      evict_from_ = at->first + at->second.length;
    }
    if (!CFS_MUTANT(client_evicted_extents_are_holes)) note_unknown(begin, evict_from_);
  }
  learnt_memory_ = std::min(learnt_memory_, memory_);
}

u64 ExtentCache::content_bytes() const { return memory_ - size() * kExtentMemory; }

bool ExtentCache::contradicts(const meta::Extent& extent) const {
  auto at = extents_.upper_bound(extent.offset);
  if (at != extents_.begin()) --at;
  for (; at != extents_.end() && at->first < extent.offset + extent.length; ++at)
    if (at->first + at->second.length > extent.offset && at->second != extent) return true;
  return false;
}

void ExtentCache::learn(u64 offset, u64 end, std::vector<meta::Extent> extents) {
  // Servers put small extents together, and the same bytes keep their data version. Old and new extents do
  // not fit together.
  if (std::ranges::any_of(extents, [this](const meta::Extent& extent) { return contradicts(extent); }))
    reset(version_);
  const u64 before = memory_;
  for (meta::Extent& extent : extents)
    if (!extents_.contains(extent.offset)) put(std::move(extent));
  learnt_memory_ += memory_ - before;
  learnt_length_ += std::min(end - offset, kAskedMost);
  note_known(offset, end);
}

void ExtentCache::overwrite(u64 version, const std::vector<meta::Extent>& extents) {
  if (version <= version_) return;
  const u64 most = std::min(kOwnExtentsMost + kTimesLearnt * learnt_memory_, limit_);
  if (version != version_ + 1 || memory_ > most) reset(version);
  version_ = version;
  for (const meta::Extent& extent : extents) {
    const u64 end = extent.offset + extent.length;
    if (CFS_MUTANT(client_own_write_keeps_old_extents) && !in(extent.offset, end).empty()) return;
    cut(extent.offset, end);
    put(extent);
    note_known(extent.offset, end);
  }
}

void ExtentCache::advance(u64 version, const meta::FileChanges& changes) {
  version_ = version;
  make_room(limit_);
  for (const auto& [offset, length] : changes.ranges) {
    cut(offset, offset + length);
    if (changes.extents)
      note_known(offset, offset + length);
    else
      note_unknown(offset, offset + length);
  }
  if (changes.extents)
    for (const meta::Extent& extent : *changes.extents) put(extent);
}

void ExtentCache::cut(u64 offset, u64 end) {
  for (const meta::Extent& old : in(offset, end)) {
    extents_.erase(old.offset);
    memory_ -= memory_of(old);
    if (old.offset < offset) put(meta::part_of(old, old.offset, offset));
    if (old.offset + old.length > end) put(meta::part_of(old, end, old.offset + old.length));
  }
}

void ExtentCache::put(meta::Extent extent) {
  // Else these bytes would keep the whole message in memory that brought them.
  if (auto* data = std::get_if<meta::InlineData>(&extent.content))
    data->bytes = Buffer::copy_of(data->bytes.span());
  memory_ += memory_of(extent);
  const u64 at = extent.offset;
  extents_.emplace(at, std::move(extent));
}

void ExtentCache::note_known(u64 offset, u64 end) {
  if (offset >= end) return;
  auto at = known_.upper_bound(offset);
  if (at != known_.begin() && std::prev(at)->second >= offset) --at;
  while (at != known_.end() && at->first <= end) {
    offset = std::min(offset, at->first);
    end = std::max(end, at->second);
    at = known_.erase(at);
  }
  known_[offset] = end;
}

void ExtentCache::note_unknown(u64 offset, u64 end) {
  if (offset >= end) return;
  note_known(offset, end);  // so that one range contains it
  const auto outer = known_.extract(std::prev(known_.upper_bound(offset)));
  if (outer.key() < offset) known_[outer.key()] = offset;
  if (end < outer.mapped()) known_[end] = outer.mapped();
}

std::optional<u64> ExtentCache::first_unknown(u64 offset, u64 end) const {
  if (offset >= end) return std::nullopt;
  auto at = known_.upper_bound(offset);
  if (at == known_.begin() || std::prev(at)->second <= offset) return offset;
  const u64 reached = std::prev(at)->second;
  return reached >= end ? std::nullopt : std::optional<u64>(reached);
}

ExtentCache::Range ExtentCache::to_ask_for(Range needed, u64 length, u64 back) const {
  const u64 far = std::max(needed.end, needed.offset + length);
  auto next = known_.upper_bound(needed.end);
  if (next != known_.begin() && std::prev(next)->second > needed.end) --next;
  // Reads in no order leave short known ranges everywhere. To stop at each would cost more than to get it
  // again.
  const u64 short_range = std::min(length, kAskedMost) / kAskedPart;
  while (next != known_.end() && next->first <= far && next->second - next->first < short_range) ++next;
  if (next == known_.end() || next->first > far) return {needed.offset, far};
  const auto after = known_.upper_bound(needed.offset);
  const u64 known_until = after == known_.begin() ? 0 : std::prev(after)->second;
  return {needed.offset - std::min(back, needed.offset - known_until), std::max(needed.end, next->first)};
}

u64 ExtentCache::worth_asking_for(u64 allocated_bytes, u64 limit) const {
  if (has_overflowed_ || allocated_bytes > limit / kExtentMemory * kUsualExtent) return kAskedLeast;
  return std::clamp(learnt_length_ / kLearntPerAsked, kAskedLeast, kAskedMost);
}

const meta::Extent* ExtentCache::first_from(u64 offset) const {
  auto at = extents_.upper_bound(offset);
  if (at != extents_.begin() && std::prev(at)->first + std::prev(at)->second.length > offset) --at;
  return at == extents_.end() ? nullptr : &at->second;
}

std::vector<meta::Extent> ExtentCache::in(u64 offset, u64 end) const {
  std::vector<meta::Extent> out;
  auto at = extents_.upper_bound(offset);
  if (at != extents_.begin()) --at;
  for (; at != extents_.end() && at->first < end; ++at)
    if (at->first + at->second.length > offset) out.push_back(at->second);
  return out;
}

}  // namespace claudefs::client
