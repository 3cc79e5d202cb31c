// Work queues and totals that apply derives from the segment table, so that background tasks read only the
// segments that need work. Rows: docs/formats/segment-index.md.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "data/redundancy.h"
#include "meta/shard_machine.h"

namespace claudefs::data {

// Stored: never renumber.
enum class SegmentQueue : char {
  placement = 'p',        // by placement group
  compact_flash = 'c',    // by garbage class
  compact_evicted = 'C',  // by garbage class
  recompress = 'r',       // by time of the last change
  upload = 'u',           // by volume
  required = 'b',         // by volume: the part of `upload` that has a RequiredRecord
  evict_soon = 'x',       // uploaded, with RequiredRecord::evict
  evict = 'e',            // by volume, then by time of the last change
  restripe = 'w',         // by StripeClass
  object_flash = 'o',     // by object
  object_evicted = 'O',   // by object
};
// The least share of garbage in each class.
inline constexpr std::array kGarbageClasses{0.75, 0.5, 0.25, 0.125, 0.0625};

// Segments with the same state, layout and holders. They survive the same failures.
struct PlacementGroup {
  SegmentState state = SegmentState::open;
  bool needed = true;
  Layout layout;
  Redundancy wanted;
  std::vector<NodeId> holders;  // sorted
  auto operator<=>(const PlacementGroup&) const = default;
  static auto fields(auto& self) {
    return field_list(self.state, self.needed, self.layout, self.wanted, self.holders);
  }
};
struct GroupSums {
  u64 segments = 0, bytes = 0, raw_bytes = 0, live_bytes = 0, dead_bytes = 0;
  u64 debt = 0;  // the dead bytes that lie beside live ones
  bool operator==(const GroupSums&) const = default;
  static auto fields(auto& self) {
    return field_list(self.segments, self.bytes, self.raw_bytes, self.live_bytes, self.dead_bytes, self.debt);
  }
};
using PlacementGroups = std::map<PlacementGroup, GroupSums>;
PlacementGroup group_of(const SegmentRecord& record, Redundancy wanted);
void add_to_groups(PlacementGroups& groups, const SegmentRecord& record, Redundancy wanted);

// Long segments that are alike in what decides whether a wider stripe suits them. From level 5.
struct StripeClass {
  u8 length_class = 0;  // an index of kLengthClasses
  Layout layout;
  Redundancy wanted;
  auto operator<=>(const StripeClass&) const = default;
  u32 least_length() const;
  u64 partition() const;
};
using StripeClasses = std::map<StripeClass, u64>;  // with the bytes of their segments

struct VolumeSums {
  u64 uploads = 0, evictions = 0;  // lengths of its queues
  u64 unstored_bytes = 0;          // of sealed segments with live data
  bool operator==(const VolumeSums&) const = default;
  static auto fields(auto& self) { return field_list(self.uploads, self.evictions, self.unstored_bytes); }
};

// Over the sealed and evicted segments that have live data.
struct SegmentTotals {
  u64 flash_bytes = 0, flash_live = 0, flash_dead = 0;
  u64 evicted_bytes = 0, evicted_live = 0, evicted_dead = 0;
  u64 stored_bytes = 0, unreduced_bytes = 0;
  bool operator==(const SegmentTotals&) const = default;
  static auto fields(auto& self) {
    return field_list(self.flash_bytes, self.flash_live, self.flash_dead, self.evicted_bytes,
                      self.evicted_live, self.evicted_dead, self.stored_bytes, self.unreduced_bytes);
  }
};

struct SegmentIndexHead {
  static constexpr SegmentId kAll{~u64{0}};
  SegmentId indexed_through{};  // the migration has not reached later segments yet
  u64 version = 0;              // grows with every change
  u64 objects = 0;              // with live data
  SegmentTotals totals;
  bool is_complete() const { return indexed_through == kAll; }
  static auto fields(auto& self) {
    return field_list(self.indexed_through, self.version, self.objects, self.totals);
  }
};

inline constexpr std::string_view kIndexHeadKey = "T";
inline constexpr std::string_view kQueuePrefix = "Q";
inline constexpr std::string_view kGroupPrefix = "P";
inline constexpr std::string_view kVolumeSumsPrefix = "V";
inline constexpr std::string_view kStripeClassPrefix = "Z";

// The key of a queue's entry is one of these prefixes, perhaps a time, and the segment's id.
std::string queue_prefix(SegmentQueue queue);
std::string queue_prefix(SegmentQueue queue, u64 partition);
std::string queue_prefix(const PlacementGroup& group);
// Entries of segments that last changed before `time` sort before this key. So do a few later ones.
std::string queue_key_after(std::string prefix, Hlc time);
SegmentId segment_in_queue(std::string_view key);
// The first partition from `from` on that has entries.
std::optional<u64> next_partition(const meta::ReadContext& rows, SegmentQueue queue, u64 from);

PlacementGroups load_groups(const meta::ReadContext& rows);
StripeClasses load_stripe_classes(const meta::ReadContext& rows);
std::map<VolumeId, VolumeSums> load_volume_sums(const meta::ReadContext& rows);

// Every write to a segment's record, wanted redundancy or object goes between the constructor and commit().
class SegmentChange {
 public:
  SegmentChange(meta::ApplyContext& context, SegmentId segment);
  ~SegmentChange();
  void commit();

  struct Indexed;  // what one segment adds to the index

 private:
  meta::ApplyContext& context_;
  const SegmentId segment_;
  std::optional<SegmentIndexHead> head_;  // nothing: the segment is not indexed
  std::unique_ptr<Indexed> before_;
};

// True if the index covers the segment and lacks one of its entries. That takes a bug or a damaged row.
bool index_misses(const meta::ReadContext& state, const SegmentRecord& record);
// Makes the leader build the index again.
void discard_segment_index(meta::ApplyContext& context);

// Command of level 3: indexes the next segments, after removing the rows of a discarded index. From level 5
// it also builds the sums of strips and the restripe queue.
struct IndexSegments {
  static constexpr u16 kKind = 0x0260;
  using Reply = meta::Nothing;
  u32 segments_max = 512;
  bool discard = false;
  static auto fields(auto& self) { return field_list(self.segments_max, self.discard); }
};
Result<meta::Nothing> apply_index_segments(meta::ApplyContext& context, const IndexSegments& op);

// The same rows in memory, for a shard whose stored index is not complete yet, and for audits.
class MemorySegmentIndex final : public meta::ReadContext {
 public:
  void add(const meta::ReadContext& state, const SegmentRecord& record);
  const SegmentIndexHead& head() const { return head_; }

  std::optional<std::string> get(std::string_view key) const override;
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override;
  ShardId shard() const override { return {}; }
  u16 shard_count() const override { return 1; }
  void put(std::string key, std::string value) { rows_[std::move(key)] = std::move(value); }
  void remove(const std::string& key) { rows_.erase(key); }

 private:
  SegmentIndexHead head_;
  std::map<std::string, std::string, std::less<>> rows_;
};

}  // namespace claudefs::data
