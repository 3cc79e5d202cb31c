// Events as JSON and text, for commands, the REST API, webhooks and mail.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "events/event.h"

namespace claudefs::manage {

nlohmann::json topic_json(const events::Topic& topic);
nlohmann::json event_json(const events::Event& event);
std::string event_line(const nlohmann::json& event);  // without control characters
std::string utc_text(i64 seconds);

// A message as sendmail reads it. No text of an event can add a header or begin a line.
std::string events_mail(std::string_view cluster, const std::vector<events::Event>& batch);
// The user whom the event concerns. Empty if there is none, or if the name is not safe as a word of a shell.
std::string owner_to_mail(const events::Event& event);
std::string events_webhook_body(std::string_view cluster, const std::vector<events::Event>& batch);

}  // namespace claudefs::manage
