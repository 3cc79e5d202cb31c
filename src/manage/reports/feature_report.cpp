#include "manage/reports/feature_report.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace claudefs::manage {
namespace {

// Names by their reason, in the order of the first mention.
using NamesByReason = std::vector<std::pair<std::string, std::vector<std::string>>>;

void add_to_reason(NamesByReason& groups, const std::string& reason, std::string name) {
  auto group = std::ranges::find(groups, reason, &NamesByReason::value_type::first);
  if (group == groups.end()) group = groups.insert(group, {reason, {}});
  group->second.push_back(std::move(name));
}

std::string join_first(std::span<const std::string> items, std::size_t max, const char* separator) {
  const std::string first = fmt::to_string(fmt::join(items.first(std::min(max, items.size())), separator));
  return items.size() <= max ? first : fmt::format("{}{}and {} more", first, separator, items.size() - max);
}

// Why the feature is on, or off. Nothing if no node has it in that state.
std::optional<std::string> feature_reasons(const NodeFeatures& nodes, const std::string& name, bool on) {
  constexpr std::size_t kMaxReasons = 3, kMaxNamedNodes = 8;
  const admin::Feature unknown{name, false, "its release lacks it"};
  NamesByReason groups;
  for (const auto& [node, features] : nodes) {
    const auto found = std::ranges::find(features, name, &admin::Feature::name);
    const admin::Feature& feature = found == features.end() ? unknown : *found;
    if (feature.on == on) add_to_reason(groups, feature.why, std::to_string(node.value));
  }
  if (groups.empty()) return std::nullopt;
  if (groups.front().second.size() == nodes.size()) return groups.front().first;
  std::vector<std::string> parts;
  for (const auto& [reason, ids] : groups)
    parts.push_back(fmt::format("{} {}: {}", ids.size() == 1 ? "node" : "nodes",
                                join_first(ids, kMaxNamedNodes, ", "), reason));
  return join_first(parts, kMaxReasons, "; ");
}

}  // namespace

std::vector<admin::Feature> merge_features(const NodeFeatures& nodes) {
  std::vector<admin::Feature> merged;
  for (const auto& [node, features] : nodes)
    for (const admin::Feature& feature : features) {
      if (std::ranges::count(merged, feature.name, &admin::Feature::name) != 0) continue;
      const auto on = feature_reasons(nodes, feature.name, true);
      const auto off = feature_reasons(nodes, feature.name, false);
      merged.push_back({feature.name, on.has_value(),
                        on.value_or("") + (on && off ? "; off on " : "") + off.value_or("")});
    }
  return merged;
}

std::string features_text(const std::vector<admin::Feature>& all, const NodeFeatures& nodes) {
  std::string out = "fast paths:";
  NamesByReason unused;
  for (const admin::Feature& feature : all) {
    out += fmt::format(" {}={}", feature.name, feature.on ? "on" : "off");
    const auto off = feature_reasons(nodes, feature.name, false);
    if (!feature.on)
      add_to_reason(unused, "off: " + feature.why, feature.name);
    else if (off && feature_reasons(nodes, feature.name, true))
      add_to_reason(unused, "off on " + *off, feature.name);
  }
  for (const auto& [reason, names] : unused) out += fmt::format("\n  {} {}", fmt::join(names, ", "), reason);
  return out + "\n";
}

}  // namespace claudefs::manage
