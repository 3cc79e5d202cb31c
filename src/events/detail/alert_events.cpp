#include "events/detail/alert_events.h"

#include <algorithm>

#include "base/mutant.h"
#include "events/detail/alert_limits.h"

namespace claudefs::events {
namespace {

const Topic* find_topic(const std::vector<Topic>& topics, const Topic& wanted) {
  const auto found = std::ranges::find_if(topics, [&](const Topic& each) { return each.is_same(wanted); });
  return found == topics.end() ? nullptr : &*found;
}

bool can_tell(const Observation& seen, const Topic& topic) {
  return CFS_MUTANT(events_clear_unobserved_alerts) ||
         (seen.is_complete && std::ranges::count(seen.silent_nodes, topic.node) == 0);
}

// Its end must not read as if the problem were gone.
RaisedAlert as_displaced(RaisedAlert alert) {
  alert.topic.text.insert(0, "no longer listed separately, but may still hold: ");
  return alert;
}

// Alerts that are no longer observed may linger, and must not take the room of those that are. Returns the
// ones that it removes.
std::vector<RaisedAlert> make_room(std::vector<RaisedAlert>& raised, const std::vector<Topic>& observed) {
  if (raised.size() <= kMaxRaisedAlerts) return {};
  const auto lingering = std::ranges::stable_partition(
      raised, [&observed](const RaisedAlert& each) { return find_topic(observed, each.topic) != nullptr; });
  std::ranges::stable_sort(lingering, outranks, &RaisedAlert::topic);
  std::vector<RaisedAlert> removed(raised.begin() + kMaxRaisedAlerts, raised.end());
  raised.resize(kMaxRaisedAlerts);
  return removed;
}

}  // namespace

AlertChanges compare_alerts(const EventState& state, const std::optional<std::vector<Topic>>& previous,
                            const Observation& seen, i64 now) {
  AlertChanges out{{.version = state.head.version, .time = now}};
  const std::vector<Topic> observed = merge_alerts(seen.alerts, state.alerts);
  const std::vector<Topic> earlier = previous ? merge_alerts(*previous, state.alerts) : std::vector<Topic>();
  std::vector<RaisedAlert> raised;
  bool has_new_text = false;
  const auto is_silenced = [&](const Topic& topic) {
    return silenced_until(state.silences, topic, now) != 0;
  };
  const auto add = [&out](EventType type, const RaisedAlert& alert) {
    out.op.events.push_back(
        {.type = type, .topic = alert.topic, .since = alert.since, .silenced = alert.silenced});
  };
  for (const RaisedAlert& before : state.alerts) {
    const Topic* const current = find_topic(observed, before.topic);
    if (current == nullptr && can_tell(seen, before.topic)) {
      if (previous && find_topic(earlier, before.topic) == nullptr) {
        add(EventType::cleared,
            find_topic(seen.alerts, before.topic) != nullptr ? as_displaced(before) : before);
        continue;
      }
      out.is_unconfirmed = true;
    }
    RaisedAlert& alert = raised.emplace_back(before);
    if (current == nullptr) continue;
    has_new_text |= current->text != before.topic.text;
    alert.topic = *current;
    // It is raised again if it has become worse, or has outlasted its silence.
    if (current->severity <= before.topic.severity && (!before.silenced || is_silenced(*current))) continue;
    const bool silenced = is_silenced(*current);
    add(EventType::raised, {*current, before.since, silenced});
    alert.silenced = before.silenced && silenced;
  }
  for (const Topic& topic : observed) {
    const auto is_it = [&topic](const RaisedAlert& alert) { return alert.topic.is_same(topic); };
    if (std::ranges::any_of(raised, is_it)) continue;
    if (find_topic(earlier, topic) != nullptr)
      add(EventType::raised, raised.emplace_back(RaisedAlert{topic, now, is_silenced(topic)}));
    else
      out.is_unconfirmed = true;
  }
  for (const RaisedAlert& each : make_room(raised, observed)) add(EventType::cleared, as_displaced(each));
  if (has_new_text || !out.op.events.empty()) out.op.alerts = std::move(raised);
  return out;
}

}  // namespace claudefs::events
