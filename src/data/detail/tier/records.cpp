#include "data/detail/tier/records.h"

#include "base/mutant.h"
#include "data/detail/index/records.h"
#include "data/detail/index/segment_index.h"
#include "data/detail/tier/required.h"

namespace claudefs::data {

static std::string key_of_blob(std::string_view prefix, BlobId blob) {
  return std::string(prefix) + big_endian(blob.value);
}
std::string blob_key(BlobId blob) { return key_of_blob(kBlobPrefix, blob); }
std::string lost_blob_key(BlobId blob) { return key_of_blob(kLostBlobPrefix, blob); }
std::string stored_key(SegmentId segment) { return std::string(kStoredPrefix) + big_endian(segment.value); }

// Clients of the first release do not know the state. With this layout they answer reads with an error.
void leave_flash(SegmentRecord& record) {
  record.state = SegmentState::away;
  record.layout = {0, 0};
  record.journals.clear();
  record.nodes.clear();
  record.generations.clear();
}

void put_blob(meta::ApplyContext& context, const BlobRecord& record) {
  context.store(blob_key(record.id), record);
  if (record.segments == 0)
    context.put(key_of_blob(kEmptyBlobPrefix, record.id), {});
  else
    context.remove(key_of_blob(kEmptyBlobPrefix, record.id));
}

void remove_blob(meta::ApplyContext& context, BlobId blob) {
  context.remove(blob_key(blob));
  if (context.get(lost_blob_key(blob))) context.remove(lost_blob_key(blob));
  context.remove(key_of_blob(kEmptyBlobPrefix, blob));
}

void put_stored(meta::ApplyContext& context, SegmentId segment, const StoredPlace& place) {
  SegmentChange change(context, segment);
  context.store(stored_key(segment), place);
  if (const auto required = context.load<RequiredRecord>(required_key(segment)); required && !required->evict)
    forget_required(context, segment);
  change.commit();
}

void forget_stored(meta::ApplyContext& context, SegmentId segment) {
  const auto place = context.load<StoredPlace>(stored_key(segment));
  if (!place) return;
  SegmentChange change(context, segment);
  context.remove(stored_key(segment));
  change.commit();
  std::optional<BlobRecord> blob = context.load<BlobRecord>(blob_key(place->blob));
  if (!blob || blob->segments == 0) return;
  --blob->segments;
  if (CFS_MUTANT(data_blob_dies_early) && blob->segments == 1) blob->segments = 0;
  if (blob->segments == 0) blob->emptied = context.hlc();
  put_blob(context, *blob);
}

std::string kept_key(SegmentId segment) { return std::string(kKeptPrefix) + big_endian(segment.value); }

void forget_kept(meta::ApplyContext& context, SegmentId segment) {
  if (context.get(kept_key(segment))) context.remove(kept_key(segment));
}

std::vector<BlobRecord> empty_blobs(const meta::ReadContext& context) {
  std::vector<BlobId> marked;
  context.scan(kEmptyBlobPrefix, kEmptyBlobPrefix, [&](std::string_view key, std::string_view) {
    if (const auto id = parse_segment_key(key)) marked.push_back(BlobId{id->value});
    return true;
  });
  std::vector<BlobRecord> out;
  for (const BlobId id : marked)
    if (auto record = context.load<BlobRecord>(blob_key(id))) out.push_back(std::move(*record));
  return out;
}

}  // namespace claudefs::data
