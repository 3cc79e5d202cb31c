// `claudefs events` and `claudefs alert`, and the history of the main figures: docs/events.md.
#include <algorithm>

#include <fmt/format.h>

#include "base/units.h"
#include "events/history.h"
#include "events/operations.h"
#include "manage/audit/commands.h"
#include "manage/audit/filter.h"
#include "manage/ops/nouns.h"
#include "manage/reports/event_kinds.h"
#include "manage/reports/event_report.h"
#include "manage/reports/text.h"
#include "manage/soft_quota_alerts.h"
#include "meta/level.h"

namespace claudefs::manage {
namespace {

// A leader of an older release has its own words for an unknown operation.
template <Run kWork>
Reply after_upgrade(Context* context, Call call) {
  Result<Json> result = co_await kWork(context, std::move(call)).result();
  if (!result && result.error().code == Errc::unsupported) result.error().text = meta::kNeedsLevel;
  co_return result;
}

runtime::Task<Result<events::EventState>> ask_event_state(Context* context) {
  events::EventState state = co_await context->router.call(events::kEventsShard, events::ReadEventState());
  const i64 now = events::seconds_now(context->env);
  std::erase_if(state.silences, [now](const events::Silence& silence) { return silence.until <= now; });
  co_return state;
}

NodeId node_option(const Call& call) { return NodeId{static_cast<u16>(call.number("node").value_or(0))}; }

// Viewers see no names of files.
void hide_quota_path(Json& event) {
  if (event["kind"] != kSoftQuotaAlert || !event.contains("quota") || event["quota"]["kind"] != "directory")
    return;
  event["quota"]["name"] = nullptr;
  event["text"] = fmt::format("a directory in volume '{}' is {}over a soft limit",
                              event["volume"].is_string() ? event.value("volume", "") : "",
                              event["type"] == "cleared" ? "no longer " : "");
}

Reply list_events(Context* context, Call call) {
  constexpr i64 kDefaultLast = 50;
  events::EventFilter filter{
      .kind = text_of(call, "kind"), .node = node_option(call), .volume = text_of(call, "volume")};
  if (const auto severity = call.text("severity"))
    filter.severity = co_await events::parse_severity(*severity);
  const std::optional<std::string> since = call.text("since");
  if (since) filter.since = co_await audit::parse_since(*since, events::seconds_now(context->env));
  const bool is_command = context->console != nullptr;
  const i64 count = call.number("last").value_or(is_command && !since ? kDefaultLast : INT64_MAX);
  std::vector<events::Event> found =
      co_await events::read_events(context->router, filter, static_cast<u64>(count));
  if (is_command) std::ranges::reverse(found);
  Json items = Json::array();
  for (const events::Event& event : found) items.push_back(event_json(event));
  if (!is_command && call.user.role < Role::operator_)
    for (Json& event : items) hide_quota_path(event);
  co_return items;
}

std::string events_text(const Json& items, const Call&) {
  std::string out;
  for (const Json& event : items) out += event_line(event) + "\n";
  return items.empty() ? "No event matches.\n" : out;
}

Reply list_raised(Context* context, Call) {
  events::EventState state = co_await ask_event_state(context);
  std::ranges::stable_sort(state.alerts, std::greater(),
                           [](const events::RaisedAlert& each) { return each.topic.severity; });
  Json items = Json::array();
  for (const events::RaisedAlert& each : state.alerts) {
    Json& item = items.emplace_back(topic_json(each.topic));
    const i64 until = events::silenced_until(state.silences, each.topic, 0);
    item["since"] = each.since;
    item["silenced_until"] = until == 0 ? Json() : Json(until);
  }
  co_return items;
}

std::string event_cell(const Json& value, const char* absent) {
  return value.is_null()     ? absent
         : value.is_string() ? printable_path(value.get<std::string>())
                             : value.dump();
}

std::string raised_text(const Json& items, const Call&) {
  std::vector<std::vector<std::string>> rows = {{"since", "severity", "kind", "silenced until", "text"}};
  for (const Json& item : items) {
    const Json& until = item["silenced_until"];
    rows.push_back({utc_text(item["since"].get<i64>()), event_cell(item["severity"], ""),
                    event_cell(item["kind"], ""), until.is_null() ? "-" : utc_text(until.get<i64>()),
                    event_cell(item["text"], "")});
  }
  return items.empty() ? "No alert is raised.\n" : format_table(rows);
}

std::string silence_id(const events::Silence& silence) { return fmt::format("{:08x}", silence.id); }

Json silence_json(const events::Silence& silence) {
  return {{"id", silence_id(silence)},
          {"kind", silence.kind.empty() ? Json() : Json(silence.kind)},
          {"node", silence.node == NodeId{} ? Json() : Json(silence.node.value)},
          {"until", silence.until},
          {"reason", silence.reason},
          {"user", silence.user}};
}

Reply list_silences(Context* context, Call) {
  const events::EventState state = co_await ask_event_state(context);
  Json items = Json::array();
  for (const events::Silence& silence : state.silences) items.push_back(silence_json(silence));
  co_return items;
}

std::string silences_text(const Json& items, const Call&) {
  std::vector<std::vector<std::string>> rows = {{"id", "kind", "node", "until", "user", "reason"}};
  for (const Json& item : items)
    rows.push_back({event_cell(item["id"], ""), event_cell(item["kind"], "all"),
                    event_cell(item["node"], "all"), utc_text(item["until"].get<i64>()),
                    event_cell(item["user"], ""), event_cell(item["reason"], "")});
  return items.empty() ? "There is no silence.\n" : format_table(rows);
}

Reply add_silence(Context* context, Call call) {
  events::AddSilence op{
      {.kind = text_of(call, "kind"), .node = node_option(call), .reason = text_of(call, "reason")}};
  events::Silence& silence = op.silence;
  if (silence.kind.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") != std::string::npos)
    co_return fail(Errc::invalid_argument,
                   "a kind is a word such as node_down: `claudefs alert list` shows them");
  if (call.flag("all") == (!silence.kind.empty() || silence.node != NodeId{}))
    co_return fail(Errc::invalid_argument, "say what to silence: either a kind, a node or both, or else all");
  op.seconds = co_await parse_seconds(text_of(call, "duration"));
  if (silence.node != NodeId{}) {
    co_await context->router.refresh();
    if (context->router.map().find(silence.node) == nullptr)
      co_return fail(Errc::not_found, "there is no such node: `claudefs status` lists them");
  }
  silence.id = static_cast<u32>(context->env.random().next());
  silence.user =
      context->console != nullptr ? audit::new_record("", Json())["user"].get<std::string>() : call.user.name;
  co_return silence_json(co_await context->router.call(events::kEventsShard, op));
}

std::string silenced_text(const Json& silence, const Call&) {
  return fmt::format("Silenced until {}. `claudefs alert unsilence {}` ends it sooner.\n",
                     utc_text(silence["until"].get<i64>()), silence["id"].get<std::string>());
}

Reply remove_silence(Context* context, Call call) {
  const events::EventState state =
      co_await context->router.call(events::kEventsShard, events::ReadEventState());
  const auto found = std::ranges::find(state.silences, call.id, silence_id);
  if (found == state.silences.end())
    co_return fail(Errc::not_found, "there is no such silence: `claudefs alert silences` lists them");
  co_await context->router.call(events::kEventsShard, events::RemoveSilence(found->id));
  co_return Json::object();
}

Reply record_test_event(Context* context, Call) {
  const i64 now = events::seconds_now(context->env);
  bool has_sender = false;
  for (const events::Channel channel : {events::Channel::webhook, events::Channel::command}) {
    const auto reply = co_await context->router.call(events::kEventsShard, events::ReadChannel(channel));
    for (const auto& [node, updated] : reply.state.senders)
      has_sender |= updated > now - events::kSenderSeconds;
  }
  if (!has_sender)
    co_return fail(Errc::conflict,
                   "no server sends alerts: set alert-webhook or alert-command in server.toml");
  co_await context->router.call(events::kEventsShard, events::AddTestEvent());
  co_return Json::object();
}

std::string test_event_text(const Json&, const Call&) {
  return "A test event will be sent within seconds. If that fails, `claudefs status` says why.\n";
}

Json sample_json(const events::Sample& sample) {
  using enum events::Figure;
  const double operations = static_cast<double>(sample[kMilliOperations]) / 1e3;
  const double busy_seconds = static_cast<double>(sample[kBusyMicroseconds]) / 1e6;
  return {{"time", sample.time},
          {"usable_total", sample[kUsableTotal]},
          {"usable_free", sample[kUsableFree]},
          {"raw_total", sample[kRawTotal]},
          {"raw_used", sample[kRawUsed]},
          {"logical", sample[kLogical]},
          {"stored", sample[kStored]},
          {"inodes", sample[kInodes]},
          {"nodes_up", sample[kNodesUp]},
          {"read_bytes", sample[kReadBytes]},
          {"written_bytes", sample[kWrittenBytes]},
          {"operations", operations},
          {"latency_seconds", operations == 0 ? 0 : busy_seconds / operations}};
}

Reply get_figure_history(Context* context, Call call) {
  const std::string range = text_of(call, "range");
  const events::Series series = range == "month" ? events::Series::hours : events::Series::minutes;
  const i64 step = step_of(series), now = events::seconds_now(context->env);
  const events::ReadSamples ask{series, now - step * (range == "hour" ? 60 : slots_of(series)), now + step};
  const events::ReadSamples::Reply reply = co_await context->router.call(events::kEventsShard, ask);
  Json samples = Json::array();
  for (const events::Sample& sample : reply.samples) samples.push_back(sample_json(sample));
  co_return Json{{"step_seconds", step}, {"samples", std::move(samples)}};
}

}  // namespace

void add_event_operations(Table& table) {
  const Access reads{Role::viewer, Tenants::refused, Audit::never};
  const Access changes{Role::operator_, Tenants::refused, Audit::always};
  const Argument kind =
      arg::text("--kind", "only this kind, such as node_down").doubted_by(unknown_kind_warning);
  const Argument node = arg::number("--node", "only about this node").within(1, UINT16_MAX);
  table.add(
      {.command = "events",
       .route = {"GET /events", "listEvents", "EventPage"},
       .summary = "show the history of alerts and cluster events",
       .access = reads,
       .arguments = {arg::text("--since", "all since an age such as 2d, a day in UTC or an ISO 8601 time"),
                     arg::number("--last", "only so many (default: 50)").within(1, INT64_MAX).command_only(),
                     arg::text("--severity", "only this severity or worse").one_of("info|warning|critical"),
                     kind, node, arg::text("--volume", "only about a volume of this name")},
       .run = after_upgrade<list_events>,
       .text = events_text});
  table.add({.route = {"GET /history", "getHistory", "History"},
             .summary = "space and load over the last hour, day or month",
             .access = reads,
             .arguments = {arg::text("--range", "how far back").one_of("hour|day|month").by_default("day")},
             .run = after_upgrade<get_figure_history>});
  table.group("alert", "list and silence alerts");
  table.add({.command = "alert list",
             .route = {"GET /alerts", "listAlerts", "AlertPage"},
             .summary = "show the raised alerts, and since when",
             .access = reads,
             .run = after_upgrade<list_raised>,
             .text = raised_text});
  table.add(
      {.command = "alert silence",
       .route = {"POST /silences", "createSilence", "Silence"},
       .summary = "keep alerts from being sent for a period; status still shows them",
       .access = changes,
       .arguments = {arg::text("--for", "how long, such as 2h; at most 90d").named("duration").required(),
                     kind, node, arg::flag("--all", "every alert"),
                     arg::text("--reason", "a note for others")},
       .run = after_upgrade<add_silence>,
       .text = silenced_text});
  table.add({.command = "alert silences",
             .route = {"GET /silences", "listSilences", "SilencePage"},
             .summary = "list the silences",
             .access = reads,
             .run = after_upgrade<list_silences>,
             .text = silences_text});
  table.add({.command = "alert unsilence",
             .route = {"DELETE /silences/{id}", "deleteSilence"},
             .summary = "end a silence",
             .access = changes,
             .arguments = {arg::subject("id", "the silence")},
             .run = after_upgrade<remove_silence>});
  table.add({.command = "alert test",
             .route = {"POST /alerts/test", "testAlerts"},
             .summary = "send a test event to the servers' webhook and mail command",
             .access = changes,
             .run = after_upgrade<record_test_event>,
             .text = test_event_text});
}

}  // namespace claudefs::manage
