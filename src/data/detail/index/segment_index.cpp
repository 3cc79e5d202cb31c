#include "data/detail/index/segment_index.h"

#include <algorithm>

#include "base/mutant.h"
#include "codec/stripe_layout.h"
#include "data/census.h"
#include "data/detail/index/records.h"
#include "data/detail/index/strip_sums.h"
#include "data/detail/tier/records.h"
#include "data/detail/tier/required.h"
#include "data/layouts.h"
#include "meta/hlc.h"
#include "meta/level.h"
#include "meta/session_volume.h"

namespace claudefs::data {

struct SegmentChange::Indexed {
  PlacementGroup group;
  GroupSums group_sums;
  VolumeId volume{};
  VolumeSums volume_sums;
  SegmentTotals totals;
  std::optional<BlobId> object;
  std::vector<std::string> entries;
  std::optional<StripeClass> stripes;
};

namespace {

using Indexed = SegmentChange::Indexed;

// Times in keys count in steps of 16 s, so that a burst of changes moves an entry only once or twice.
constexpr unsigned kQueueTimeShift = meta::kHlcCounterBits + 14;
constexpr u32 kIndexBatchMax = 4096;

// Unsigned sums wrap around, so a factor of -1 subtracts.
template <class Sums>
void add_fields(Sums& to, const Sums& from, i64 factor) {
  Sums::fields(to)([&](auto&... sum) {
    Sums::fields(from)([&](const auto&... part) { ((sum += part * static_cast<u64>(factor)), ...); });
  });
}

GroupSums group_sums_of(const SegmentRecord& record) {
  GroupSums sums{.segments = 1, .bytes = record.length};
  sums.live_bytes = static_cast<u64>(std::max<i64>(0, record.live_bytes));
  if (record.state == SegmentState::sealed) {
    const unsigned k = record.layout.data_shards;
    sums.raw_bytes = codec::StripeLayout::shard_length(k, record.length) * (k + record.layout.parity_shards);
    sums.dead_bytes = record.dead_bytes();
    sums.debt = sums.live_bytes > 0 ? sums.dead_bytes : 0;
  } else if (record.state == SegmentState::open) {
    sums.bytes = sums.live_bytes;  // this shard does not know what else the journals hold
    sums.raw_bytes = sums.live_bytes * record.journals.size();
  }
  return sums;
}

struct StripeClassSums {
  u64 bytes = 0;
  bool operator==(const StripeClassSums&) const = default;
  static auto fields(auto& self) { return field_list(self.bytes); }
};

// Nothing if no cluster, however large, would widen the segment.
std::optional<StripeClass> stripe_class_of(const SegmentRecord& record, Redundancy wanted) {
  constexpr u8 kParityOfWidest = 3;
  const std::size_t length_class = length_class_of(record.length);
  const Layout layout = record.layout;
  if (record.state != SegmentState::sealed || record.live_bytes <= 0 || length_class == 0 ||
      layout.parity_shards == 0 ||
      (layout.data_shards >= kLengthClasses[length_class].data_strips &&
       layout.parity_shards >= kParityOfWidest))
    return std::nullopt;
  return StripeClass{static_cast<u8>(length_class), layout, wanted};
}

// The part of indexed() for a sealed or evicted segment that has live data.
void index_live(const SegmentRecord& record, const std::optional<StoredPlace>& place, Indexed& out) {
  const bool on_flash = record.state == SegmentState::sealed;
  const auto live = static_cast<u64>(record.live_bytes);
  const std::string changed = big_endian(record.changed.value >> kQueueTimeShift);
  SegmentTotals& totals = out.totals;
  (on_flash ? totals.flash_live : totals.evicted_live) = live;
  (on_flash ? totals.flash_dead : totals.evicted_dead) = record.dead_bytes();
  if (on_flash) totals.flash_bytes = record.length;
  const auto* garbage = std::ranges::find_if(kGarbageClasses, [&](double least) {
    return static_cast<double>(record.dead_bytes()) >= least * record.length;
  });
  if (garbage != kGarbageClasses.end())
    out.entries.push_back(queue_prefix(on_flash ? SegmentQueue::compact_flash : SegmentQueue::compact_evicted,
                                       static_cast<u64>(garbage - kGarbageClasses.begin())));
  if (on_flash && !record.reduced && !meta::is_cache_volume(out.volume)) {
    totals.unreduced_bytes = live;
    out.entries.push_back(queue_prefix(SegmentQueue::recompress) + changed);
  }
  if (!place) {
    if (on_flash) out.volume_sums.unstored_bytes = record.length;
    return;
  }
  totals.stored_bytes = record.length;
  out.object = place->blob;
  out.entries.push_back(
      queue_prefix(on_flash ? SegmentQueue::object_flash : SegmentQueue::object_evicted, place->blob.value));
  if (on_flash) {
    out.volume_sums.evictions = 1;
    out.entries.push_back(queue_prefix(SegmentQueue::evict, out.volume.value) + changed);
  } else {
    totals.evicted_bytes = record.length;
  }
}

Indexed indexed(const meta::ReadContext& state, const SegmentRecord& record) {
  const auto place = record.is_final() ? state.load<StoredPlace>(stored_key(record.id)) : std::nullopt;
  Indexed out{group_of(record, wanted_of(state, record.id)), group_sums_of(record),
              meta::volume_of(record.owner)};
  if (record.state == SegmentState::sealed && out.group.needed)
    out.entries.push_back(queue_prefix(out.group));
  if (!place && record.state != SegmentState::away) {
    out.volume_sums.uploads = 1;
    out.entries.push_back(queue_prefix(SegmentQueue::upload, out.volume.value));
  }
  if (const auto required = state.load<RequiredRecord>(required_key(record.id))) {
    if (!place) out.entries.push_back(queue_prefix(SegmentQueue::required, out.volume.value));
    if (place && required->evict) out.entries.push_back(queue_prefix(SegmentQueue::evict_soon));
  }
  if (record.is_final() && record.live_bytes > 0) index_live(record, place, out);
  // The queue shares the cursor of the strip sums, with which level 5 adds it.
  if (const auto stripes = stripe_class_of(record, out.group.wanted);
      stripes && record.id <= summed_through(state)) {
    out.stripes = stripes;
    out.entries.push_back(queue_prefix(SegmentQueue::restripe, stripes->partition()));
  }
  for (std::string& entry : out.entries) entry += big_endian(record.id.value);
  return out;
}

// Empty for a segment that is not in the table.
Indexed indexed(const meta::ReadContext& state, SegmentId segment) {
  const auto record = state.load<SegmentRecord>(segment_key(segment));
  return record ? indexed(state, *record) : Indexed();
}

template <class Rows, class Sums>
void add_to_row(Rows& rows, std::string key, const Sums& minus, const Sums& plus) {
  if (minus == plus) return;
  Sums sums = rows.template load<Sums>(key).value_or(Sums());
  add_fields(sums, minus, -1);
  add_fields(sums, plus, 1);
  if (sums == Sums())
    rows.remove(std::move(key));
  else
    rows.put(std::move(key), wire::encode_text(sums));
}

template <class Rows, class Sums>
void move_sums(Rows& rows, std::string from, const Sums& before, std::string to, const Sums& after) {
  if (from == to) return add_to_row(rows, std::move(to), before, after);
  add_to_row(rows, std::move(from), before, Sums());
  add_to_row(rows, std::move(to), Sums(), after);
}

std::string group_key(const PlacementGroup& group) {
  return std::string(kGroupPrefix) + wire::encode_text(group);
}
std::string volume_sums_key(VolumeId volume) {
  return std::string(kVolumeSumsPrefix) + big_endian(volume.value);
}

std::string stripe_class_key(const std::optional<StripeClass>& stripes) {
  return std::string(kStripeClassPrefix) + big_endian(stripes.value_or(StripeClass()).partition());
}
StripeClassSums stripe_class_sums(const Indexed& segment) {
  return {segment.stripes ? segment.group_sums.bytes : 0};
}

// For a segment that was indexed before the strip sums covered it.
void add_to_restripe_queue(meta::ApplyContext& context, const SegmentRecord& record) {
  const std::optional<StripeClass> stripes = stripe_class_of(record, wanted_of(context, record.id));
  if (!stripes) return;
  context.put(queue_prefix(SegmentQueue::restripe, stripes->partition()) + big_endian(record.id.value), {});
  add_to_row(context, stripe_class_key(stripes), StripeClassSums(), StripeClassSums{record.length});
}

bool has_live_data(const meta::ReadContext& rows, BlobId object) {
  return next_partition(rows, SegmentQueue::object_flash, object.value) == object.value ||
         next_partition(rows, SegmentQueue::object_evicted, object.value) == object.value;
}

template <class Rows>
void update_index(Rows& rows, SegmentIndexHead& head, const Indexed& before, const Indexed& after) {
  const bool changes_object = before.object != after.object;
  if (changes_object && after.object && !has_live_data(rows, *after.object)) ++head.objects;
  for (const std::string& entry : before.entries)
    if (std::ranges::count(after.entries, entry) == 0) rows.remove(entry);
  for (const std::string& entry : after.entries)
    if (std::ranges::count(before.entries, entry) == 0) rows.put(entry, {});
  if (changes_object && before.object && !has_live_data(rows, *before.object)) --head.objects;
  move_sums(rows, group_key(before.group), before.group_sums, group_key(after.group), after.group_sums);
  move_sums(rows, volume_sums_key(before.volume), before.volume_sums, volume_sums_key(after.volume),
            after.volume_sums);
  move_sums(rows, stripe_class_key(before.stripes), stripe_class_sums(before),
            stripe_class_key(after.stripes), stripe_class_sums(after));
  add_fields(head.totals, before.totals, -1);
  add_fields(head.totals, after.totals, 1);
  ++head.version;
}

template <class T>
T decode_index_row(std::string_view bytes) {
  Result<T> value = wire::decode<T>(as_bytes(bytes));
  CFS_CHECK(value.has_value());
  return std::move(*value);
}

std::map<std::string, std::string> index_rows(const meta::ReadContext& rows, std::size_t count = SIZE_MAX) {
  std::map<std::string, std::string> out;
  for (const std::string_view table : {kQueuePrefix, kGroupPrefix, kVolumeSumsPrefix, kStripeClassPrefix})
    rows.scan(table, table, [&](std::string_view key, std::string_view value) {
      out.emplace(key, value);
      return out.size() < count;
    });
  return out;
}

}  // namespace

PlacementGroup group_of(const SegmentRecord& record, Redundancy wanted) {
  const bool open = record.state == SegmentState::open;
  PlacementGroup group{record.state, open || record.may_be_needed(), record.layout, wanted,
                       open ? record.journals : record.nodes};
  std::ranges::sort(group.holders);
  return group;
}

void add_to_groups(PlacementGroups& groups, const SegmentRecord& record, Redundancy wanted) {
  add_fields(groups[group_of(record, wanted)], group_sums_of(record), 1);
}

std::string queue_prefix(SegmentQueue queue) { return std::string(kQueuePrefix) + static_cast<char>(queue); }
std::string queue_prefix(SegmentQueue queue, u64 partition) {
  return queue_prefix(queue) + big_endian(partition);
}
// The envelope has the length, so no group's prefix begins with another's.
std::string queue_prefix(const PlacementGroup& group) {
  return queue_prefix(SegmentQueue::placement) + wire::encode_text(group);
}
std::string queue_key_after(std::string prefix, Hlc time) {
  return std::move(prefix) + big_endian((time.value >> kQueueTimeShift) + 1);
}
SegmentId segment_in_queue(std::string_view key) {
  return SegmentId{from_big_endian(key.substr(key.size() - sizeof(u64)))};
}

std::optional<u64> next_partition(const meta::ReadContext& rows, SegmentQueue queue, u64 from) {
  std::optional<u64> found;
  const std::string prefix = queue_prefix(queue);
  rows.scan(prefix, queue_prefix(queue, from), [&](std::string_view key, std::string_view) {
    found = from_big_endian(key.substr(prefix.size(), sizeof(u64)));
    return false;
  });
  return found;
}

PlacementGroups load_groups(const meta::ReadContext& rows) {
  PlacementGroups groups;
  rows.scan(kGroupPrefix, kGroupPrefix, [&](std::string_view key, std::string_view value) {
    groups.emplace(decode_index_row<PlacementGroup>(key.substr(1)), decode_index_row<GroupSums>(value));
    return true;
  });
  return groups;
}

u32 StripeClass::least_length() const { return kLengthClasses.at(length_class).length; }

u64 StripeClass::partition() const {
  u64 out = length_class;
  for (const u8 byte : {layout.data_shards, layout.parity_shards, wanted.data_shards, wanted.parity_shards})
    out = out << 8 | byte;
  return out;
}

StripeClasses load_stripe_classes(const meta::ReadContext& rows) {
  StripeClasses classes;
  rows.scan(kStripeClassPrefix, kStripeClassPrefix, [&](std::string_view key, std::string_view value) {
    const auto byte = [key](std::size_t from_end) { return static_cast<u8>(key.at(key.size() - from_end)); };
    classes.emplace(StripeClass{byte(5), {byte(4), byte(3)}, {byte(2), byte(1)}},
                    decode_index_row<StripeClassSums>(value).bytes);
    return true;
  });
  return classes;
}

std::map<VolumeId, VolumeSums> load_volume_sums(const meta::ReadContext& rows) {
  std::map<VolumeId, VolumeSums> volumes;
  rows.scan(kVolumeSumsPrefix, kVolumeSumsPrefix, [&](std::string_view key, std::string_view value) {
    const VolumeId volume{static_cast<decltype(VolumeId::value)>(from_big_endian(key.substr(1)))};
    volumes.emplace(volume, decode_index_row<VolumeSums>(value));
    return true;
  });
  return volumes;
}

SegmentChange::SegmentChange(meta::ApplyContext& context, SegmentId segment)
    : context_(context), segment_(segment), head_(context.load<SegmentIndexHead>(kIndexHeadKey)) {
  if (head_ && segment > head_->indexed_through) head_.reset();
  if (head_) before_ = std::make_unique<Indexed>(indexed(context, segment));
}
SegmentChange::~SegmentChange() = default;

void SegmentChange::commit() {
  if (!head_) return;
  const Indexed after = indexed(context_, segment_);
  if (CFS_MUTANT(data_index_misses_garbage) && after.totals.flash_dead > before_->totals.flash_dead) return;
  update_index(context_, *head_, *before_, after);
  context_.store(std::string(kIndexHeadKey), *head_);
}

bool index_misses(const meta::ReadContext& state, const SegmentRecord& record) {
  const auto head = state.load<SegmentIndexHead>(kIndexHeadKey);
  const auto is_there = [&](const std::string& entry) { return state.get(entry).has_value(); };
  return head && record.id <= head->indexed_through &&
         !std::ranges::all_of(indexed(state, record).entries, is_there);
}

void discard_segment_index(meta::ApplyContext& context) {
  if (const auto head = context.load<SegmentIndexHead>(kIndexHeadKey))
    context.store(std::string(kIndexHeadKey), SegmentIndexHead{.version = head->version + 1});
}

Result<meta::Nothing> apply_index_segments(meta::ApplyContext& context, const IndexSegments& op) {
  if (meta::level_of(context) < 3) return fail(Errc::unsupported, meta::kNeedsLevel);
  if (op.discard) discard_segment_index(context);
  SegmentIndexHead head = context.load<SegmentIndexHead>(kIndexHeadKey).value_or(SegmentIndexHead());
  const std::size_t count = std::clamp<u32>(op.segments_max, 1, kIndexBatchMax);
  if (meta::level_of(context) >= meta::kNodeScaleLevel && !has_strip_sums(context)) {
    for (const SegmentRecord& record : build_strip_sums(context, count))
      if (record.id <= head.indexed_through) add_to_restripe_queue(context, record);
    ++head.version;
    context.store(std::string(kIndexHeadKey), head);
  }
  if (head.is_complete()) return meta::Nothing{};
  if (head.indexed_through == SegmentId{}) {
    const auto stale = index_rows(context, kIndexBatchMax);
    for (const auto& [key, value] : stale) context.remove(key);
    if (stale.size() >= kIndexBatchMax) return meta::Nothing{};
  }
  const std::vector<SegmentRecord> records = load_segments(context, head.indexed_through, count);
  for (const SegmentRecord& record : records)
    update_index(context, head, Indexed(), indexed(context, record));
  head.indexed_through = records.size() < count ? SegmentIndexHead::kAll : records.back().id;
  context.store(std::string(kIndexHeadKey), head);
  return meta::Nothing{};
}

void MemorySegmentIndex::add(const meta::ReadContext& state, const SegmentRecord& record) {
  update_index(*this, head_, Indexed(), indexed(state, record));
}

std::optional<std::string> MemorySegmentIndex::get(std::string_view key) const {
  const auto row = rows_.find(key);
  return row == rows_.end() ? std::nullopt : std::optional(row->second);
}

void MemorySegmentIndex::scan(std::string_view prefix, std::string_view first,
                              const std::function<bool(std::string_view, std::string_view)>& visit) const {
  auto row = rows_.lower_bound(std::max(prefix, first));
  while (row != rows_.end() && row->first.starts_with(prefix) && visit(row->first, row->second)) ++row;
}

std::optional<std::string> segment_index_error(const meta::ReadContext& shard) {
  const SegmentIndexHead head = shard.load<SegmentIndexHead>(kIndexHeadKey).value_or(SegmentIndexHead());
  if (auto wrong = strip_sums_error(shard)) return wrong;
  if (head.indexed_through == SegmentId{}) return std::nullopt;
  MemorySegmentIndex expected;
  for (const SegmentRecord& record : load_segments(shard, {}, ~std::size_t{0}))
    if (record.id <= head.indexed_through) expected.add(shard, record);
  if (head.totals != expected.head().totals || head.objects != expected.head().objects)
    return fmt::format("shard {}: the segment index has other totals than the table", shard.shard());
  if (index_rows(shard) != index_rows(expected))
    return fmt::format("shard {}: the segment index has other rows than the table calls for", shard.shard());
  return std::nullopt;
}

}  // namespace claudefs::data
