#include "data/detail/index/strip_sums.h"

#include <fmt/format.h>

#include "data/detail/index/records.h"

namespace claudefs::data {
namespace {

using store::RangeBits;

constexpr std::string_view kStripSumsKey = "N";
constexpr std::array kAllRangeBits{RangeBits::narrow, RangeBits::wide};

struct StripSumsHead {
  static constexpr SegmentId kAll{~u64{0}};
  SegmentId through{};
  static auto fields(auto& self) { return field_list(self.through); }
};
struct StripSumsRow {
  std::map<NodeId, store::StripSum> nodes;
  bool operator==(const StripSumsRow&) const = default;
  static auto fields(auto& self) { return field_list(self.nodes); }
};
using StripSumsRows = std::map<std::string, StripSumsRow>;

std::string sums_prefix(RangeBits bits) { return std::string(kStripSumsKey) + static_cast<char>(bits); }

void add_sum(StripSumsRow& row, NodeId node, const store::StripSum& sum, i64 factor) {
  row.nodes[node].add(sum, factor);
  if (row.nodes[node] == store::StripSum()) row.nodes.erase(node);
}

void add_strips(StripSumsRows& rows, const SegmentRecord& record, i64 factor) {
  if (record.state != SegmentState::sealed) return;
  for (const RangeBits bits : kAllRangeBits) {
    StripSumsRow& row =
        rows[sums_prefix(bits) + big_endian(store::range_around(record.id, bits).first.value)];
    for (std::size_t i = 0; i < record.nodes.size(); ++i)
      add_sum(row, record.nodes[i], store::sum_of(record.key_of(i)), factor);
  }
}

void add_to_stored(meta::ApplyContext& context, const StripSumsRows& changes) {
  for (const auto& [key, change] : changes) {
    if (change.nodes.empty()) continue;
    StripSumsRow row = context.load<StripSumsRow>(key).value_or(StripSumsRow());
    for (const auto& [node, sum] : change.nodes) add_sum(row, node, sum, 1);
    if (row.nodes.empty())
      context.remove(key);
    else
      context.store(key, row);
  }
}

bool has_same_strips(const SegmentRecord& a, const SegmentRecord& b) {
  return a.state == b.state && a.generation == b.generation && a.nodes == b.nodes &&
         a.generations == b.generations;
}

}  // namespace

SegmentId summed_through(const meta::ReadContext& state) {
  return state.load<StripSumsHead>(kStripSumsKey).value_or(StripSumsHead()).through;
}

store::SegmentIds segments_of(ShardId shard) {
  return {make_segment_id(SiteId{0}, shard, 0), make_segment_id(SiteId{0}, shard, InodeId::kLocalMask)};
}

void update_strip_sums(meta::ApplyContext& context, const SegmentRecord* before, const SegmentRecord* after) {
  if (before != nullptr && after != nullptr && has_same_strips(*before, *after)) return;
  StripSumsRows changes;
  if (before != nullptr) add_strips(changes, *before, -1);
  if (after != nullptr) add_strips(changes, *after, 1);
  if (!changes.empty() && (before != nullptr ? before : after)->id <= summed_through(context))
    add_to_stored(context, changes);
}

std::vector<SegmentRecord> build_strip_sums(meta::ApplyContext& context, std::size_t count) {
  if (has_strip_sums(context)) return {};
  std::vector<SegmentRecord> records = load_segments(context, summed_through(context), count);
  StripSumsRows changes;
  for (const SegmentRecord& record : records) add_strips(changes, record, 1);
  add_to_stored(context, changes);
  context.store(std::string(kStripSumsKey),
                StripSumsHead{records.size() < count ? StripSumsHead::kAll : records.back().id});
  return records;
}

bool has_strip_sums(const meta::ReadContext& state) { return summed_through(state) == StripSumsHead::kAll; }

std::map<NodeId, store::RangeSums> load_strip_sums(const meta::ReadContext& state, store::SegmentIds within,
                                                   RangeBits bits) {
  std::map<NodeId, store::RangeSums> out;
  const std::string prefix = sums_prefix(bits);
  state.scan(prefix, prefix + big_endian(within.first.value),
             [&](std::string_view key, std::string_view value) {
               const SegmentId first{from_big_endian(key.substr(prefix.size()))};
               if (first > within.last) return false;
               if (const Result<StripSumsRow> row = wire::decode<StripSumsRow>(as_bytes(value)))
                 for (const auto& [node, sum] : row->nodes) out[node][first] = sum;
               return true;
             });
  return out;
}

std::optional<std::string> strip_sums_error(const meta::ReadContext& state) {
  StripSumsRows expected, found;
  const SegmentId through = summed_through(state);
  for (const SegmentRecord& record : load_segments(state, {}, SIZE_MAX))
    if (record.id <= through) add_strips(expected, record, 1);
  for (const RangeBits bits : kAllRangeBits)
    for (const auto& [node, sums] : load_strip_sums(state, {{}, StripSumsHead::kAll}, bits))
      for (const auto& [first, sum] : sums)
        found[sums_prefix(bits) + big_endian(first.value)].nodes[node] = sum;
  if (found == expected) return std::nullopt;
  return fmt::format("shard {}: the sums of strips differ from the segment table", state.shard());
}

}  // namespace claudefs::data
