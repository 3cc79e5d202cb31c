#include "simulator/detail/stored_rows.h"

#include <fmt/format.h>

#include "base/crc32c.h"
#include "meta/session_volume.h"
#include "meta/tier_policy.h"

namespace claudefs::simulator {

namespace {

constexpr std::size_t kHead = 4096;  // docs/formats/blob.md
constexpr std::size_t kEnvelopeAt = 16;

struct HeadRow {
  struct Part {
    SegmentId segment{};
    u32 offset = 0;
    u32 length = 0;
    u32 checksum = 0;
    static auto fields(auto& self) {
      return field_list(self.segment, self.offset, self.length, self.checksum);
    }
  };
  std::array<std::byte, 16> cluster{};
  u64 blob = 0;
  std::vector<Part> parts;
  static auto fields(auto& self) { return field_list(self.cluster, self.blob, self.parts); }
};

u64 id_in(std::string_view key) {
  u64 id = 0;
  for (const char c : key.substr(1)) id = id << 8 | static_cast<u8>(c);
  return id;
}

template <class Row>
Row row_of(std::string_view value) {
  Result<Row> row = wire::decode<Row>(as_bytes(value));
  CFS_CHECK(row.has_value());
  return std::move(*row);
}

std::optional<HeadRow> head_of(const Buffer& object, std::string_view cluster, u64 blob) {
  if (object.size() < kHead || !object.text().starts_with("CFBL")) return std::nullopt;
  const u32 sum = crc32c(object.slice(kEnvelopeAt, kHead - kEnvelopeAt), crc32c(object.slice(0, 12)));
  wire::Reader in(object.span().subspan(12, 4));
  if (in.fixed32() != sum) return std::nullopt;
  const Result<HeadRow> head = wire::decode<HeadRow>(object.slice(kEnvelopeAt, kHead - kEnvelopeAt));
  if (!head || as_text(head->cluster) != cluster || head->blob != blob) return std::nullopt;
  return *head;
}

bool holds(const Buffer& object, const HeadRow& head, const StoredRow& place, SegmentId segment) {
  for (const HeadRow::Part& part : head.parts)
    if (part.segment == segment)
      return part.offset == place.offset && part.length == place.length &&
             u64{part.offset} + part.length <= object.size() &&
             crc32c(object.slice(part.offset, part.length)) == part.checksum;
  return false;
}

}  // namespace

StoredRows stored_rows(const meta::ReadContext& shard) {
  StoredRows out;
  shard.scan("B", "B", [&](std::string_view key, std::string_view value) {
    out.blobs[id_in(key)] = row_of<BlobRow>(value);
    return true;
  });
  shard.scan("b", "b", [&](std::string_view key, std::string_view value) {
    out.segments[SegmentId{id_in(key)}] = row_of<StoredRow>(value);
    return true;
  });
  shard.scan("k", "k", [&](std::string_view key, std::string_view value) {
    out.kept[SegmentId{id_in(key)}] = row_of<KeptRow>(value).until;
    return true;
  });
  return out;
}

bool is_kept_back(const meta::ReadContext& shard, const data::SegmentRecord& segment) {
  return meta::tier_policy_of(shard, meta::volume_of(segment.owner)).use != meta::TierUse::cache;
}

std::string object_name(std::string_view cluster, u64 blob) {
  std::string out;
  for (const char each : cluster) out += fmt::format("{:02x}", static_cast<u8>(each));
  return out + fmt::format("/{:016x}", blob);
}

std::optional<std::string> flaw_of_stored(const meta::ReadContext& shard, const SimulatedStore& store,
                                          std::string_view cluster) {
  const StoredRows rows = stored_rows(shard);
  std::map<u64, u32> counted;
  for (const auto& [segment, place] : rows.segments) ++counted[place.blob];
  for (const auto& [blob, count] : counted)
    if (const auto row = rows.blobs.find(blob); row == rows.blobs.end() || !row->second.settled)
      return fmt::format("{} segments are stored in blob {:#x}, which is not there yet", count, blob);
  for (const auto& [blob, row] : rows.blobs)
    if (row.segments != counted[blob])
      return fmt::format("blob {:#x} counts {} segments and has {}", blob, row.segments, counted[blob]);
  for (const data::SegmentRecord& segment : data::take_index_census(shard).segments) {
    const auto place = rows.segments.find(segment.id);
    const meta::TierUse use = meta::tier_policy_of(shard, meta::volume_of(segment.owner)).use;
    if (use == meta::TierUse::off && place != rows.segments.end())
      return fmt::format("segment {:#x} is in the store, and its volume keeps everything out of there",
                         segment.id);
    if (const auto kept = rows.kept.find(segment.id);
        segment.state == data::SegmentState::away && kept != rows.kept.end())
      return fmt::format("segment {:#x} has left flash, where a pinned file needs it", segment.id);
    if (place == rows.segments.end()) {
      if (segment.state != data::SegmentState::away || is_kept_back(shard, segment)) continue;
      return fmt::format("segment {:#x} is away, and nothing says where", segment.id);
    }
    if (place->second.length != segment.length)
      return fmt::format("segment {:#x} has {} bytes, and {} in the store", segment.id, segment.length,
                         place->second.length);
    const std::string name = object_name(cluster, place->second.blob);
    if (store.lost().contains(name)) continue;
    const auto object = store.objects().find(name);
    if (object == store.objects().end())
      return fmt::format("segment {:#x}: its object {} is not in the store", segment.id, name);
    const std::optional<HeadRow> head = head_of(object->second, cluster, place->second.blob);
    if (!head) return fmt::format("object {} has no head that checks", name);
    if (!holds(object->second, *head, place->second, segment.id))
      return fmt::format("object {} does not have segment {:#x} whole at {}", name, segment.id,
                         place->second.offset);
  }
  return std::nullopt;
}

}  // namespace claudefs::simulator
