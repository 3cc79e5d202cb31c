#include <algorithm>

#include <fmt/format.h>

#include "app/api/api.h"
#include "app/quota_report.h"
#include "app/trash_report.h"
#include "client/cluster_mount.h"

namespace claudefs::app::api {
using web::Call;
using web::Field;
using web::Json;
using web::Reply;
namespace {

using SessionWork = Reply (*)(VolumeAdmin, Call);
enum class Binding : u8 { no_volume, volume_in_path };

// A session lasts for one request, so that an idle gateway holds no leases.
Reply in_session(Context* context, Binding binding, SessionWork work, Call call) {
  client::ClusterMount::Settings settings;
  settings.identity = identity_of(context->spec, NodeId{});
  settings.seeds = addresses_of(context->spec);
  for (const cluster::NodeView& node : context->router.map().nodes) settings.seeds.push_back(node.address);
  settings.connect_within = settings.patience = settings.routing.give_up_after = std::chrono::seconds(10);
  settings.files.client_name = "claudefs web";
  settings.files.volume = binding == Binding::volume_in_path ? call.id : "";
  client::ClusterMount mount(context->env, std::move(settings));
  const Result<void> started = co_await mount.start().result();
  Result<Json> result;
  if (started) {
    const VolumeAdmin admin{context->env, mount.router(), mount.files()};
    result = co_await work(admin, std::move(call)).result();
  }
  const Result<void> stopped = co_await mount.stop().result();
  co_await started;
  if (result) co_await stopped;
  co_return result;
}

std::vector<Field> with_policy_fields(std::vector<Field> fields) {
  for (const auto& [key, value] : policy_text({}, {}, {})) fields.push_back({key});
  return fields;
}

Result<PolicyWords> policy_of(const Call& call) {
  std::vector<std::string> words;
  for (const Field& field : with_policy_fields({}))
    if (const auto value = call.text(field.name.c_str())) words.push_back(field.name + "=" + *value);
  return parse_policy(words);
}

Reply list_volumes(Context* context, Call call) {
  const std::vector<VolumeInfo> volumes = co_await describe_volumes(context->router);
  std::map<VolumeId, VolumeUsage> usage = co_await read_volume_usage(context->router);
  Json items = Json::array();
  for (const VolumeInfo& info : volumes) {
    const auto& [used, limit] = usage[info.volume.id];
    items.emplace_back(volume_json(info))
        .update({{"bytes", used.bytes}, {"inodes", used.inodes}, {"limit_bytes", limit.bytes}});
  }
  co_return web::page_of(call, std::move(items));
}

Reply post_volume(VolumeAdmin admin, Call call) {
  const PolicyWords policy = co_await policy_of(call);
  co_return volume_json(co_await create_volume(admin, *call.text("name"), policy));
}

Reply patch_volume(VolumeAdmin admin, Call call) {
  const PolicyWords policy = co_await policy_of(call);
  co_return volume_json(co_await change_volume(admin, call.id, policy));
}

Reply delete_volume(VolumeAdmin admin, Call call) {
  co_await admin.files.delete_volume(call.id, call.query["purge"] == "true");
  co_return Json::object();
}

Reply list_quotas(Context* context, Call call) {
  const std::vector<VolumeInfo> volumes = co_await describe_volumes(context->router);
  VolumeNames names;
  for (const VolumeInfo& info : volumes) names[info.volume.id] = info.volume.name;
  const client::QuotaTable table = co_await client::read_quotas(context->router);
  Json items = Json::parse(format_quotas(table, names, true));
  std::multimap<i64, Json*, std::greater<>> by_size;
  for (Json& item : items) {
    item["id"] = item["id"].dump();  // an inode number does not fit a JavaScript number
    by_size.emplace(item["bytes"].get<i64>(), &item);
  }
  Json sorted = Json::array();
  for (const auto& [bytes, item] : by_size) sorted.push_back(std::move(*item));
  co_return web::page_of(call, std::move(sorted));
}

Result<meta::QuotaSubject> quota_subject_of(const Call& call, VolumeId volume) {
  const std::string kind = *call.text("kind");
  if (kind == "volume" && call.text("id").value_or("0") == "0")
    return meta::QuotaSubject{meta::QuotaKind::volume, volume, 0};
  if (kind != "user" && kind != "group")
    return fail(Errc::invalid_argument, "'kind' must be user or group with an 'id', or volume without one");
  TRY_ASSIGN(const u64 id, web::parse_number("'id'", call.text("id").value_or(""), UINT32_MAX));
  return meta::QuotaSubject{kind == "user" ? meta::QuotaKind::user : meta::QuotaKind::group, volume, id};
}

Reply patch_quota(Context* context, Call call) {
  const meta::Volume volume = co_await context->router.call(ShardId{0}, meta::FindVolume(call.id));
  const meta::QuotaSubject subject = co_await quota_subject_of(call, volume.id);
  client::QuotaTable table = co_await client::read_quotas(context->router);
  meta::QuotaLimits limits = table[subject].limits;
  limits.hard.bytes = call.number("limit_bytes").value_or(limits.hard.bytes);
  limits.hard.inodes = call.number("limit_inodes").value_or(limits.hard.inodes);
  limits.soft.bytes = call.number("soft_bytes").value_or(limits.soft.bytes);
  limits.soft.inodes = call.number("soft_inodes").value_or(limits.soft.inodes);
  co_await check_soft_limits(limits);
  co_await client::set_quota(context->router, subject, limits);
  co_return Json::object();
}

Reply list_trash(VolumeAdmin admin, Call call) {
  const TrashQuestion question{.json = true};
  const TrashAnswer answer = co_await answer_trash(admin.files, client::Caller(), question);
  co_return web::page_of(call, Json::parse(answer.text));
}

// By id, because JSON cannot carry a path that is not UTF-8.
Reply restore_trash(VolumeAdmin admin, Call call) {
  const u64 id = co_await web::parse_number("'id'", *call.text("id"), UINT64_MAX, 16);
  client::Trash trash(admin.files, client::Caller());
  co_await trash.load();
  const auto entry = std::ranges::find(trash.entries(), InodeId{id}, &client::Trashed::inode);
  if (entry == trash.entries().end()) co_return fail(Errc::not_found, "the trash has no entry with this id");
  const bool is_tree = entry->is_directory();
  const client::Restored done = co_await trash.restore(entry->path, is_tree ? InodeId() : entry->inode,
                                                       is_tree, call.text("to").value_or(""));
  if (!done.failures.empty())
    co_return fail(Errc::conflict, fmt::format("{} files restored, {} failed; the first: {}", done.files,
                                               done.failures.size(), done.failures[0]));
  co_return Json{{"files", done.files}, {"directories", done.directories}};
}

}  // namespace

std::vector<web::Route> volume_routes(Context* context) {
  using web::Role;
  const auto unbound = [context](SessionWork work) {
    return std::bind_front(in_session, context, Binding::no_volume, work);
  };
  const auto bound = [context](SessionWork work) {
    return std::bind_front(in_session, context, Binding::volume_in_path, work);
  };
  const std::vector<Field> quota = {{"kind", Field::text, true},    {"id"},
                                    {"limit_bytes", Field::number}, {"limit_inodes", Field::number},
                                    {"soft_bytes", Field::number},  {"soft_inodes", Field::number}};
  return {
      {"GET", "/volumes", Role::viewer, std::bind_front(list_volumes, context)},
      {"POST", "/volumes", Role::operator_, unbound(post_volume),
       with_policy_fields({{"name", Field::text, true}})},
      {"PATCH", "/volumes/{}", Role::admin, unbound(patch_volume), with_policy_fields({})},
      {"DELETE", "/volumes/{}", Role::admin, unbound(delete_volume)},
      {"GET", "/quotas", Role::viewer, std::bind_front(list_quotas, context)},
      {"PATCH", "/volumes/{}/quota", Role::operator_, std::bind_front(patch_quota, context), quota},
      // These show and place everybody's files, as root.
      {"GET", "/volumes/{}/trash", Role::admin, bound(list_trash)},
      {"POST",
       "/volumes/{}/trash/restore",
       Role::admin,
       bound(restore_trash),
       {{"id", Field::text, true}, {"to"}}},
  };
}

}  // namespace claudefs::app::api
