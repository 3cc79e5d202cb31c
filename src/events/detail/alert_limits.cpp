#include "events/detail/alert_limits.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "base/mutant.h"
#include "events/operations.h"

namespace claudefs::events {
namespace {

constexpr std::size_t kMaxSeparateAlerts = kMaxRaisedAlerts - 100;  // the rest is for one of each kind
constexpr const char* kMergedObject = "'merged'";                   // no name in a text has quotes

auto identity_of(const Topic& topic) { return std::tie(topic.kind, topic.node, topic.volume, topic.object); }

// Tenants can cause any number of these.
bool is_about_tenant_or_volume(const Topic& topic) {
  return !topic.volume.empty() || topic.kind.starts_with("tenant_");
}

Topic merged_alert(const std::vector<Topic>& others) {
  const Topic& first = others.front();
  const std::string text = fmt::format("{} more of this kind, which `claudefs status` lists, such as: {}",
                                       others.size(), first.text);
  return {.kind = first.kind,
          .severity = first.severity,
          .text = text.substr(0, kMaxTextBytes),
          .object = kMergedObject};
}

}  // namespace

bool outranks(const Topic& one, const Topic& other) {
  return std::pair(one.severity, !is_about_tenant_or_volume(one)) >
         std::pair(other.severity, !is_about_tenant_or_volume(other));
}

std::vector<Topic> merge_alerts(std::vector<Topic> alerts, const std::vector<RaisedAlert>& raised) {
  if (CFS_MUTANT(events_alerts_crowd_out)) {
    alerts.resize(std::min(alerts.size(), kMaxRaisedAlerts));
    return alerts;
  }
  std::set<decltype(identity_of(Topic()))> known;
  for (const RaisedAlert& each : raised) known.insert(identity_of(each.topic));
  // The order of the nodes' reports must not matter, because two observations have to agree.
  std::ranges::stable_sort(alerts, [&known](const Topic& a, const Topic& b) {
    if (outranks(a, b) != outranks(b, a)) return outranks(a, b);
    return std::pair(!known.contains(identity_of(a)), identity_of(a)) <
           std::pair(!known.contains(identity_of(b)), identity_of(b));
  });
  alerts.erase(std::ranges::unique(alerts, &Topic::is_same).begin(), alerts.end());

  std::vector<Topic> out;
  std::map<std::string, std::size_t> counts;
  std::map<std::string, std::vector<Topic>> others;
  for (Topic& topic : alerts) {
    const bool is_about_node = topic.node != NodeId{} && !is_about_tenant_or_volume(topic);
    const bool fits =
        out.size() < kMaxSeparateAlerts && (is_about_node || ++counts[topic.kind] <= kMaxAlertsOfKind);
    (fits ? out : others[topic.kind]).push_back(std::move(topic));
  }
  for (const auto& [kind, of_kind] : others) out.push_back(merged_alert(of_kind));
  return out;
}

}  // namespace claudefs::events
