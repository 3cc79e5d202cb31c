// Events, alerts and silences as the cluster stores them: docs/formats/events.md. Times are seconds since
// 1970.
#pragma once

#include <string>
#include <vector>

#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/env.h"

namespace claudefs::events {

inline i64 seconds_now(runtime::Env& env) { return env.wall_now().ns / 1'000'000'000; }

// Stored: never renumber.
enum class Severity : u8 { info = 0, warning = 1, critical = 2 };
enum class EventType : u8 { event = 0, raised = 1, cleared = 2 };
std::string_view name_of(Severity severity);
std::string_view name_of(EventType type);
Result<Severity> parse_severity(std::string_view name);

// What an event or alert is about. The kind, node, volume and object identify an alert while its text
// changes.
struct Topic {
  std::string kind;  // such as "node_down"
  Severity severity = Severity::info;
  std::string text;
  NodeId node{};       // 0: none
  std::string volume;  // its name at that time
  std::string object;  // such as a disk or a tenant
  static auto fields(auto& self) {
    return field_list(self.kind, self.severity, self.text, self.node, self.volume, self.object);
  }
  bool is_same(const Topic& other) const {
    return kind == other.kind && node == other.node && volume == other.volume && object == other.object;
  }
};
// Takes the node from the first "node N" in `text`, and the volume and object from its 'quoted' names. Nodes
// of all releases report alerts as a kind and a text only.
Topic topic_of(std::string kind, Severity severity, std::string text);

struct Event {
  u64 id = 0;  // counts from 1
  i64 time = 0;
  EventType type = EventType::event;
  Topic topic;
  i64 since = 0;  // when the alert was raised, or when the cluster was last seen before an outage
  bool silenced = false;
  static auto fields(auto& self) {
    return field_list(self.id, self.time, self.type, self.topic, self.since, self.silenced);
  }
  // Nodes going down and up are sent as alerts, so that a restart sends nothing.
  bool is_sent() const {
    const Severity least = type == EventType::event ? Severity::critical : Severity::warning;
    return !silenced && topic.severity >= least;
  }
};

struct RaisedAlert {
  Topic topic;
  i64 since = 0;
  bool silenced = false;  // so far it has not been sent
  static auto fields(auto& self) { return field_list(self.topic, self.since, self.silenced); }
};

struct Silence {
  u32 id = 0;
  std::string kind;  // empty: all
  NodeId node{};     // 0: all
  i64 until = 0;
  std::string reason;
  std::string user;
  static auto fields(auto& self) {
    return field_list(self.id, self.kind, self.node, self.until, self.reason, self.user);
  }
};
// The end of the last silence that covers the topic at `now`, or 0.
i64 silenced_until(const std::vector<Silence>& silences, const Topic& topic, i64 now);

struct NodeRecord {
  NodeId id{};
  bool up = false;
  u64 incarnation = 0;  // 0: not seen yet
  std::string version;
  bool draining = false;
  bool maintained = false;
  static auto fields(auto& self) {
    return field_list(self.id, self.up, self.incarnation, self.version, self.draining, self.maintained);
  }
  bool operator==(const NodeRecord&) const = default;
};
struct Topology {
  u32 level = 0;
  std::vector<NodeRecord> nodes;
  static auto fields(auto& self) { return field_list(self.level, self.nodes); }
  bool operator==(const Topology&) const = default;
};

}  // namespace claudefs::events
