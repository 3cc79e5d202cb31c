#include "data/detail/tier/records.h"

#include "base/mutant.h"
#include "data/detail/index/records.h"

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

void forget_stored(meta::ApplyContext& context, SegmentId segment) {
  const auto place = context.load<StoredPlace>(stored_key(segment));
  if (!place) return;
  context.remove(stored_key(segment));
  std::optional<BlobRecord> blob = context.load<BlobRecord>(blob_key(place->blob));
  if (!blob || blob->segments == 0) return;
  --blob->segments;
  if (CFS_MUTANT(data_blob_dies_early, "data: an object is deleted while a segment still lies in it") &&
      blob->segments == 1)
    blob->segments = 0;
  if (blob->segments == 0) blob->emptied = context.hlc();
  put_blob(context, *blob);
}

// Rows of a table about segments, for all between the first and the last of these.
template <class Row>
static std::map<SegmentId, Row> load_rows(const meta::ReadContext& context, std::string_view table,
                                          const std::vector<SegmentRecord>& segments) {
  std::map<SegmentId, Row> out;
  if (segments.empty()) return out;
  context.scan(table, std::string(table) + big_endian(segments.front().id.value),
               [&](std::string_view key, std::string_view value) {
                 const std::optional<SegmentId> segment = parse_segment_key(key);
                 if (!segment || *segment > segments.back().id) return false;
                 if (Result<Row> row = wire::decode<Row>(as_bytes(value))) out[*segment] = *row;
                 return true;
               });
  return out;
}

std::map<SegmentId, StoredPlace> load_stored(const meta::ReadContext& context,
                                             const std::vector<SegmentRecord>& segments) {
  return load_rows<StoredPlace>(context, kStoredPrefix, segments);
}

std::string kept_key(SegmentId segment) { return std::string(kKeptPrefix) + big_endian(segment.value); }

std::map<SegmentId, Hlc> load_kept(const meta::ReadContext& context,
                                   const std::vector<SegmentRecord>& segments) {
  std::map<SegmentId, Hlc> out;
  for (const auto& [segment, row] : load_rows<KeptRecord>(context, kKeptPrefix, segments))
    out[segment] = row.until;
  return out;
}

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
