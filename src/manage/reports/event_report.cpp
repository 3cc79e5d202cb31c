#include "manage/reports/event_report.h"

#include <algorithm>
#include <cctype>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "manage/soft_quota_alerts.h"

namespace claudefs::manage {

nlohmann::json topic_json(const events::Topic& topic) {
  using nlohmann::json;
  json out = {{"kind", topic.kind},
              {"severity", name_of(topic.severity)},
              {"text", topic.text},
              {"node", topic.node == NodeId{} ? json() : json(topic.node.value)},
              {"volume", topic.volume.empty() ? json() : json(topic.volume)}};
  if (topic.kind != kSoftQuotaAlert) return out;
  if (const json subject = web::parse_shallow(topic.object); subject.is_object()) out.update(subject);
  return out;
}

nlohmann::json event_json(const events::Event& event) {
  nlohmann::json out = topic_json(event.topic);
  out["id"] = event.id;
  out["time"] = event.time;
  out["type"] = name_of(event.type);
  out["since"] = event.since == 0 ? nlohmann::json() : nlohmann::json(event.since);
  out["silenced"] = event.silenced;
  return out;
}

std::string utc_text(i64 seconds) {
  return fmt::format("{:%FT%TZ}", fmt::gmtime(static_cast<std::time_t>(seconds)));
}

std::string event_line(const nlohmann::json& event) {
  const auto text = [&event](const char* member) { return event[member].get<std::string>(); };
  return printable_path(fmt::format("{} {:<8} {:<7} {}: {}{}", utc_text(event["time"].get<i64>()),
                                    text("severity"), text("type"), text("kind"), text("text"),
                                    event["silenced"] == true ? " (silenced)" : ""));
}

std::string events_mail(std::string_view cluster, const std::vector<events::Event>& batch) {
  CFS_CHECK(!batch.empty());
  const events::Event& worst = *std::ranges::max_element(batch, {}, [](const events::Event& event) {
    return std::pair(event.type != events::EventType::cleared, event.topic.severity);
  });
  const std::string subject =
      fmt::format("ClaudeFS {}: {} {}{}", cluster, worst.topic.kind,
                  worst.type == events::EventType::event ? "recorded" : name_of(worst.type),
                  batch.size() == 1 ? "" : fmt::format(", and {} more", batch.size() - 1));
  std::string mail = fmt::format(
      "Subject: {}\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n\n", printable_path(subject));
  for (const events::Event& event : batch) mail += event_line(event_json(event)) + "\n";
  return mail;
}

std::string owner_to_mail(const events::Event& event) {
  const nlohmann::json owner = topic_json(event.topic).value("owner", nlohmann::json());
  if (!owner.is_object() || !owner.value("name", nlohmann::json()).is_string()) return "";
  const std::string name = owner["name"];
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<u8>(c)) != 0 || std::string_view("._-@").contains(c);
  };
  return std::ranges::all_of(name, is_plain) && !name.starts_with('-') ? name : "";
}

std::string events_webhook_body(std::string_view cluster, const std::vector<events::Event>& batch) {
  nlohmann::json body = {{"type", "claudefs.alerts"}, {"cluster", cluster}};
  for (const events::Event& event : batch) body["data"].push_back(event_json(event));
  return json_text(body, -1);
}

}  // namespace claudefs::manage
