#include "manage/reports/clock_report.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

namespace claudefs::manage {
namespace {

using std::chrono::milliseconds;

struct Clock {
  NodeId node{};
  milliseconds ahead{};
};

// Only nodes that are up: the clock of a node that is down may have been corrected meanwhile.
std::vector<Clock> known_clocks(const cluster::ClusterMap& map) {
  std::vector<Clock> out;
  for (std::size_t i = 0; i < std::min(map.nodes.size(), map.clocks_ahead.size()); ++i)
    if (map.nodes[i].state == cluster::NodeState::up && map.clocks_ahead[i])
      out.push_back({map.nodes[i].id, milliseconds(*map.clocks_ahead[i])});
  std::ranges::sort(out, {}, &Clock::ahead);
  return out;
}

constexpr const char* kMend = "set the right time there, and let NTP keep it (`timedatectl set-ntp true`)";

bool is_behind(const Clock& clock) { return clock.ahead < -cluster::AgreedClock::kSkewAllowed; }

}  // namespace

std::string format_time_span(runtime::Duration time) {
  const double seconds = std::abs(std::chrono::duration<double>(time).count());
  if (seconds < 1) return fmt::format("{:.0f} ms", seconds * 1000);
  if (seconds < 120) return fmt::format("{:.1f} s", seconds);
  if (seconds < 7200) return fmt::format("{:.1f} minutes", seconds / 60);
  if (seconds < 172'800) return fmt::format("{:.1f} hours", seconds / 3600);
  return fmt::format("{:.1f} days", seconds / 86'400);
}

std::vector<std::string> clock_alerts(const cluster::ClusterMap& map) {
  const std::vector<Clock> clocks = known_clocks(map);
  std::vector<std::string> out;
  // All are behind if none can be right: then the time goes on from the last change.
  if (std::ranges::all_of(clocks, is_behind)) {
    for (const Clock& clock : clocks)
      out.push_back(fmt::format("node {}'s clock is {} behind the last changes, and is not followed: {}",
                                clock.node, format_time_span(clock.ahead), kMend));
    return out;
  }
  // Of two clocks the earlier one is followed, unless it cannot be right.
  if (clocks.size() == 2 && map.nodes.size() == 2 && !is_behind(clocks[0])) {
    const milliseconds apart = clocks[1].ahead - clocks[0].ahead;
    if (apart > cluster::AgreedClock::kSkewAllowed)
      out.push_back(
          fmt::format("node {}'s clock is {} ahead of node {}'s, and the cluster follows the earlier one: "
                      "see which is wrong, {}",
                      clocks[1].node, format_time_span(apart), clocks[0].node, kMend));
    return out;
  }
  for (const Clock& clock : clocks)
    if (std::chrono::abs(clock.ahead) > cluster::AgreedClock::kSkewAllowed)
      out.push_back(fmt::format("node {}'s clock is {} {} the others', which are followed: {}", clock.node,
                                format_time_span(clock.ahead),
                                clock.ahead > milliseconds(0) ? "ahead of" : "behind", kMend));
  return out;
}

std::string clocks_text(const cluster::ClusterMap& map) {
  const std::vector<Clock> clocks = known_clocks(map);
  if (clocks.size() < 2) return "";
  const milliseconds apart = clocks.back().ahead - clocks.front().ahead;
  return apart > cluster::AgreedClock::kSkewAllowed
             ? fmt::format("differ by {}", format_time_span(apart))
             : fmt::format("agree to {}", format_time_span(std::max(apart, milliseconds(1))));
}

}  // namespace claudefs::manage
