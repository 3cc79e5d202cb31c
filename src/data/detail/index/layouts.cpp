#include "data/layouts.h"

#include <algorithm>
#include <numeric>

#include "data/capacity.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/wanted.h"
#include "meta/data_path.h"

namespace claudefs::data {
namespace {

constexpr Layout kBaseLayout{4, 2};
constexpr u64 kStripBytes = 1_MiB;
constexpr u64 kMaxStripBytes = 4_MiB - 64_KiB;  // zoned devices take 4 MiB, with the header
// A stripe avoids nodes with less free space. That is within the servers' reserve, so that compaction
// does not narrow the stripes of a full cluster.
constexpr u64 kRoomForStrips = 8_MiB;

// The probabilities of loss: docs/sizing.md#examples.
std::vector<Layout> wide_layouts_for(std::size_t nodes) {
  if (nodes >= 24) return {{16, 3}, {8, 3}};
  if (nodes >= 12) return {{8, 2}};
  return {};
}

// Without those of less than half the mean size, which wide stripes would fill long before the others.
std::size_t count_large_nodes(const std::vector<u64>& sizes) {
  const u64 mean = std::accumulate(sizes.begin(), sizes.end(), u64{0}) / std::max<u64>(sizes.size(), 1);
  return static_cast<std::size_t>(
      std::ranges::count_if(sizes, [mean](u64 size) { return size == 0 || size >= mean / 2; }));
}

}  // namespace

std::size_t length_class_of(u64 length) {
  std::size_t found = kLengthClasses.size() - 1;
  while (length < kLengthClasses[found].length) --found;
  return found;
}

// The stripes of a cache volume without parity cost the same at any width.
static Redundancy narrowed(Redundancy wanted, u64 length) {
  if (wanted.parity_shards != 0)
    wanted.data_shards = std::min(wanted.data_shards, kLengthClasses[length_class_of(length)].data_strips);
  return wanted;
}

Redundancy least_of(Redundancy wanted, bool allows_wide) {
  return allows_wide ? narrowed(wanted, 0) : wanted;
}

LayoutPolicy::LayoutPolicy(const cluster::ClusterMap& map)
    : allows_wide_(map.min_client_level >= meta::kLargeDataLevel),
      total_(map.nodes.size()),
      racks_(map.racks_of_nodes()) {
  std::vector<u64> allowed;
  for (std::size_t i = 0; i < map.nodes.size(); ++i) {
    const cluster::NodeView& node = map.nodes[i];
    const u64 size = sizes_[node.id] = node.stats.shard_bytes_max;
    if (size != 0 && node.stats.shard_bytes + kRoomForStrips > size) full_.push_back(node.id);
    if (std::ranges::count(map.draining, node.id) != 0) continue;
    members_.push_back(node.id);
    if (node.state == cluster::NodeState::up &&
        (size == 0 || free_for_clients(size, node.stats.shard_bytes) != 0))
      open_to_clients_.push_back(node.id);
    allowed.push_back(i < map.shard_bytes_allowed.size() ? map.shard_bytes_allowed[i] : 0);
  }
  if (!allows_wide_) return;
  wide_ = wide_layouts_for(count_large_nodes(allowed));
  survives_a_rack_ = !racks_.empty();  // so that fits() counts by racks
  survives_a_rack_ = survives_a_rack_ && fits(kBaseLayout, members_);
  std::erase_if(wide_,
                [&](Layout layout) { return !fits(layout, members_, true) || !can_fill(layout, allowed); });
}

// A node takes one strip of a stripe, and a rack no more than may be lost. So large nodes or racks stay
// partly empty, and the others would be full long before the cluster. `sizes` are those of members_; 0:
// unknown.
bool LayoutPolicy::can_fill(Layout layout, const std::vector<u64>& sizes) const {
  if (std::ranges::count(sizes, 0) != 0) return true;
  const u64 for_a_node =
      std::accumulate(sizes.begin(), sizes.end(), u64{0}) / 100 * kPlannedFill / shards_of(layout);
  u64 room = 0;
  std::map<std::string_view, u64> in_rack;
  for (std::size_t i = 0; i < members_.size(); ++i) {
    const auto rack = racks_.find(members_[i]);
    (survives_a_rack_ && rack != racks_.end() ? in_rack[rack->second] : room) +=
        std::min(sizes[i], for_a_node);
  }
  for (const auto& [rack, bytes] : in_rack) room += std::min(bytes, layout.parity_shards * for_a_node);
  return room >= shards_of(layout) * for_a_node;
}

// True if each strip gets a node, and no rack more strips than may be lost.
bool LayoutPolicy::fits(Layout layout, const std::vector<NodeId>& nodes, bool after_a_failure) const {
  std::size_t places = 0;
  std::map<std::string_view, std::size_t> in_rack;
  for (const NodeId node : nodes) {
    const auto rack = racks_.find(node);
    ++(survives_a_rack_ && rack != racks_.end() ? in_rack[rack->second] : places);
  }
  bool has_spare_nodes = places == 0;  // in every rack
  for (const auto& [rack, count] : in_rack) {
    places += std::min<std::size_t>(count, layout.parity_shards);
    has_spare_nodes = has_spare_nodes && count > layout.parity_shards;
  }
  return places >= shards_of(layout) + (after_a_failure && !has_spare_nodes ? 1 : 0);
}

Layout LayoutPolicy::widest_on(Redundancy wanted, u64 length, const std::vector<NodeId>& nodes) const {
  if (!wanted.is_set())
    for (const Layout layout : wide_)
      if (layout.data_shards <= kLengthClasses[length_class_of(length)].data_strips && fits(layout, nodes))
        return layout;
  return layout_for(allows_wide_ ? narrowed(wanted, length) : wanted, nodes.size());
}

Layout LayoutPolicy::target(Redundancy wanted, u64 length) const {
  return widest_on(wanted, length, members_);
}

u32 LayoutPolicy::segment_bytes(Redundancy wanted) const {
  if (!allows_wide_) return kSmallSegmentMax;
  return static_cast<u32>(
      std::clamp<u64>(target(wanted).data_shards * kStripBytes, kSmallSegmentMax, kSegmentMax));
}

u32 LayoutPolicy::client_segment_bytes(Redundancy wanted) const {
  if (open_to_clients_.empty()) return kSmallSegmentMax;
  const u64 bytes = widest_on(wanted, kSegmentMax, open_to_clients_).data_shards * kStripBytes;
  return static_cast<u32>(std::clamp<u64>(bytes, kSmallSegmentMax, segment_bytes(wanted)));
}

std::vector<NodeId> LayoutPolicy::with_room(std::vector<NodeId> nodes) const {
  if (!allows_wide_) return nodes;
  std::erase_if(nodes, [this](NodeId node) { return std::ranges::count(full_, node) != 0; });
  return nodes;
}

std::optional<Layout> LayoutPolicy::choose_and_filter(Redundancy wanted, u64 length,
                                                      std::vector<NodeId>& nodes) const {
  const std::optional<Layout> least = widest_layout(least_of(wanted, allows_wide_), nodes.size(), total_);
  if (!least || !allows_wide_) return least;
  std::vector<NodeId> roomy = with_room(nodes);
  const Layout wide = widest_on(wanted, length, roomy);
  Layout layout = is_weaker(*least, wide) ? wide : *least;
  const auto data_strips = static_cast<u8>((length + kMaxStripBytes - 1) / kMaxStripBytes);
  if (layout.data_shards < data_strips && data_strips + layout.parity_shards <= std::ssize(nodes))
    layout.data_shards = data_strips;
  if (roomy.size() >= shards_of(layout)) nodes = std::move(roomy);
  return layout;
}

std::optional<Layout> LayoutPolicy::choose(Redundancy wanted, u64 length,
                                           std::vector<NodeId> candidates) const {
  return choose_and_filter(wanted, length, candidates);
}

std::optional<Stripe> LayoutPolicy::place(SegmentId segment, Redundancy wanted, u64 length,
                                          std::vector<NodeId> candidates) const {
  const std::optional<Layout> layout = choose_and_filter(wanted, length, candidates);
  if (!layout) return std::nullopt;
  return Stripe{*layout, choose_nodes(segment, std::move(candidates), shards_of(*layout), sizes_, racks_)};
}

bool LayoutPolicy::is_too_wide_for_racks(Redundancy wanted, Layout layout) const {
  return survives_a_rack_ && !wanted.is_set() && layout.data_shards > kBaseLayout.data_shards &&
         !fits(layout, members_);
}

}  // namespace claudefs::data
