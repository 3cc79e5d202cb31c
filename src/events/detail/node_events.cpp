#include "events/detail/node_events.h"

#include <algorithm>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "base/mutant.h"
#include "cluster/formats.h"

namespace claudefs::events {
namespace {

const NodeRecord* find_record(const Topology& topology, NodeId id) {
  const auto found = std::ranges::find(topology.nodes, id, &NodeRecord::id);
  return found == topology.nodes.end() ? nullptr : &*found;
}

// A start draws a random incarnation, and each failed disk adds one to it.
bool has_restarted(const NodeRecord& before, const NodeRecord& after) {
  constexpr u64 kMaxFailedDisks = 1024;
  return before.incarnation != 0 && after.incarnation - before.incarnation > kMaxFailedDisks;
}

void add_event(std::vector<Event>& out, const char* kind, std::string text, NodeId node = {},
               Severity severity = Severity::info) {
  out.push_back({.topic = {kind, severity, std::move(text), node}});
}

void compare_node(const NodeRecord& before, const NodeRecord& after, std::vector<Event>& out) {
  const auto add = [&](const char* kind, std::string_view what, Severity severity = Severity::info) {
    add_event(out, kind, fmt::format("node {} {}", after.id, what), after.id, severity);
  };
  const bool restarted = has_restarted(before, after);
  if (after.maintained && !before.maintained) add("maintenance_started", "is in maintenance");
  if (after.draining && !before.draining) add("drain_started", "is being drained");
  if (before.up && !after.up)
    add("node_down", "is down", after.maintained ? Severity::info : Severity::warning);
  else if (!before.up && after.up)
    add("node_up", restarted ? "is up, after a restart" : "is up");
  else if (restarted)
    add("node_restarted", "has restarted");
  if (!before.version.empty() && after.version != before.version)
    add("node_upgraded", fmt::format("runs release {}, after {}", after.version, before.version));
  if (!after.draining && before.draining) add("drain_ended", "is no longer being drained");
  if (!after.maintained && before.maintained) add("maintenance_ended", "is no longer in maintenance");
}

// Finds the outages that are too short to leave a gap.
bool has_lost_quorum(const Topology& before, const Topology& after, const std::vector<NodeId>& replicas) {
  const auto is_interrupted = [&](NodeId id) {
    const NodeRecord *was = find_record(before, id), *is = find_record(after, id);
    return was != nullptr && is != nullptr && (has_restarted(*was, *is) || (!was->up && !is->up));
  };
  const auto interrupted = static_cast<std::size_t>(std::ranges::count_if(replicas, is_interrupted));
  return before != after && !replicas.empty() && 2 * interrupted >= replicas.size();
}

Event outage_event(const EventState& state, i64 now) {
  const i64 since = state.head.last_seen;
  Event event{.topic = {"outage", Severity::critical}, .since = since};
  event.topic.text =
      fmt::format("the cluster is back after an outage of at most {} s; it last served at {:%F %T} UTC",
                  now - since, fmt::gmtime(static_cast<std::time_t>(since)));
  event.silenced = silenced_until(state.silences, event.topic, now) != 0;
  return event;
}

}  // namespace

Topology topology_of(const cluster::ClusterMap& map, const Topology& before) {
  Topology after{std::max({before.level, meta::kEventsLevel, cluster::formats_of(map).level})};
  for (const cluster::NodeView& node : map.nodes) {
    const NodeRecord* const known = find_record(before, node.id);
    NodeRecord& record = after.nodes.emplace_back(known != nullptr ? *known : NodeRecord{node.id});
    if (node.state != cluster::NodeState::unknown) record.up = node.state == cluster::NodeState::up;
    if (node.state == cluster::NodeState::up && node.stats.incarnation != 0) {
      record.incarnation = node.stats.incarnation;
      record.version = node.stats.version;
    }
    record.draining = std::ranges::count(map.draining, node.id) != 0;
    record.maintained = std::ranges::count(map.maintained, node.id) != 0;
  }
  return after;
}

RecordEvents compare_nodes(const EventState& state, const cluster::ClusterMap& map, i64 now) {
  const Topology& before = state.topology;
  const Topology after = topology_of(map, before);
  RecordEvents op{.version = state.head.version, .time = now, .confirms_topology = true};
  if (after != before) op.topology = after;
  if (before.nodes.empty()) {
    add_event(op.events, "history_started",
              fmt::format("the history begins, at level {} with {} of {} nodes up", after.level,
                          map.up().size(), after.nodes.size()));
    return op;
  }
  const bool has_gap = now - state.head.last_seen > kOutageSeconds;
  if (has_gap || (!map.shards.empty() && has_lost_quorum(before, after, map.shards.front().replicas) &&
                  !CFS_MUTANT(events_miss_short_outage)))
    op.events.push_back(outage_event(state, now));
  for (const NodeRecord& node : after.nodes) {
    if (const NodeRecord* const known = find_record(before, node.id))
      compare_node(*known, node, op.events);
    else
      add_event(op.events, "node_joined",
                fmt::format("node {} at {} has joined", node.id, map.find(node.id)->address), node.id);
  }
  for (const NodeRecord& node : before.nodes)
    if (find_record(after, node.id) == nullptr)
      add_event(op.events, "node_removed", fmt::format("node {} was removed", node.id), node.id);
  if (after.level > before.level)
    add_event(op.events, "level_raised",
              fmt::format("the upgrade is finished: the level is {}", after.level));
  return op;
}

}  // namespace claudefs::events
