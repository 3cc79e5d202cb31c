#include "data/detail/background/segment_reads.h"

#include "data/detail/index/segment_index.h"
#include "data/detail/index/strip_sums.h"
#include "data/detail/tier/required.h"
#include "data/layouts.h"
#include "meta/session_volume.h"
#include "meta/tier_policy.h"

namespace claudefs::data {

void read_segment_rows(const meta::ReadContext& state, SegmentId segment) {
  const auto record = state.load<SegmentRecord>(segment_key(segment));
  if (!record) return;
  (void)wanted_of(state, segment);
  if (length_class_of(record->length) != 0) (void)summed_through(state);
  for (const auto key : {encrypted_segment_key, index_shards_key, stored_key, kept_key, required_key})
    (void)state.get(key(segment));
  (void)belongs_in_store(state, *record);
  (void)is_required(state, *record);
}

meta::ShardMachine::Reads reads_of_segments(std::vector<SegmentId> segments) {
  return [segments = std::move(segments)](const meta::ReadContext& state) {
    for (const SegmentId segment : segments) read_segment_rows(state, segment);
  };
}

meta::ShardMachine::Reads reads_of_records(const std::vector<SegmentRecord>& records) {
  std::vector<SegmentId> segments;
  segments.reserve(records.size());
  for (const SegmentRecord& record : records) segments.push_back(record.id);
  return reads_of_segments(std::move(segments));
}

void read_queue_rows(const meta::ReadContext& state, std::string_view queue, std::size_t count) {
  state.scan(queue, queue, [&](std::string_view key, std::string_view) {
    read_segment_rows(state, segment_in_queue(key));
    return --count != 0;
  });
}

void read_open_segments(const meta::ReadContext& state, std::size_t count) {
  state.scan(kOpenSegmentPrefix, kOpenSegmentPrefix, [&](std::string_view key, std::string_view) {
    if (const auto segment = parse_segment_key(key)) (void)state.get(segment_key(*segment));
    return --count != 0;
  });
}

void read_volume_rows(const meta::ReadContext& state) {
  for (const auto& [volume, sums] : load_volume_sums(state))
    if (meta::tier_policy_of(state, volume).use == meta::TierUse::tiered)
      (void)meta::last_cached_at(state, volume);
}

void read_blob_rows(const meta::ReadContext& state, BlobId blob) {
  (void)state.get(blob_key(blob));
  (void)state.get(lost_blob_key(blob));
  for (const SegmentQueue queue : {SegmentQueue::object_flash, SegmentQueue::object_evicted})
    read_queue_rows(state, queue_prefix(queue, blob.value), SIZE_MAX);
}

}  // namespace claudefs::data
