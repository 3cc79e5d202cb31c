// Volumes: separate trees in one cluster, each with its policies. docs/volumes.md
#include <algorithm>
#include <cstdio>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "admin/clients.h"
#include "manage/core/cluster_access.h"
#include "manage/core/copy_list.h"
#include "manage/core/volume_admin.h"
#include "manage/local/ask.h"
#include "manage/operation.h"
#include "manage/reports/text.h"
#include "manage/reports/trash_report.h"
#include "manage/tenancy.h"
#include "meta/session_volume.h"

namespace claudefs::manage {
namespace {

VolumeAdmin volume_admin_of(const Context* context) {
  return {context->env, context->router, *context->files};
}

// A command has them as words, and a request as fields.
Arguments policy_arguments(bool of_a_new_volume) {
  static const std::string help[] = {policy_help(false), policy_help(true)};
  const Argument words = arg::texts("policy", help[of_a_new_volume ? 1 : 0]).command_only();
  Arguments all = {of_a_new_volume ? words : words.required()};
  for (const PolicyKey& row : policy_keys()) {
    Argument& field = all.emplace_back(arg::text(row.key, row.help).named(row.key).request_only());
    field.for_tenants = row.who == PolicyKey::tenants_too;
    field.is_policy = true;
    field.is_restriction = row.fixed_at_creation;
    const auto is_placeholder = [](char c) { return c >= 'A' && c <= 'Z'; };
    if (std::ranges::none_of(row.syntax, is_placeholder)) field.described_choices = row.syntax;
  }
  return all;
}

Result<PolicyWords> policy_of(const Call& call) {
  std::vector<std::string> words = call.texts("policy");
  for (const PolicyKey& row : policy_keys())
    if (const std::string key(row.key); call.body.contains(key))
      words.push_back(key + "=" + text_of(call, key.c_str()));
  return parse_policy(words);
}

Reply list_volumes(Context* context, Call call) {
  const std::vector<VolumeInfo> volumes = co_await describe_volumes(context->router);
  const bool with_usage = context->gateway != nullptr || call.flag("usage");  // it needs all shards
  std::map<VolumeId, VolumeUsage> usage;
  if (with_usage) usage = co_await read_volume_usage(context->router);
  Json items = Json::array();
  for (const VolumeInfo& info : volumes) {
    if (!call.user.may_see(info.owner.tenant)) continue;
    Json& item = items.emplace_back(volume_json(info));
    const meta::QuotaUse used = usage[info.volume.id].used, limit = usage[info.volume.id].limit;
    if (with_usage)
      item.update({{"bytes", used.bytes}, {"inodes", used.inodes}, {"limit_bytes", limit.bytes}});
  }
  co_return items;
}

std::string volume_state_text(const Json& volume) {
  return volume["state"] == "active"
             ? "active"
             : fmt::format("deleting, {} shards to go", volume["shards_to_go"].dump());
}

std::string volume_usage_table(const Json& volumes) {
  std::vector<std::vector<std::string>> rows = {{"name", "tenant", "used", "limit", "inodes", "state"}};
  for (const Json& each : volumes)
    rows.push_back({each["name"], each.value("tenant", "-"), format_size(each["bytes"]),
                    each["limit_bytes"] == 0 ? "-" : format_size(each["limit_bytes"]), each["inodes"].dump(),
                    volume_state_text(each)});
  return format_table(rows);
}

std::string volumes_table(const Json& volumes, const Call& call) {
  if (call.flag("usage")) return volume_usage_table(volumes);
  std::vector<std::string> keys;
  for (const PolicyKey& row : policy_keys())
    if (!row.key.starts_with("retention-")) keys.emplace_back(row.key);
  std::vector<std::vector<std::string>> rows = {{"name", "id", "root", "created (UTC)"}};
  rows[0].insert(rows[0].end(), keys.begin(), keys.end());
  rows[0].emplace_back("state");
  for (const Json& each : volumes) {
    rows.push_back({each["name"], each["id"].dump(), each["root"],
                    fmt::format("{:%F %T}", fmt::gmtime(each["created"].get<std::time_t>()))});
    for (const std::string& key : keys) rows.back().push_back(each.value(key, "-"));
    rows.back().push_back(volume_state_text(each));
  }
  return format_table(rows);
}

Result<std::string> compliance_consequence(const Call& call) {
  TRY_ASSIGN(const PolicyWords policy, policy_of(call));
  const auto& wanted = policy.retention.main;
  if (!wanted || wanted->default_mode != meta::RetentionMode::compliance) return "";
  return fmt::format("Nobody, not even root, can change or delete a new file in '{}' for {}.",
                     call.text("name").value_or(call.id), format_period(wanted->default_seconds));
}

void warn_of_plaintext_index(const Context* context, const PolicyWords& policy) {
  if (policy.set.index == true)
    context->warn(
        "claudefs: the index is not encrypted: one node keeps the names and attributes of all files "
        "in plaintext, unless its --index-dir is on an encrypted file system\n");
}

Reply make_volume(Context* context, Call call) {
  co_await check_quota_left(context, call.user, false);
  if (!call.user.tenant.empty()) call.body["tenant"] = call.user.tenant;
  const PolicyWords policy = co_await policy_of(call);
  if (!policy.retention.empty() && call.user.role != Role::admin)
    co_return fail(Errc::access_denied, "retention needs the role admin, because it can keep data for good");
  const VolumeInfo info = co_await create_volume(volume_admin_of(context), text_of(call, "name"), policy);
  warn_of_plaintext_index(context, policy);
  co_return volume_json(info);
}

std::string new_volume_text(const Json& volume, const Call&) {
  return fmt::format("volume '{0}' is there; `claudefs mount HOST:PORT/{0} DIRECTORY` mounts it\n",
                     volume["name"].get<std::string>());
}

Reply set_volume_policies(Context* context, Call call) {
  const PolicyWords policy = co_await policy_of(call);
  const VolumeInfo info = co_await change_volume(volume_admin_of(context), call.id, policy);
  warn_of_plaintext_index(context, policy);
  co_return volume_json(info);
}

std::string changed_volume_text(const Json& volume, const Call& call) {
  std::string now;
  for (const PolicyKey& row : policy_keys())
    if (const std::string key(row.key); volume.contains(key))
      now += fmt::format(" {}={}", key, volume[key].get<std::string>());
  return fmt::format("volume '{}':{}; mounts follow within seconds, what is stored stays as it is\n", call.id,
                     now);
}

Result<std::string> purge_consequence(const Call& call) {
  if (!call.flag("purge")) return "";
  if (call.id == meta::kS3CatalogVolume)
    return "This permanently deletes all S3 buckets and keys of the cluster.";
  return fmt::format("This permanently deletes the volume '{}' with its files, snapshots and trash.",
                     call.id);
}

using ConnectedSessions = std::map<SessionId, admin::ConnectedSession>;

void warn_of_clients(const Context* context, const meta::Volume& volume, const ConnectedSessions& sessions) {
  std::string clients;
  for (const auto& [id, session] : sessions)
    if (meta::volume_of(id) == volume.id)
      clients +=
          fmt::format("  {} ({} open files)\n", printable_path(session.about.name), session.about.open_files);
  if (!clients.empty())
    context->warn(fmt::format(
        "claudefs: warning: '{}' was in use. These clients now get ESTALE; remove their mounts with "
        "`claudefs umount`:\n{}",
        volume.name, clients));
}

Reply delete_volume(Context* context, Call call) {
  ConnectedSessions sessions;
  if (context->console != nullptr) sessions = co_await admin::list_sessions(context->cluster());
  warn_of_clients(context, co_await remove_volume(volume_admin_of(context), call.id, call.flag("purge")),
                  sessions);
  co_return Json::object();
}

std::string deleted_volume_text(const Json&, const Call& call) {
  return fmt::format(
      "volume '{}' is deleted; what was in it goes in the background, `claudefs volume list` shows how "
      "far that is\n",
      call.id);
}

}  // namespace

void add_volume_operations(Table& table) {
  const Arguments volume = {arg::subject("name", "the volume")};
  table.group("volume", "list, create, change or delete volumes");
  table.add({.command = "volume list",
             .route = {"GET /volumes", "listVolumes", "VolumeUsagePage", "volumes with their usage"},
             .summary = "list volumes with their policies",
             .access = {Role::viewer, Tenants::filtered, Audit::never},
             .arguments = {arg::flag("--usage", "show usage and quota instead of policies").command_only()},
             .run = list_volumes,
             .text = volumes_table,
             .accepts = ClusterFile::any});
  table.add({.command = "volume create",
             .route = {"POST /volumes", "createVolume", "Volume"},
             .summary = "create a volume: a separate tree, which is mounted by name",
             .access = {Role::operator_, Tenants::filtered, Audit::always},
             .arguments = Arguments{arg::text("name", "1 to 63 of a-z, 0-9, '.', '_' and '-'").required()} +
                          policy_arguments(true),
             .run = in_no_volume<make_volume>,
             .confirm = compliance_consequence,
             .text = new_volume_text,
             .accepts = ClusterFile::any});
  table.add({.command = "volume set",
             .route = {"PATCH /volumes/{volume}", "changeVolume", "Volume"},
             .summary = "change a volume's policies while it is in use: all of them, or none",
             .access = {Role::admin, Tenants::own_volume, Audit::always},
             .arguments = volume + policy_arguments(false),
             .run = in_no_volume<set_volume_policies>,
             .confirm = compliance_consequence,
             .text = changed_volume_text,
             .accepts = ClusterFile::any});
  table.add(
      {.command = "volume delete",
       .route = {"DELETE /volumes/{volume}", "deleteVolume"},
       .summary = "delete a volume that is empty",
       .access = {Role::admin, Tenants::own_volume, Audit::always},
       .arguments = volume + Arguments{arg::flag("--purge", "also if it has files, snapshots or trash")},
       .warning = "A purge permanently deletes its files, snapshots and trash.",
       .run = in_no_volume<delete_volume>,
       .confirm = purge_consequence,
       .text = deleted_volume_text,
       .accepts = ClusterFile::any});
}

}  // namespace claudefs::manage
