#include "events/event.h"

#include <algorithm>
#include <charconv>

namespace claudefs::events {
namespace {

NodeId first_node_in(std::string_view text) {
  constexpr std::string_view kWord = "node ";
  for (std::size_t at = text.find(kWord); at != text.npos; at = text.find(kWord, at + 1)) {
    const std::string_view rest = text.substr(at + kWord.size());
    u16 id = 0;
    if (std::from_chars(rest.data(), rest.data() + rest.size(), id).ec == std::errc()) return NodeId{id};
  }
  return {};
}

}  // namespace

std::string_view name_of(Severity severity) {
  if (severity == Severity::info) return "info";
  return severity == Severity::warning ? "warning" : "critical";
}

std::string_view name_of(EventType type) {
  if (type == EventType::raised) return "raised";
  return type == EventType::cleared ? "cleared" : "event";
}

Result<Severity> parse_severity(std::string_view name) {
  for (const Severity severity : {Severity::info, Severity::warning, Severity::critical})
    if (name_of(severity) == name) return severity;
  return fail(Errc::invalid_argument, "the severity must be info, warning or critical");
}

Topic topic_of(std::string kind, Severity severity, std::string text) {
  Topic topic{std::move(kind), severity, std::move(text)};
  std::string unquoted;
  std::string_view rest = topic.text;
  for (std::size_t open = rest.find(" '"); open != rest.npos; open = rest.find(" '")) {
    const std::size_t close = rest.find('\'', open + 2);
    if (close == rest.npos) break;
    const std::string_view before = rest.substr(0, open), name = rest.substr(open + 2, close - open - 2);
    if (before.ends_with("volume") && topic.volume.empty())
      topic.volume = name;
    else
      topic.object.append(topic.object.empty() ? "" : " ").append(name);
    unquoted += before;
    rest.remove_prefix(close + 1);
  }
  topic.node = first_node_in(unquoted.append(rest));
  return topic;
}

i64 silenced_until(const std::vector<Silence>& silences, const Topic& topic, i64 now) {
  i64 until = 0;
  for (const Silence& silence : silences)
    if (silence.until > now && (silence.kind.empty() || silence.kind == topic.kind) &&
        (silence.node == NodeId{} || silence.node == topic.node))
      until = std::max(until, silence.until);
  return until;
}

}  // namespace claudefs::events
