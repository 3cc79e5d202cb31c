#include "manage/reports/rack_report.h"

#include <algorithm>

#include <fmt/format.h>

#include "manage/reports/text.h"

namespace claudefs::manage {

std::string RackReport::alert() const {
  if (lost_bytes == 0 && lost_shards == 0) return "";
  std::string what;
  if (lost_bytes != 0) what = format_size(lost_bytes) + " of data";
  if (lost_shards != 0) what += fmt::format("{}{} metadata shards", what.empty() ? "" : " and ", lost_shards);
  return fmt::format(
      "the loss of rack '{}' would put {} out of reach; what can lie in other racks moves there by itself, "
      "so if this stays, the nodes must be in more racks",
      name, what);
}

std::vector<RackReport> find_racks(const cluster::ClusterMap& map) {
  std::map<std::string, RackReport> racks;
  for (const auto& [node, name] : map.racks_of_nodes()) {
    racks[name].name = name;
    racks[name].nodes.push_back(node);
  }
  const std::vector<NodeId> up = map.up();
  std::vector<RackReport> out;
  for (auto& [name, rack] : racks) {
    for (const cluster::ShardView& shard : map.shards) {
      std::size_t living = 0, left = 0;
      for (const NodeId node : shard.replicas) {
        if (std::ranges::find(up, node) == up.end()) continue;
        ++living;
        left += std::ranges::find(rack.nodes, node) == rack.nodes.end() ? 1 : 0;
      }
      const std::size_t majority = shard.replicas.size() / 2 + 1;
      rack.lost_shards += living >= majority && left < majority ? 1 : 0;
    }
    out.push_back(std::move(rack));
  }
  return out;
}

}  // namespace claudefs::manage
