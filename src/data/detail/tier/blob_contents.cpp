#include "data/detail/tier/blob_contents.h"

#include <algorithm>

#include "base/log.h"
#include "data/detail/tier/blob_format.h"

namespace claudefs::data {

using runtime::Task;

std::vector<StoredSegment> find_blob_contents(const SegmentQueues& queues, BlobId blob) {
  std::set<SegmentId> segments;
  for (const SegmentQueue queue : {SegmentQueue::object_flash, SegmentQueue::object_evicted}) {
    const std::string prefix = queue_prefix(queue, blob.value);
    queues.rows()->scan(prefix, prefix, [&](std::string_view key, std::string_view) {
      segments.insert(segment_in_queue(key));
      return true;
    });
  }
  std::vector<StoredSegment> out;
  for (const SegmentId segment : segments) {
    auto record = queues.state()->load<SegmentRecord>(segment_key(segment));
    const auto place = queues.state()->load<StoredPlace>(stored_key(segment));
    if (record && record->live_bytes > 0 && place && place->blob == blob)
      out.push_back({std::move(*record), *place});
  }
  return out;
}

std::optional<BlobId> next_live_blob(const meta::ReadContext& index, BlobId from) {
  constexpr u64 kNone = ~u64{0};
  const u64 next = std::min(next_partition(index, SegmentQueue::object_flash, from.value).value_or(kNone),
                            next_partition(index, SegmentQueue::object_evicted, from.value).value_or(kNone));
  return next == kNone ? std::nullopt : std::optional(BlobId{next});
}

static Task<Result<void>> check_head(const ColdStore* store, BlobId blob,
                                     const std::vector<StoredSegment>* inside) {
  const std::shared_ptr<objects::ObjectStore> objects = store->now();
  if (objects == nullptr) co_return fail(Errc::unavailable, "there is no object store now");
  const Result<Buffer> bytes =
      co_await objects->get(blob_name(store->cluster, blob), 0, kBlobHeadBytes).result();
  if (!bytes && bytes.error().code != Errc::not_found && bytes.error().code != Errc::out_of_range)
    co_return fail(bytes.error());
  if (!bytes) co_return fail(Errc::corrupt, bytes.error().text);
  const Result<BlobHead> head = parse_blob_head(bytes->span());
  if (!head) co_return fail(Errc::corrupt, head.error().text);
  const bool ours = head->cluster == store->cluster && head->blob == blob;
  for (const StoredSegment& one : *inside) {
    const auto part = std::ranges::find(head->parts, one.record.id, &BlobHead::Part::segment);
    if (!ours || part == head->parts.end() || part->offset != one.place.offset ||
        part->length != one.place.length)
      co_return fail(Errc::corrupt, fmt::format("it does not have segment {}", one.record.id));
  }
  co_return Result<void>();
}

Task<Result<void>> check_object(const ColdStore* store, BlobId blob, std::vector<StoredSegment> inside) {
  const Result<void> there = co_await check_head(store, blob, &inside).result();
  if (there || there.error().code != Errc::corrupt) co_return there;
  co_return co_await check_head(store, blob, &inside).result();  // perhaps only the answer was wrong
}

Task<Result<bool>> confirm_object(Background* background, ShardId shard, BlobId blob,
                                  std::vector<StoredSegment> inside) {
  const Result<void> there = co_await check_object(&background->cold, blob, inside).result();
  if (there) co_return true;
  if (there.error().code != Errc::corrupt) co_return fail(there.error());
  const meta::ReadContext* state = background->state(shard);
  if (state == nullptr) co_return fail(Errc::unavailable, "the shard has moved away");
  // The object may have been deleted with good reason since the caller looked at the table.
  LoseBlob op{blob, {}};
  bool only_there = false;
  for (const StoredSegment& one : inside) {
    const auto place = state->load<StoredPlace>(stored_key(one.record.id));
    if (!place || place->blob != blob) continue;
    if (one.record.state == SegmentState::away)
      only_there = true;
    else
      op.segments.push_back(one.record.id);
  }
  const std::string name = blob_name(background->cold.cluster, blob);
  if (only_there)
    log::error("tier",
               "an object is lost that had the only copy of content; `claudefs fsck --store` says whose",
               {log::kv("object", name), log::kv("error", there.error().text)});
  if (op.segments.empty()) co_return false;
  log::error("tier", "an object is gone or wrong; its segments stay on flash, and are stored again",
             {log::kv("object", name), log::kv("error", there.error().text)});
  co_await background->router.call(shard, std::move(op));
  co_return false;
}

}  // namespace claudefs::data
