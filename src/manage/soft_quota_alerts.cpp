#include "manage/soft_quota_alerts.h"

#include <fmt/format.h>

#include "admin/clients.h"
#include "events/history.h"
#include "events/operations.h"
#include "manage/core/quota_admin.h"
#include "manage/core/tenant_admin.h"
#include "manage/local/owner_names.h"
#include "manage/quota_paths.h"
#include "manage/reports/event_report.h"
#include "manage/reports/json_text.h"
#include "manage/reports/quota_report.h"
#include "manage/reports/text.h"
#include "meta/hlc.h"

namespace claudefs::manage {
namespace {

using SoftRow = meta::ListSoftQuotas::Row;
constexpr std::size_t kMaxSoftAlertsAtOnce = 50;
// Users cause these events, and must not push the others out of the history.
constexpr std::size_t kMaxSoftAlertsPerDay = events::kKeptEvents / 10;
constexpr std::size_t kMaxSoftAlertsOfVolume = kMaxSoftAlertsPerDay / 2;

// Those that have been over their limit for longest come first.
runtime::Task<Result<std::vector<SoftRow>>> ration_soft_alerts(cluster::Router& router,
                                                               std::vector<SoftRow> due, VolumeNames names,
                                                               i64 now) {
  const events::EventFilter of_last_day{.since = now - 86'400, .kind = kSoftQuotaAlert};
  const std::vector<events::Event> recent =
      co_await events::read_events(router, of_last_day, kMaxSoftAlertsPerDay);
  std::map<std::string, std::size_t> counts;
  for (const events::Event& event : recent) ++counts[event.topic.volume];
  const std::size_t room = std::min(kMaxSoftAlertsAtOnce, kMaxSoftAlertsPerDay - recent.size());
  std::ranges::stable_sort(
      due, {}, [](const SoftRow& row) { return std::pair(row.over_since == meta::Hlc{}, row.over_since); });
  std::vector<SoftRow> chosen;
  for (SoftRow& row : due)
    if (chosen.size() < room && counts[names[row.subject.volume]]++ < kMaxSoftAlertsOfVolume)
      chosen.push_back(std::move(row));
  co_return chosen;
}

// The quota's row of a report, with the `uid` of the owner of a user's or directory's quota.
runtime::Task<Result<Json>> read_soft_excess(cluster::Router& router, meta::QuotaSubject subject,
                                             VolumeNames names) {
  Json row = quota_rows(co_await read_one_quota(router, subject), names).front();
  if (subject.kind == meta::QuotaKind::user) row["owner"]["uid"] = subject.id;
  if (subject.kind != meta::QuotaKind::directory) co_return row;
  const InodeId id{subject.id};
  const Result<meta::InodeReply> found = co_await router.call(id.shard(), meta::GetAttributes(id)).result();
  if (!found && found.error().code != Errc::stale) co_return fail(found.error());
  if (found) row["owner"]["uid"] = found->inode.uid;
  co_return row;
}

// A tenant assigns its own IDs, so the servers' user or group of that number may be a stranger.
void erase_owner_names(Json& row) {
  row.erase("user_name");
  row.erase("group_name");
  if (row.contains("owner")) row["owner"].erase("user_name");
}

std::string soft_quota_object(const Json& row) {
  const std::string kind = row["kind"], name = row.value(kind == "directory" ? "path" : kind + "_name", "");
  Json object = {{"owner", nullptr}};
  object["quota"] = {{"kind", kind}, {"id", row["id"].dump()}, {"name", name.empty() ? Json() : Json(name)}};
  if (row.contains("owner"))
    object["owner"] = {{"uid", row["owner"]["uid"]}, {"name", row["owner"].value("user_name", Json())}};
  return json_text(object, -1);
}

std::string soft_quota_label(const std::string& object, const std::string& volume) {
  Json parsed = web::parse_shallow(object);
  if (!parsed.is_object() || !parsed["quota"].is_object()) return "a quota";
  Json& quota = parsed["quota"];
  if (quota["kind"] == "volume") return fmt::format("volume '{}'", volume);
  return fmt::format("{} {} in volume '{}'", quota.value("kind", ""),
                     quota["name"].is_string() ? quota.value("name", "") : quota.value("id", ""), volume);
}

std::string soft_excess_text(const Json& row) {
  std::string text;
  if (const i64 ends = row["bytes_grace_ends"]; ends != 0)
    text = fmt::format(" It uses {} of {}, and cannot grow after {}.", format_size(row["bytes"]),
                       format_size(row["soft_bytes"]), utc_text(ends));
  if (const i64 ends = row["inodes_grace_ends"]; ends != 0)
    text += fmt::format(" It has {} of {} files and directories, and cannot get more after {}.",
                        row["inodes"].get<i64>(), row["soft_inodes"].get<i64>(), utc_text(ends));
  return text;
}

std::string soft_quota_alert(const std::string& label, const Json& row) {
  return fmt::format(
      "{} is over its soft limit.{} Delete files and empty the trash, or ask for a higher limit", label,
      soft_excess_text(row));
}

std::string soft_limits_alert(const std::string& volume, std::size_t count) {
  return fmt::format(
      "in volume '{0}', {1} {2} over a soft limit: see `claudefs quota report --volume {0} --over`", volume,
      count, count == 1 ? "quota is" : "quotas are");
}

runtime::Task<Result<std::vector<events::Event>>> soft_quota_events(Context* context,
                                                                    std::vector<SoftRow> due,
                                                                    VolumeNames names) {
  Json rows = Json::array();
  for (const SoftRow& each : due)
    if (each.over_since != meta::Hlc{})
      rows.push_back(co_await read_soft_excess(context->router, each.subject, names));
  (void)co_await add_quota_paths(context, &rows).result();  // better an inode number than no alert
  co_await add_owner_names(context->env, rows);
  const std::map<VolumeId, VolumeOwner> tenants = co_await TenantAdmin{context->router}.owners();
  std::vector<events::Event> out;
  for (auto row = rows.begin(); const SoftRow& each : due) {
    const bool is_over = each.over_since != meta::Hlc{};
    events::Topic topic{kSoftQuotaAlert, events::Severity::warning};
    topic.volume = names[each.subject.volume];
    if (is_over && tenants.contains(each.subject.volume)) erase_owner_names(*row);
    topic.object = is_over ? soft_quota_object(*row) : each.alert.subject;
    const std::string label = soft_quota_label(topic.object, topic.volume);
    topic.text = is_over ? soft_quota_alert(label, *row++) : label + " is no longer over a soft limit";
    out.push_back({.type = is_over ? events::EventType::raised : events::EventType::cleared,
                   .topic = std::move(topic),
                   .since = meta::time_of(is_over ? each.over_since : each.alert.since).seconds});
  }
  co_return out;
}

}  // namespace

runtime::Task<Result<void>> record_soft_quota_alerts(Context* context, runtime::Env* clock) {
  cluster::Router& router = context->router;
  std::vector<SoftRow> due = co_await read_soft_quotas(context->env, router);
  std::erase_if(due, [](const SoftRow& row) { return row.over_since == row.alert.since; });
  if (due.empty()) co_return Result<void>();
  const VolumeNames names = co_await admin::read_volume_names(router);
  const i64 now = events::seconds_now(*clock);
  events::EventState state = co_await router.call(events::kEventsShard, events::ReadEventState());
  if (events::silenced_until(state.silences, {kSoftQuotaAlert}, now) != 0) co_return Result<void>();
  due = co_await ration_soft_alerts(router, std::move(due), names, now);
  if (due.empty()) co_return Result<void>();
  events::RecordEvents op{.time = now};
  op.events = co_await soft_quota_events(context, due, names);
  state = co_await router.call(events::kEventsShard, events::ReadEventState());
  op.version = state.head.version;
  co_await router.call(events::kEventsShard, op);
  for (std::size_t i = 0; i < due.size(); ++i) {
    const meta::NoteSoftQuotaAlert note{due[i].subject, {due[i].over_since, op.events[i].topic.object}};
    co_await router.call(meta::home_of(note.subject, router.shard_count()), note);
  }
  co_return Result<void>();
}

runtime::Task<Result<std::vector<events::Topic>>> summarize_soft_quotas(runtime::Env& env,
                                                                        cluster::Router& router) {
  std::map<VolumeId, std::size_t> counts;
  for (const SoftRow& row : co_await read_soft_quotas(env, router))
    if (row.over_since != meta::Hlc{}) ++counts[row.subject.volume];
  std::vector<events::Topic> topics;
  if (counts.empty()) co_return topics;
  for (const auto& [volume, name] : co_await admin::read_volume_names(router))
    if (counts.contains(volume))
      topics.push_back(events::topic_of("over_soft_limits", events::Severity::info,
                                        soft_limits_alert(name, counts[volume])));
  co_return topics;
}

}  // namespace claudefs::manage
