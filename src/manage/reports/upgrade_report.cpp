#include "manage/reports/upgrade_report.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

namespace claudefs::manage {
namespace {

std::vector<u16> numbers(const std::vector<NodeId>& nodes) {
  std::vector<u16> out;
  for (const NodeId node : nodes) out.push_back(node.value);
  return out;
}

}  // namespace

std::string level_text(const cluster::Formats& formats) {
  std::string out = std::to_string(formats.level);
  if (formats.level == formats.newest) return out;
  if (!formats.older.empty())
    return out + fmt::format("; {} once these nodes run the newer release, too: {}", formats.newest,
                             fmt::join(formats.older, ", "));
  if (formats.begun == formats.newest)
    return out + fmt::format("; the switch to {} is under way", formats.newest);
  out += fmt::format("; {} a day after the upgrade, or now with `claudefs cluster upgrade --finish`",
                     formats.newest);
  if (!formats.away.empty())
    out += fmt::format(". These nodes do not answer: {}", fmt::join(formats.away, ", "));
  return out;
}

nlohmann::json level_json(const cluster::Formats& formats) {
  return {{"level", formats.level},
          {"newest", formats.newest},
          {"older_nodes", numbers(formats.older)},
          {"nodes_away", numbers(formats.away)}};
}

}  // namespace claudefs::manage
